"""Nodes share a common mount, unless it holds their data."""

import pytest

from capsize.cluster.containers.compose import containers_of
from capsize.cluster.containers.container import read_container
from capsize.cluster.containers.mounted_files import HostFiles
from capsize.cluster.containers.sharing import with_shared_mounts

DATA = ["/data", "/var/lib/kv", "/raft_logs", "/kv/stateDir", "/datadir", "/pgdata", "/mnt/DB1", "/kvstore", "/wal"]
OTHER = ["/restore", "/history", "/drafts", "/statements", "/renewal", "/keystore", "/tokens"]


@pytest.mark.parametrize("target", DATA + OTHER)
def test_only_a_whole_word_of_the_path_suggests_data(target):
    service = {"image": "kv", "scale": 2, "volumes": [{"type": "volume", "source": "common", "target": target}]}
    project = containers_of({"name": "shop", "services": {"kv": service}})
    nodes = with_shared_mounts([read_container(facts["Name"], facts, HostFiles(())) for facts in project])
    assert [node.mounts[0].is_shared for node in nodes] == [target in OTHER] * 2
