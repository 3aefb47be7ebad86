"""The reference Raft's options."""

import os

import pytest

from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.cluster import Cluster
from capsize.cluster.systems.raft import ReferenceRaft
from capsize.errors import CapsizeError

pytestmark = pytest.mark.realtime


@pytest.mark.slow
def test_one_node_may_have_settings_of_its_own() -> None:
    system = ReferenceRaft(append_max="3", own_settings="n2:snapshot_every=5,pre_vote=off")
    backend = LocalBackend(f"own-settings-{os.getpid()}", disk="plain")
    try:
        cluster = Cluster(system, backend, backend.create(3))
        system.nodes = cluster.nodes
        kept = {node.name: system.config(node) for node in cluster.nodes}
    finally:
        backend.destroy()
    assert [kept[name]["snapshot_every"] for name in ("n1", "n2", "n3")] == [10_000, 5, 10_000]
    assert [kept[name]["pre_vote"] for name in ("n1", "n2", "n3")] == [True, False, True]
    assert {one["append_entries_max"] for one in kept.values()} == {3}


def test_the_election_time_follows_the_longest_timeout_of_any_node() -> None:
    assert ReferenceRaft(own_settings="n2:election_timeout_ms=10000-20000").election_s == 100
    assert vars(ReferenceRaft())["election_s"] == 3


def test_a_quirk_takes_away_hooks_and_those_that_need_them() -> None:
    system = ReferenceRaft(quirk="status.none")
    assert not system.capabilities() & {"status", "traces", "members", "add_member", "force_alone"}
    assert "election_s" not in vars(ReferenceRaft(quirk="elections.slow"))


def test_what_one_node_cannot_have_for_itself_is_refused() -> None:
    with pytest.raises(CapsizeError, match="unknown setting of a single node 'mutant'"):
        ReferenceRaft(own_settings="n2:mutant=vote.twice")
