"""Two adapters describe one cluster: each node belongs to one of them, and both have the same state."""

from pathlib import Path
from typing import Any

import pytest
from fake_cluster import World
from fake_releases import ADAPTER, Releases, cluster_of

from capsize.cluster.cluster import Cluster
from capsize.cluster.loading.find import make
from capsize.cluster.upgrade import why_no_downgrade
from capsize.errors import AdapterError, UsageError

BUILT = """
name = "built"
build = "echo ${UNSET:-release} {option.build} > server"
files = ["server"]
[node]
command = ["{install}/server"]
[client]
command = ["true"]
[options]
build = "old"
"""


def started(**then: str) -> Cluster:
    cluster = cluster_of(World(3), make(ADAPTER, {}), make(ADAPTER, then))
    cluster.start()
    return cluster


def test_an_upgraded_node_stays_upgraded_until_it_is_switched_back() -> None:
    cluster = started(version="2.0.0")
    node: Any = cluster.node("n2")
    for upgraded in (True, False):
        cluster.switch(node, upgraded=upgraded)
        cluster.restart(node)
        node.kill()
        node.wipe()
        cluster.restart(node)
        assert (cluster.system_of(node) is cluster.then) is upgraded
        assert cluster.system_of(cluster.node("n1")) is cluster.system
    assert node.started == ["1.0.0", "2.0.0", "2.0.0", "1.0.0", "1.0.0"]


def test_the_adapters_share_the_state_of_the_cluster_but_not_what_options_decide() -> None:
    cluster = started(version="2.0.0")
    first: Any = cluster.system
    then: Any = cluster.then
    first.token, first.learnt_later = "root", 7
    then.joining.add("n3")
    assert (then.token, then.learnt_later, first.joining) == ("root", 7, {"n3"})
    then.token = "renewed"
    assert first.token == "renewed"
    assert (first.version, then.version, then.provenance.release) == ("1.0.0", "2.0.0", "2.0.0")
    assert type(then).name == "fake"


def test_an_option_that_no_node_sees_is_refused_before_any_server_starts() -> None:
    world = World(3)
    with pytest.raises(UsageError, match="--then: changes neither"):
        cluster_of(world, make(ADAPTER, {}), make(ADAPTER, {"reads": "stale"})).start()
    assert not any(world.alive.values())


@pytest.mark.parametrize(
    ("downgrades", "allowed"),
    [("", []), ("settings", ["1.0.0"]), ("series", ["1.0.0", "1.0.7"]), ("always", ["1.0.0", "1.0.7", "1.1.0"])],
)
def test_the_adapter_says_from_which_releases_a_node_may_go_back(downgrades: str, allowed: list[str]) -> None:
    later = [Releases(version=version) for version in ("1.0.0", "1.0.7", "1.1.0")]
    for then in later:
        then.downgrades = downgrades
    assert [then.version for then in later if not why_no_downgrade(then, then.version, Releases().version)] == allowed


def test_each_value_of_an_option_keeps_the_files_of_its_own_build(tmp_path: Path) -> None:
    (tmp_path / "system.toml").write_text(BUILT)
    path = str(tmp_path / "system.toml")
    cluster = cluster_of(World(1), make(path, {}), make(path, {"build": "new"}))
    node: Any = cluster.node("n1")
    for upgraded, content in ((False, "release old\n"), (True, "release new\n")):
        cluster.switch(node, upgraded=upgraded)
        assert node.files["/install/server"].read_text() == content


def test_a_build_cannot_name_an_option_that_does_not_exist(tmp_path: Path) -> None:
    (tmp_path / "system.toml").write_text(BUILT.replace("{option.build}", "{option.branch}"))
    with pytest.raises(AdapterError, match=r"build: \{option.branch\}"):
        make(str(tmp_path / "system.toml"), {})
