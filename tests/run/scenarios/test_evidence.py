"""What the built-in scenarios accept as evidence of their state."""

from __future__ import annotations

from functools import partial
from itertools import chain, repeat
from unittest.mock import MagicMock, Mock

import pytest

from capsize.cluster.system import NodeStatus
from capsize.run.scenarios.builtin.crashes import MAX_CRASHES, crash_in_own_snapshot, crash_in_received_snapshot
from capsize.run.scenarios.builtin.leaders import lost_replies
from capsize.run.scenarios.builtin.no_fault import no_fault
from capsize.run.scenarios.builtin.restarts import restart, restart_from_snapshot
from capsize.run.scenarios.builtin.snapshots import OPEN_FOR, broken_transfer, installed_snapshot
from capsize.run.scenarios.builtin.tails import cut_off_leader, lost_tail
from capsize.run.scenarios.manual_nemesis import NotLanded
from capsize.run.scenarios.session import Session


def session_with_disk(before, after):
    """Return a session whose status has no indexes, and whose follower's disk counts these operations."""
    session = MagicMock(tries=1, first_operations=set())
    session.require = partial(Session.require, session)
    session.status.return_value = NodeStatus("n2", "follower")
    session.run.cluster.backend.capabilities.return_value = {"fuse"}
    session.follower.return_value.disk.counts = Mock(side_effect=chain([before], repeat(after)))
    return session


def test_without_indexes_a_node_that_only_appended_has_installed_no_snapshot():
    session = session_with_disk({"create log": 1}, {"create log": 1, "write log": 9})
    with pytest.raises(NotLanded, match="caught up from the log"):
        installed_snapshot(session)
    session.reached.assert_not_called()


def test_without_indexes_a_new_file_shows_the_snapshot():
    session = session_with_disk({}, {"create snapshot": 1})
    installed_snapshot(session)
    session.reached.assert_called_once()


@pytest.mark.parametrize(("schedule", "crashes"), [("", MAX_CRASHES), ("schedule.json", 6)])
def test_a_repeated_schedule_crashes_at_the_later_points_too(schedule, crashes):
    session = session_with_disk({}, {f"rename {name}": 1 for name in "abcdef"})
    session.run.config.schedule = schedule
    crash_in_own_snapshot(session)
    recorded = session.reached.call_args.kwargs
    assert (len(recorded["points"]), len(recorded["known"])) == (crashes, 6)


def test_a_crash_point_is_recorded_even_if_the_node_does_not_restart():
    session = session_with_disk({}, {"rename a": 1})
    session.nemesis.heal.side_effect = NotLanded("kill on n2 was not confirmed as healed")
    crash_in_own_snapshot(session)
    assert session.reached.call_args.kwargs["points"] == ["after rename a"]


def test_a_crash_in_a_received_snapshot_is_recorded_even_if_the_node_does_not_restart():
    session = session_with_disk({}, {})
    session.run.plan.system.election_s = 1
    session.nemesis.begin.return_value.phases = {"intend": {"detail": {"crash_point": {"point": "before create a"}}}}
    session.nemesis.heal.side_effect = NotLanded("kill on n2 was not confirmed as healed")
    crash_in_received_snapshot(session)
    assert session.reached.call_args.kwargs["points"] == ["before create"]


def test_the_second_crash_in_a_received_snapshot_is_at_the_file_of_the_first():
    session = session_with_disk({}, {})
    session.run.plan.system.election_s = 1
    session.nemesis.begin.return_value.phases = {"intend": {"detail": {"crash_point": {"point": "before create a"}}}}
    crash_in_received_snapshot(session)
    armed = [call.kwargs["at"].place for call in session.nemesis.begin.call_args_list]
    assert armed == ["before create **", "after create a"]


def test_without_indexes_a_snapshot_that_arrives_at_once_was_not_broken_off():
    session = session_with_disk({}, {"rename snapshot": 1})
    with pytest.raises(NotLanded, match="had caught up before its connections broke"):
        broken_transfer(session)


def test_a_saved_vote_does_not_end_a_broken_transfer():
    session = session_with_disk({}, {"rename vote": 1})
    session.first_operations = {"rename vote"}
    broken_transfer(session)
    assert session.reached.call_args.kwargs["breaks"] == len(OPEN_FOR)


@pytest.mark.parametrize(
    ("after", "event"),
    [({"write log": 9}, "restarted from its log"), ({"rename a": 1}, "restarted, perhaps from a snapshot")],
)
def test_without_indexes_only_the_disk_shows_that_a_node_replays_its_log(after, event):
    session = session_with_disk({}, after)
    restart(session)
    assert session.reached.call_args_list[0].args[1] == event


@pytest.mark.parametrize(
    ("scenario", "claim"),
    [
        (installed_snapshot, "installed"),
        (broken_transfer, "installed"),
        (restart, "from its log"),
        (restart_from_snapshot, "from a snapshot"),
        (cut_off_leader, "overwritten"),
        (lost_tail, "overwritten"),
    ],
)
def test_without_indexes_and_our_disk_a_scenario_says_only_what_it_did(scenario, claim):
    session = session_with_disk({}, {})
    session.run.cluster.backend.capabilities.return_value = set()
    scenario(session)
    assert claim not in session.reached.call_args.args[1]


@pytest.mark.parametrize(
    ("base_index", "earlier", "words"), [(40, {}, "from an older snapshot"), (None, {"rename a": 1}, "perhaps")]
)
def test_a_restart_names_an_older_snapshot(base_index, earlier, words):
    session = session_with_disk(earlier, {**earlier, "write log": 9})
    session.status.return_value = NodeStatus("n2", "follower", commit_index=90, base_index=base_index)
    restart(session)
    assert words in session.reached.call_args.args[1]


@pytest.mark.parametrize(("changed", "pointless"), [((0, 12, 0), ["forwarding-follower"]), ((12, 12, 12), [])])
def test_next_does_not_offer_lost_replies_if_only_one_node_takes_commands(changed, pointless):
    session = MagicMock(pointless={})
    session.run.cluster.client_nodes, session.run.clients.player = ["n1", "n2", "n3"], None
    session.objects().fill().change.side_effect = chain(changed, repeat(12))
    no_fault(session)
    assert list(session.pointless) == pointless


def test_a_base_index_that_stays_shows_no_installed_snapshot():
    session = session_with_disk({}, {"create snapshot": 1})
    session.status.return_value = NodeStatus("n2", "follower", base_index=40)
    with pytest.raises(NotLanded, match="caught up from the log"):
        installed_snapshot(session)


def test_a_follower_that_lost_replies_is_examined_only_when_it_has_caught_up():
    session = session_with_disk({}, {})
    follower, objects = session.follower(), session.objects().fill()
    objects.examine.side_effect = lambda _: session.caught_up.assert_called_with(follower)
    lost_replies(session)
    objects.examine.assert_called_once_with(follower)
