"""Terms and indexes of one node that do not fit together: anomalies, notes, and what sound servers show."""

import pytest

from capsize.checker.cluster.polled_status import check_polls
from capsize.history.columns import History

S = 10**9
NOTHING, NOTE = [], ["note"]


def says(at_s, node="n1", role="follower", term=3, leader="n2", **fields):
    fields = {
        f"{name}_index" if name in ("commit", "applied", "last", "base") else name: fields[name] for name in fields
    }
    times = {"call_ns": round(at_s * S), "return_ns": round(at_s * S) + 1, "last_call_ns": round((at_s - 0.25) * S)}
    value = {"node": node, "role": role, "term": term, "leader": leader, "seen": 2, **times, **fields}
    return [{"time_ns": round(at_s * S), "f": "status", "value": value}]


def each_second(start_s, end_s, **fields):
    return [line for at_s in range(start_s, end_s + 1) for line in says(at_s, **fields)]


def fault(name, start_s, end_s, node="n1"):
    value = {"id": f"{name} {start_s}", "fault": {"fault": name}, "targets": [node]}
    phases = (("intend", start_s), ("heal-probe", end_s))
    return [
        {"time_ns": round(at_s * S), "f": name, "value": {**value, "phase": phase, "landed": True}}
        for phase, at_s in phases
    ]


def line(at_s, word, **value):
    return [{"time_ns": round(at_s * S), "f": word, "value": value}]


def found(*parts):
    events = sorted((each for part in parts for each in part), key=lambda event: event["time_ns"])
    history = History.from_events([{"process": "nemesis", "type": "info", **event} for event in events])
    verdict = check_polls(history)
    assert verdict.valid is (not verdict.anomalies)
    return [anomaly.name for anomaly in verdict.anomalies] + ["note"] * len(verdict.figures.get("notes", ()))


# -- terms ---------------------------------------------------------------------------------------------------------
GROUPS = line(0, "groups", node="n1", groups={"a": {"voters": ["n1"]}, "b": {"voters": ["n1"]}})
LOWER_TWICE = each_second(3, 4, term=2)


@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        pytest.param([says(1), LOWER_TWICE], ["term-went-back"], id="twice in a row"),
        pytest.param([says(1), says(2, term=2), says(3), says(4, term=1)], ["term-went-back"], id="on two occasions"),
        pytest.param([says(1), says(2, term=2), says(3)], NOTE, id="once"),
        pytest.param([says(1), each_second(3, 4, term=0), says(5)], NOTE, id="to 0"),
        pytest.param([says(1, leader=None), LOWER_TWICE], NOTE, id="from a term without a leader"),
        pytest.param([says(1, seen=1), LOWER_TWICE], NOTE, id="from a term that was seen once"),
        pytest.param([says(0, term=2), says(1, role="candidate"), LOWER_TWICE], NOTHING, id="after a pre-vote"),
        pytest.param([says(1), fault("kill", 2, 2.5), LOWER_TWICE], NOTHING, id="after a restart"),
        pytest.param([says(1), fault("mine", 2, 2.5), LOWER_TWICE], NOTHING, id="after an undeclared fault"),
        pytest.param([says(1), line(2, "rollback", kind="restore"), LOWER_TWICE], NOTHING, id="after a restore"),
        pytest.param([says(1), fault("pause-process", 2, 2.5), LOWER_TWICE], ["term-went-back"], id="after a pause"),
        pytest.param([says(1, term_lags=True), LOWER_TWICE], NOTHING, id="a term that lags"),
        pytest.param([says(1, return_ns=5 * S), LOWER_TWICE], NOTHING, id="answers that overlap"),
        pytest.param([GROUPS, says(1, group="a"), each_second(3, 4, term=2, group="b")], NOTHING, id="two groups"),
    ],
)
def test_a_term_must_not_fall_in_a_running_process(parts, expected):
    assert found(*parts) == expected


# -- below the snapshot ----------------------------------------------------------------------------------------------
AT_90 = says(1, applied=90, base=50)
FALLS = says(2, applied=40, base=50, before={"applied_index": 90})
STAYS = [*says(3, applied=41, commit=95, base=50), *says(9, applied=42, commit=99, base=50)]
GOES_ON = says(5, node="n2", applied=99)


@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        pytest.param([AT_90, FALLS, STAYS, GOES_ON], ["applied-below-snapshot"], id="falls and stays"),
        pytest.param([AT_90, FALLS, says(6.5, applied=42, base=50), GOES_ON], ["note"], id="for some seconds"),
        pytest.param([AT_90, FALLS, STAYS], NOTE, id="in an idle cluster"),
        pytest.param([AT_90, FALLS, STAYS, GOES_ON, fault("partition", 3, 4, "n3")], NOTE, id="cut off"),
        pytest.param([AT_90, FALLS, says(2.25, applied=95, base=50)], NOTE, id="falls once"),
        pytest.param([AT_90, FALLS, line(3, "crash", node="n1"), STAYS, GOES_ON], NOTE, id="then a restart"),
        pytest.param([AT_90, fault("kill", 1.5, 1.9), FALLS, says(3, applied=40, base=50)], NOTHING, id="it loads"),
        pytest.param([AT_90, each_second(2, 3, applied=90, base=200)], NOTHING, id="it installs a snapshot"),
        pytest.param([says(2, applied=90, base=200), says(5, applied=99, base=200)], NOTE, id="it goes on below"),
        pytest.param([says(2, applied=90, base=200), says(3, applied=99, base=200)], NOTHING, id="it empties a queue"),
    ],
)
def test_the_applied_index_must_not_fall_below_the_snapshot(parts, expected):
    assert found(*parts) == expected


@pytest.mark.parametrize(
    ("until_s", "applied", "is_anomaly"),
    [(22, 99, False), (12, 40, False), (33, 40, True)],
    ids=["back", "late", "never"],
)
def test_a_node_with_an_older_snapshot_may_wait_for_a_leader_that_backs_off(until_s, applied, is_anomaly):
    installs = says(2, applied=40, commit=90, base=50, before={"applied_index": 90})
    waits = each_second(3, until_s, applied=40, commit=90, base=50)
    names = found(AT_90, installs, waits, GOES_ON, says(until_s + 1, applied=applied, commit=99, base=50))
    assert "applied-below-snapshot" in names if is_anomaly else set(names) == {"note"}


# -- behind the commit index -----------------------------------------------------------------------------------------
LIMITS = line(0, "liveness", election_s=4, declared=True, recovery_s=30)
"""A node that has the entries gets 12 s, and any other one 30 s."""
OTHER_NODE = [*says(0, node="n2", applied=60), *says(20, node="n2", applied=90)]
KNOWS = {"applied": 40, "commit": 60}
STALLED = ["apply-stalled"]


def holds(until_s, commit=60, **fields):
    """The node has the entries, and learns of one further commit."""
    fields = {"applied": 40, "last": commit, **fields}
    return [*says(1, commit=commit, **fields), *each_second(2, until_s, commit=commit + 1, **fields)]


@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        pytest.param([holds(14)], STALLED, id="it has the entries"),
        pytest.param(
            [each_second(1, 40, applied=40, commit=60, base=60), says(41, applied=40, commit=90, base=60)],
            NOTHING,
            id="its applied index does not count a snapshot",
        ),
        pytest.param([holds(14, base=50)], STALLED, id="it has the entries after a snapshot"),
        pytest.param([each_second(1, 14, **KNOWS, last=60)], NOTE, id="it has heard of no further commit"),
        pytest.param([holds(12)], NOTE, id="within the limit"),
        pytest.param([holds(5)], NOTHING, id="briefly"),
        pytest.param([holds(14), fault("partition", 2, 9)], STALLED, id="cut off"),
        pytest.param([holds(14), fault("kill", 2, 9, "n3")], STALLED, id="another node is down"),
        pytest.param([holds(14), fault("slow-disk", 4, 11)], NOTHING, id="its disk is slow"),
        pytest.param([holds(14), line(5, "crash", node="n1")], NOTE, id="it crashed"),
        pytest.param([holds(14), line(9, "stood-still", for_s=3)], NOTHING, id="the machine slept"),
        pytest.param([holds(14), fault("bit-flip", 0.1, 0.5)], NOTE, id="its files were damaged"),
        pytest.param([each_second(1, 30, **KNOWS)], NOTE, id="it may wait for the entries"),
        pytest.param([holds(30, commit=50)], NOTE, id="the entries may be no-ops"),
        pytest.param([each_second(1, 33, **KNOWS)], STALLED, id="it waits too long"),
        pytest.param([each_second(1, 33, **KNOWS), fault("partition", 2, 9, "n3")], NOTE, id="it waits during a cut"),
        pytest.param([each_second(1, 33, applied=90, commit=91, last=91)], NOTHING, id="no node counts the last entry"),
        pytest.param([each_second(1, 33, applied=40, commit=40, last=40)], NOTHING, id="it knows of no more"),
        pytest.param([each_second(1, 33, applied=0, commit=60, last=60)], NOTHING, id="a witness applies nothing"),
        pytest.param(
            [says(at_s, applied=at_s, commit=60 + at_s, last=99) for at_s in range(1, 40)], NOTHING, id="it is slow"
        ),
    ],
)
def test_a_node_must_apply_what_it_knows_to_be_committed(parts, expected):
    assert found(LIMITS, OTHER_NODE, *parts) == expected


def test_a_node_may_wait_for_the_next_commit_of_an_idle_cluster():
    assert found(LIMITS, OTHER_NODE[:1], each_second(1, 40, **KNOWS)) == NOTE


@pytest.mark.parametrize("election_s", [0, 1])
def test_a_short_election_does_not_shorten_a_pause_for_maintenance(election_s):
    limits = line(0, "liveness", election_s=election_s, declared=True)
    assert found(limits, OTHER_NODE, holds(9 if election_s else 20)) == NOTE


# -- after a restart -------------------------------------------------------------------------------------------------
LONG_LOG = each_second(1, 4, commit=1030, last=1030)
SHORT_LOG = each_second(7, 8, last=303)
KILL = fault("kill", 5, 6)
DROPPED = ["committed-entries-dropped"]


@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        pytest.param([LONG_LOG, KILL, SHORT_LOG], DROPPED, id="it follows with a short log"),
        pytest.param([LONG_LOG, KILL, SHORT_LOG, says(9, last=1040)], DROPPED, id="and catches up"),
        pytest.param([LONG_LOG, line(5, "crash", node="n1"), SHORT_LOG], DROPPED, id="after a crash"),
        pytest.param(
            [LONG_LOG, KILL, each_second(7, 8, last=0, role="candidate")], DROPPED, id="it stands without one"
        ),
        pytest.param([LONG_LOG, KILL, says(7, last=303), says(8, last=1040)], NOTE, id="seen once"),
        pytest.param([LONG_LOG, fault("bit-flip", 5, 6), SHORT_LOG], DROPPED, id="after a flipped bit"),
        pytest.param([LONG_LOG, fault("truncate", 5, 6), SHORT_LOG], NOTE, id="after its file was cut"),
        pytest.param([LONG_LOG, fault("bit-flip", 5, 6), says(7, last=303, leader=None)], NOTE, id="damaged and idle"),
        pytest.param([LONG_LOG, fault("power-loss", 5, 6), SHORT_LOG], NOTE, id="after a power loss"),
        pytest.param([LONG_LOG, fault("fail-fsync", 5, 6), SHORT_LOG], NOTE, id="after failed writes"),
        pytest.param([LONG_LOG, fault("torn-tail", 5, 6), SHORT_LOG], DROPPED, id="after a torn tail"),
        pytest.param([LONG_LOG, fault("wipe-rejoin", 5, 6), SHORT_LOG], NOTHING, id="after a wipe"),
        pytest.param([LONG_LOG, KILL, each_second(7, 8, last=303, leader=None)], NOTHING, id="it loads its log"),
        pytest.param([LONG_LOG, KILL, each_second(7, 8, last=303, term=0), says(9)], NOTHING, id="it loads in term 0"),
        pytest.param([LONG_LOG, KILL, each_second(7, 8, last=0)], NOTHING, id="it reports no log yet"),
        pytest.param([LONG_LOG, KILL, each_second(7, 8, commit=3)], NOTHING, id="it has no last_index"),
        pytest.param([LONG_LOG, KILL, each_second(7, 8, last=303, base=1030)], NOTHING, id="a snapshot has them"),
        pytest.param([LONG_LOG, SHORT_LOG, fault("kill", 9, 10), says(11, last=303)], NOTHING, id="an older snapshot"),
        pytest.param([each_second(1, 4, commit=303, last=1030), KILL, SHORT_LOG], NOTHING, id="not committed"),
        pytest.param([each_second(1, 4, commit=1030, last=303), KILL, SHORT_LOG], NOTHING, id="never held"),
        pytest.param([each_second(3, 4, commit=1030, last=1030), KILL, SHORT_LOG], NOTHING, id="not written yet"),
        pytest.param([LONG_LOG, fault("pause-disk", 0, 4.5), KILL, SHORT_LOG], NOTHING, id="its disk hung"),
    ],
)
def test_a_restart_must_keep_committed_entries(parts, expected):
    assert found(*parts) == expected
