"""An acknowledgement that no majority had synced is a broken promise; what may have been synced accuses nobody."""

from collections.abc import Sequence

import pytest
from mentions import mentions
from nemesis_lines import fault

from capsize.checker.cluster.durability import Synced, check_durability, check_votes
from capsize.history.columns import History
from capsize.history.verdict import Verdict
from capsize.trace.events import NodeState, TraceEvent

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
    outcome: str = "ok",
    lines: Sequence[dict[str, object]] = (),
) -> Verdict:
    """Judge a write from 10 to 20 ms; each disk is a list of (fsync done, last byte of it written), in ms."""
    events = [
        {"time_ns": 5 * MS, "process": "nemesis", "type": "info", "f": word,
         "value": {"id": 1, "kind": word, "phase": phase, "landed": True}}
        for word in faults for phase in phases
    ] + [
        {"time_ns": time * MS, "process": 0, "type": kind, "f": f, "key": 1, "value": value}
        for time, kind in ((10, "invoke"), (20, outcome))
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
    return check_durability(History.from_events([*events, *lines]), synced, promised=promised)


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


def test_without_a_promise_it_is_a_figure_and_no_verdict() -> None:
    verdict = judged([], [], [], promised=False)
    assert (verdict.anomalies, verdict.figures["before_durable"]) == ((), 1)


def test_a_write_is_not_checked_while_unknown_members_are_missing() -> None:
    assert judged([], [], [], faults=("shrink",)).anomalies == ()


def test_a_write_after_the_members_are_back_is_checked() -> None:
    healed = ("intend", "inject", "probe", "heal", "heal-probe")
    assert judged([], [], [], faults=("shrink",), phases=healed).valid is False


def test_a_transaction_is_a_write_when_it_writes() -> None:
    assert judged([], [], [], f="txn", value=[["r", "x", None], ["append", "y", 7]]).valid is False
    assert judged([], [], [], f="txn", value=[["r", "x", None]]).figures == {}


@pytest.mark.parametrize(("terms", "valid"), [((1,), True), ((1, 0, 0), True), ((1, 1), False), ((1, 1, 1), False)])
def test_a_founder_is_a_majority_until_others_have_joined(terms: tuple[int, ...], valid: bool) -> None:
    assert (not judged([(15, 12)], [], [], terms=terms).anomalies) == valid


@pytest.mark.parametrize(
    ("operation", "counts"),
    [
        ({"value": [1, 2]}, True),
        ({"outcome": "fail"}, False),
        ({"f": "txn", "value": None}, False),
        ({"f": "txn", "value": [1, 2]}, False),
    ],
)
def test_only_a_certain_change_must_be_durable(operation, counts):
    assert bool(judged([], [], [], **operation).anomalies) is counts


def test_half_of_the_disks_are_too_few_and_no_disks_are_no_evidence():
    assert judged([(15, 12)], []).valid is False
    assert judged().figures == {}


@pytest.mark.parametrize(
    ("removal", "is_member"),
    [
        (fault("shrink", "n3", 0.021, 0.030), True),
        (fault("shrink", "n3", 0.020, 0.030), False),
        (fault("shrink", "n3", 0.001, 0.009), True),
        (fault("shrink", "n3", 0.001, 0.010), False),
        (fault("shrink", "n3", 0.001, 0.009, landed=False), False),
        (fault("shrink", "n3", 0.001, 0.009, healed=False), False),
    ],
)
def test_a_smaller_majority_counts_only_while_a_member_may_be_missing(removal, is_member):
    assert bool(judged([(15, 12)], [(15, 12)], [], [], lines=removal).anomalies) is is_member


def test_the_anomaly_has_the_last_fsync_of_each_node_in_this_run():
    (anomaly,) = judged([(-5, -6)], [(0, -1)], [(20, 9), (30, 12)]).anomalies
    assert [event["at_s"] for event in anomaly.events] == [None, 0, 0.02]
    assert anomaly.details["synced"] == {"n1": [], "n2": [0], "n3": [20 * MS, 30 * MS]}


@pytest.mark.parametrize(("disk", "is_older"), [([(20, 9)], True), ([(20, 12)], False), ([], False)])
def test_an_fsync_of_older_data_is_named_as_such(disk, is_older):
    assert mentions(judged(disk, [], []).anomalies[0].because[1], "before the call") is is_older


ORIGIN_NS = 1000 * MS
LATE = [(50, 21)]


def vote(voter="n1", sent_ns=ORIGIN_NS + 20 * MS, **fields):
    """Return the events of a vote that is sent at 20 ms, and reaches n3 at 30 ms."""
    message = {"type": "RVR", "granted": True, "id": voter, "term": 2} | fields
    ends = (voter, "send", sent_ns), ("n3", "recv", ORIGIN_NS + 30 * MS)
    return [TraceEvent(node, 1, 1, ev, NodeState(), message, (), None, {}, at_ns, 0) for node, ev, at_ns in ends]


@pytest.mark.parametrize(
    ("events", "fsyncs", "checked", "early"),
    [
        pytest.param(vote(), LATE, 1, 1, id="synced too late"),
        pytest.param(vote(), [(31, 19), *LATE], 1, 0, id="in time, within a log's accuracy"),
        pytest.param(vote(), [(25, 18), *LATE], 1, 1, id="older data"),
        pytest.param(vote(), [(5, 4), (25, 18)], 0, 0, id="the disk's log ends before"),
        pytest.param(vote(), [], 0, 0, id="it is empty"),
        pytest.param([*vote("n2"), *vote()], LATE, 1, 1, id="another voter has none"),
        pytest.param(vote()[:1], LATE, 0, 0, id="lost"),
        pytest.param(vote(granted=False), LATE, 0, 0, id="refused"),
        pytest.param(vote(type="PVR"), LATE, 0, 0, id="a pre-vote"),
        pytest.param(vote(id=None), LATE, 0, 0, id="no id"),
        pytest.param(vote(sent_ns=0), LATE, 0, 0, id="no time"),
    ],
)
def test_a_vote_must_be_synced_before_it_arrives(events, fsyncs, checked, early):
    verdict = check_votes([events], {"n1": Synced.of([(at * MS, written * MS) for at, written in fsyncs])}, ORIGIN_NS)
    assert verdict.figures == {"votes": checked, "before_durable": early}
    assert [(each.facts.nodes, each.facts.time_ns) for each in verdict.anomalies] == [(("n1",), 20 * MS)] * early


def removal(number: int, node: str, *, is_open: bool = True, is_healed: bool = False) -> list[dict[str, object]]:
    """Return the lines of a removal that has begun, and perhaps ended, before the write."""
    phases = ("intend", "inject", "probe", *(("heal", "heal-probe") if is_healed else ()))
    value = {"id": number, "kind": "remove-member", "targets": [node], "landed": True, "detail": {"open": is_open}}
    line = {"time_ns": 5 * MS, "process": "nemesis", "type": "info", "f": "remove-member"}
    return [{**line, "value": {**value, "phase": phase}} for phase in phases]


@pytest.mark.parametrize(
    ("synced", "lines", "is_valid"),
    [
        ("12--", removal(1, "n4"), True),
        ("1--4", removal(1, "n4"), False),
        ("1--", removal(1, "n3"), False),
        ("1--", removal(1, "n2") + removal(2, "n3"), True),
        ("-2", removal(1, "n1"), True),
        ("1-", removal(1, "n1"), False),
        ("12--", removal(1, "n4", is_healed=True), True),
        ("12--", removal(1, "n4", is_open=False, is_healed=True), False),
    ],
)
def test_during_a_change_of_members_a_write_needs_a_majority_of_one_of_its_outcomes(synced, lines, is_valid) -> None:
    verdict = judged(*([] if mark == "-" else [(15, 12)] for mark in synced), lines=lines)
    assert (verdict.valid is not False) is is_valid
