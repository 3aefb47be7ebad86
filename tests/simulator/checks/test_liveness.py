"""Each kind of stall is found in a mutant of the reference Raft, and none in the Raft itself."""

from dataclasses import replace
from typing import Any

import pytest

from capsize.errors import AdapterError
from capsize.history.verdict import Verdict
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.schedule import Schedule, Step
from capsize.simulator.batch import SideBySide
from capsize.simulator.checks import liveness
from capsize.simulator.checks.checkers import check_simulation
from capsize.simulator.drivers.core import PROTOCOL, about_from
from capsize.simulator.drivers.reference import ReferenceRaft
from capsize.simulator.run import Run
from capsize.simulator.settings import Load, Settings

CORE = {"pre_vote": True, "check_quorum": True, "snapshot_every": 10}
BASE = Settings(seed=1, nodes=5, time_limit_s=2.0, load=Load(clients=10, rate=60))


@pytest.fixture(autouse=True)
def short_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(liveness, "MAX_STALL_US", 4_000_000)


def killing(target: str) -> Schedule:
    return Schedule((Step(1.2, 0.7, "kill", 0, Kill(target)),), 1)


def judged(mutant: str, core: dict[str, Any] = CORE, **changes: Any) -> Verdict:
    settings = replace(BASE, core={**core, "mutant": mutant}, **changes)
    side = SideBySide(ReferenceRaft, width=1)
    (run,) = side.execute([lambda handle: Run(settings, side.core.about, handle=handle)])
    return check_simulation(run)


STALLS = [
    ("stall.waits_for_slowest", {"minority": "down"}, "majority-stalled"),
    ("stall.waits_for_slowest", {"minority": "cut-off"}, "majority-stalled"),
    ("stall.leader_without_disk", {"claim": "stalled-disk"}, "majority-stalled"),
    ("stall.leader_without_majority", {"claim": "partial-partition"}, "majority-stalled"),
    ("stall.forwarding_ends", {"schedule": killing("leader"), "network_ms": (20.0, 30.0)}, "node-stalled"),
    (
        "stall.forwarding_ends",
        {"schedule": killing("leader"), "network_ms": (20.0, 30.0)},
        "node-stalled",
    ),
    ("stall.no_snapshot_sent", {"schedule": killing("follower"), "load": Load(1, 60)}, "replica-left-behind"),
]


@pytest.mark.slow
@pytest.mark.parametrize(("mutant", "changes", "name"), STALLS)
def test_a_stall_is_found_in_the_mutant_only(mutant: str, changes: dict[str, Any], name: str) -> None:
    verdict = judged(mutant, **changes)
    assert (verdict.valid, [anomaly.name for anomaly in verdict.anomalies]) == (False, [name])
    assert "In the end, n" in verdict.anomalies[0].because[-1]
    assert judged("", **changes).valid is True


NEW_MEMBERS = {"voters": 3, "minority": "down", "spare": True}


@pytest.mark.slow
def test_a_majority_of_new_members_must_serve_too() -> None:
    verdict = judged("stall.waits_for_slowest", **NEW_MEMBERS)
    assert [anomaly.name for anomaly in verdict.anomalies] == ["majority-stalled"]
    sound = judged("", **NEW_MEMBERS)
    assert (sound.valid, set(sound.figures["checks"]["skipped"].values())) == (True, {"no-election-timeout"})
    assert {"majority-alone", "lost-leader", "each-member", "catch-up"} <= set(sound.figures["checks"]["judged"])


def test_the_nodes_that_are_lost_leave_a_majority_of_the_voters() -> None:
    core, seed = {**CORE, "quirk": "members.learners"}, 4  # two of the three voters come first in its random order
    assert judged("", core, seed=seed, minority="down", time_limit_s=1.0, load=Load(5, 30)).valid is True


@pytest.mark.slow
def test_a_claim_holds_only_with_the_settings_that_it_names() -> None:
    without = {**CORE, "check_quorum": False}
    assert judged("stall.leader_without_majority", without, claim="partial-partition").valid is True


def test_a_driver_states_its_claims_in_its_hello() -> None:
    hello = {"protocol": PROTOCOL, "survives_stalled_disks": True, "survives_partial_partitions": {"pre_vote": True}}
    assert about_from(hello).claims == {"stalled-disk": {}, "partial-partition": {"pre_vote": True}}
    with pytest.raises(AdapterError, match="survives_stalled_disks must be true, false or"):
        about_from({"protocol": PROTOCOL, "survives_stalled_disks": "yes"})
