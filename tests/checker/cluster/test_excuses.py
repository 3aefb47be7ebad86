"""A removal, and a call that capsize's disk refused, excuse the end of a process only while they can have caused it."""

import pytest
from nemesis_lines import line

from capsize.checker.cluster.crashed import check_crashes
from capsize.history.columns import History

S = 10**9


def removal(name, *, healed=True):
    value = {"id": 1, "fault": {"fault": name}, "targets": ["n1"]}
    return [line(1, name, **value, phase="intend"), line(3, name, **value, phase="heal-probe", landed=healed)]


def ended(at_s, words="index out of range", **more):
    return [line(at_s, "crash", node="n1", code=1, last_words=words, **more)]


def says(at_s, node, role, applied):
    return [line(at_s, "status", node=node, role=role, applied_index=applied, call_ns=at_s * S)]


def served(count, at_s, node="n1"):
    request = {"process": 0, "f": "write", "key": 1, "value": 1, "node": node}
    kinds = enumerate(("invoke", "ok") * count)
    return [request | {"type": kind, "time_ns": round(at_s * S) + number} for number, kind in kinds]


def judged(*parts):
    return check_crashes(History.from_events(sorted((e for part in parts for e in part), key=lambda e: e["time_ns"])))


LEADER = says(4, "n2", "leader", 50)
CAUGHT_UP = [*LEADER, *says(5, "n1", "follower", 50)]


@pytest.mark.parametrize(
    ("parts", "is_crash"),
    [
        pytest.param([removal("wipe-rejoin"), ended(4)], True, id="wiped, and a voter again"),
        pytest.param([removal("wipe-rejoin"), ended(2)], False, id="while it is removed"),
        pytest.param([removal("wipe-rejoin", healed=False), ended(20)], False, id="not a voter again"),
        pytest.param([removal("remove-member"), CAUGHT_UP, ended(9)], True, id="it has caught up"),
        pytest.param([removal("remove-member"), says(5, "n1", "leader", None), ended(9)], True, id="it has led"),
        pytest.param([removal("remove-member"), CAUGHT_UP, ended(7)], False, id="it may be shutting down"),
        pytest.param([removal("remove-member"), LEADER, says(5, "n1", "follower", 40), ended(20)], False, id="behind"),
        pytest.param([removal("remove-member"), says(5, "n1", "follower", 40), ended(20)], False, id="no leader"),
        pytest.param([removal("remove-member"), CAUGHT_UP, ended(7), ended(20)], False, id="its data says removed"),
        pytest.param([removal("full-disk"), CAUGHT_UP, ended(20)], False, id="another fault"),
    ],
)
def test_a_removal_excuses_no_crash_of_a_node_that_votes_again(parts, is_crash):
    assert bool(judged(*parts).anomalies) is is_crash


def refused(ago_s, words="index out of range"):
    return ended(30, words, refused_calls=["ioctl 0x1"], refused_ago_s=ago_s)


@pytest.mark.parametrize(
    ("parts", "valid"),
    [
        pytest.param([refused(2), served(10, 29)], False, id="it went on serving"),
        pytest.param([refused(16)], False, id="long ago"),
        pytest.param([refused(14)], "unknown", id="it may have been shutting down"),
        pytest.param([refused(2), served(9, 29)], "unknown", id="a few requests"),
        pytest.param([refused(2), served(10, 28.05)], "unknown", id="requests of that moment"),
        pytest.param([refused(2), served(10, 29, "n2"), served(10, 31)], "unknown", id="other processes served"),
        pytest.param([refused(16, "Operation not supported"), served(10, 29)], "unknown", id="it names the error"),
        pytest.param([refused(None), served(10, 29)], "unknown", id="no time of the refusal"),
    ],
)
def test_a_refused_call_excuses_no_crash_of_a_process_that_outlived_it(parts, valid):
    assert judged(*parts).valid == valid


@pytest.mark.parametrize(
    ("later", "is_noted"), [([], True), (LEADER, True), (says(9, "n1", "follower", 1), False), (served(1, 9), False)]
)
def test_an_excused_end_is_noted_if_its_node_stays_missing(later, is_noted):
    notes = judged(removal("wipe-rejoin"), ended(2, "I was removed"), later).figures.get("notes", [])
    assert ["I was removed" in note for note in notes] == ([True] if is_noted else [])
