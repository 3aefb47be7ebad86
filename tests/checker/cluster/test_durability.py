"""An acknowledgement that no majority had synced is a broken promise; what may have been synced accuses nobody."""

from __future__ import annotations

import pytest
from mentions import mentions

from capsize.checker.cluster.durability import Synced, check_durability
from capsize.history.columns import History
from capsize.history.verdict import Verdict

MS = 10**6


def judged(
    *disks: list[tuple[int, int]],
    promised: bool = True,
    faults: tuple[str, ...] = (),
    phases: tuple[str, ...] = ("intend", "inject", "probe"),
    f: str = "write",
    value: object = 7,
    voters: dict[str, object] | None = None,
    terms: tuple[int, ...] = (),
) -> Verdict:
    """Judge a write from 10 to 20 ms; each disk is a list of (fsync done, last byte of it written), in ms."""
    events = [
        {"time_ns": 5 * MS, "process": "nemesis", "type": "info", "f": word,
         "value": {"id": 1, "kind": word, "phase": phase, "landed": True}}
        for word in faults for phase in phases
    ] + [
        {"time_ns": time * MS, "process": 0, "type": kind, "f": f, "key": 1, "value": value}
        for time, kind in ((10, "invoke"), (20, "ok"))
    ]  # fmt: skip
    if voters is not None:
        events.insert(0, {"time_ns": 0, "process": "nemesis", "type": "info", "f": "voters", "value": voters})
    for number, term in enumerate(terms, 1):
        status = {"node": f"n{number}", "term": term}
        events.insert(0, {"time_ns": 0, "process": "nemesis", "type": "info", "f": "status", "value": status})
    synced = {
        f"n{number}": Synced.of([(done * MS, written * MS) for done, written in disk])
        for number, disk in enumerate(disks, 1)
    }
    return check_durability(History.from_events(events), synced, promised=promised)


def test_a_write_that_one_of_three_had_synced_was_acknowledged_too_early() -> None:
    verdict = judged([(15, 12)], [(25, 12)], [])
    assert verdict.valid is False
    (anomaly,) = verdict.anomalies
    assert anomaly.name == "acknowledged-before-durable"
    assert mentions(anomaly.because[0], "1 of 3", "synced")
    assert mentions(anomaly.because[1], "n3", "synced nothing", "run")
    assert anomaly.details["synced"] == {"n1": [15 * MS], "n2": [25 * MS], "n3": []}  # before the answer, and at last


@pytest.mark.parametrize(
    ("voters", "valid"),
    [
        (None, False),
        ({"node": "n1", "voters": ["n1", "n2", "n3"]}, True),
        ({"node": "n1", "voters": ["n1", "n4", "n5"]}, False),
        ({"moves_votes": True}, True),
    ],
)
def test_a_majority_of_the_voters_is_enough(voters: dict[str, object] | None, valid: bool) -> None:
    assert (not judged([(15, 12)], [(15, 12)], [], [], [], voters=voters).anomalies) == valid


@pytest.mark.parametrize("disks", [([(15, 12)], [(20, 10)], []), ([(15, 12), (18, 9)], [(12, 11), (30, 29)], [(8, 7)])])
def test_a_write_that_a_majority_may_have_synced_accuses_nobody(disks: tuple[list[tuple[int, int]], ...]) -> None:
    verdict = judged(*disks)
    assert verdict.anomalies == ()
    assert verdict.figures == {"acknowledged": 1, "before_durable": 0}


def test_an_fsync_of_what_was_written_before_the_call_does_not_count() -> None:
    assert judged([(15, 9)], [(15, 9)], [(15, 9)]).valid is False


def test_without_a_promise_or_with_other_members_it_is_a_figure_and_no_verdict() -> None:
    for verdict in (judged([], [], [], promised=False), judged([], [], [], faults=("shrink",))):
        assert verdict.anomalies == ()
        assert verdict.figures["before_durable"] == 1


def test_a_write_after_the_members_are_back_is_checked() -> None:
    healed = ("intend", "inject", "probe", "heal", "heal-probe")
    assert judged([], [], [], faults=("shrink",), phases=healed).valid is False


def test_a_transaction_is_a_write_when_it_writes() -> None:
    assert judged([], [], [], f="txn", value=[["r", "x", None], ["append", "y", 7]]).valid is False
    assert judged([], [], [], f="txn", value=[["r", "x", None]]).figures == {}


@pytest.mark.parametrize(("terms", "valid"), [((1,), True), ((1, 0, 0), True), ((1, 1), False), ((1, 1, 1), False)])
def test_a_founder_is_a_majority_until_others_have_joined(terms: tuple[int, ...], valid: bool) -> None:
    assert (not judged([(15, 12)], [], [], terms=terms).anomalies) == valid
