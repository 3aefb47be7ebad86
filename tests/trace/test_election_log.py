"""What etcd's Raft library logs proves broken rules of elections; a missing line accuses no node."""

import json

import pytest
from mentions import mentions

from capsize.checker.invariants import check_traces
from capsize.history.verdict import Verdict
from capsize.trace.election_log import RULES, election_traces, read_log

NODES = {"n1": 0xA1, "n2": 0xA2, "n3": 0xA3, "n4": 0xA4, "n5": 0xA5}


def line(ms: int, message: str) -> str:
    """Return a line of etcd's log, `ms` milliseconds after the cluster's start; n1 to n5 stand for ids."""
    for node, server in NODES.items():
        message = message.replace(node, f"{server:x}")
    return json.dumps({"ts": f"2026-01-02T03:04:05.{ms:03}Z", "logger": "raft", "msg": message}, separators=(",", ":"))


def start(node: str, ms: int = 0, term: int = 1, voters: int = 5) -> list[str]:
    ids = " ".join(str(server) for server in list(NODES.values())[:voters])
    state = f"term: {term}, commit: 5, applied: 5, lastindex: 5, lastterm: 1"
    return [
        line(ms, f"{node} switched to configuration voters=({ids})"),
        line(ms, f"{node} became follower at term {term}"),
        line(ms, f"newRaft {node} [peers: [a1,a2], {state}]"),
    ]


def vote(voter: str, candidate: str, ms: int, term: int = 2, *, own: int = 5, its: int = 5, before: str = "0") -> str:
    logs = f"[logterm: 1, index: {own}, vote: {before}] cast MsgVote for {candidate} [logterm: 1, index: {its}]"
    return line(ms, f"{voter} {logs} at term {term}")


def candidate(node: str, ms: int, *voters: str, term: int = 2, leads: bool = True) -> list[str]:
    """Return the lines of a node that gets the votes of `voters` and its own."""
    lines = [line(ms, f"{node} became candidate at term {term}")]
    for count, voter in enumerate((node, *voters), 1):
        lines += [
            line(ms + count, f"{node} received MsgVoteResp from {voter} at term {term}"),
            line(ms + count, f"{node} has received {count} MsgVoteResp votes and 0 vote rejections"),
        ]
    return [*lines, line(ms + 9, f"{node} became leader at term {term}")] if leads else lines


def judged(logs: dict[str, list[str]], *, one_clock: bool = True) -> Verdict:
    read = [read_log(node, [text + "\n" for text in lines]) for node, lines in logs.items()]
    return check_traces(election_traces(read, offset_ns=0 if one_clock else None), only=RULES)


def names(verdict: Verdict) -> list[str]:
    return [anomaly.name for anomaly in verdict.anomalies]


def elected() -> dict[str, list[str]]:
    """Return the logs of a sound election."""
    return {
        "n1": start("n1") + candidate("n1", 10, "n2", "n3"),
        "n2": [*start("n2"), vote("n2", "n1", 11)],
        "n3": [*start("n3"), vote("n3", "n1", 12)],
    }


def test_a_sound_election_is_valid_by_every_rule() -> None:
    verdict = judged(elected())
    assert verdict.valid is True
    assert set(verdict.figures["judged"]) == {"I1", "I2", "I5", "I13", "I21"}
    assert verdict.figures["nodes"] == ["n1", "n2", "n3"]


def test_a_leader_with_two_of_five_votes_is_found() -> None:
    verdict = judged(elected() | {"n1": start("n1") + candidate("n1", 10, "n2")})
    assert names(verdict) == ["elected-without-a-majority"]
    (anomaly,) = verdict.anomalies
    assert anomaly.facts is not None
    assert (anomaly.facts.kind, anomaly.facts.nodes, anomaly.facts.term) == ("elected-by-minority", ("n1",), 2)
    assert anomaly.details["voters"] == ["n1", "n2"]
    assert mentions(anomaly.because[0], "n1", "term 2", "2 of 5", "n1", "n2")


@pytest.mark.parametrize("missing", ["received MsgVoteResp from a3", "has received 3", "switched to configuration"])
def test_a_missing_line_of_the_leader_is_no_missing_vote(missing: str) -> None:
    logs = elected()
    logs["n1"] = [text for text in logs["n1"] if missing not in text]
    assert judged(logs).valid is True


def test_a_vote_for_an_older_log_is_found() -> None:
    verdict = judged(elected() | {"n2": [*start("n2"), vote("n2", "n1", 11, own=9)]})
    assert names(verdict) == ["vote-for-a-stale-log"]


def test_two_leaders_and_two_votes_in_a_term_are_found() -> None:
    logs = elected() | {"n5": start("n5") + candidate("n5", 20, "n2", "n4")}
    logs["n2"].append(vote("n2", "n5", 21))
    assert set(names(judged(logs))) == {"two-leaders-in-a-term", "voted-twice"}


def late(second: str, ms: int) -> dict[str, list[str]]:
    """Return logs in which n1 counts a vote of n3 at 42 ms in term 3, while n3 votes in that term at `ms`."""
    return {
        "n1": start("n1") + candidate("n1", 10, "n2", leads=False) + candidate("n1", 40, "n2", "n3", term=3),
        "n2": [*start("n2"), vote("n2", "n1", 11), vote("n2", "n1", 41, 3)],
        "n3": [*start("n3"), vote("n3", "n1", 12), vote("n3", second, ms, 3)],
    }


@pytest.mark.parametrize(("second", "ms"), [("n1", 45), ("n5", 41)])
def test_a_vote_of_an_earlier_term_does_not_count(second: str, ms: int) -> None:
    (anomaly,) = judged(late(second, ms)).anomalies
    assert anomaly.name == "elected-without-a-majority"
    assert anomaly.facts.after == "votes-of-earlier-term"


def test_without_a_common_clock_a_vote_may_have_come_in_time() -> None:
    assert judged(late("n1", 45), one_clock=False).valid is True
    logs = late("n1", 41)
    logs["n3"].pop()  # the line about its vote in term 3 is missing
    assert judged(logs).valid is True


def test_a_restart_may_only_forget_a_vote_that_its_candidate_never_got() -> None:
    logs = elected()
    logs["n4"] = [*start("n4"), vote("n4", "n1", 13), *start("n4", 20), vote("n4", "n5", 30)]
    assert judged(logs).valid is True
    logs["n3"] += [*start("n3", 20), vote("n3", "n5", 30)]
    assert names(judged(logs)) == ["voted-twice", "forgot-a-promise"]


def test_a_node_that_returns_as_a_new_member_has_promised_nothing() -> None:
    logs = elected()
    logs["n3"] += [text.replace("a3", "b3") for text in [*start("n3", 20, term=0), vote("n3", "n5", 30)]]
    assert judged(logs).valid is True


@pytest.mark.parametrize(("wiped", "last", "valid"), [(["n3"], 0, True), (["n2"], 0, False), (["n3"], 5, False)])
def test_a_node_that_capsize_wiped_may_start_empty_with_its_old_id(wiped: list[str], last: int, valid: bool) -> None:
    logs = elected()
    logs["n3"] += [text.replace("lastindex: 5", f"lastindex: {last}") for text in start("n3", 20, term=0)]
    read = [read_log(node, [text + "\n" for text in lines]) for node, lines in logs.items()]
    assert check_traces(election_traces(read, wiped=wiped), only=RULES).valid is valid


def test_a_single_node_may_lead_a_term_again() -> None:
    lives = [start("n1", ms, voters=1) + candidate("n1", ms) for ms in (0, 20)]
    assert judged({"n1": lives[0] + lives[1]}).valid is not False


def test_logs_of_different_clusters_are_not_compared() -> None:
    copied = {"n1": start("n1") + candidate("n1", 10, "n2", "n3"), "n9": start("n1") + candidate("n1", 30, "n2", "n3")}
    assert election_traces([read_log(node, lines) for node, lines in copied.items()]) == []


def test_the_librarys_own_logger_and_cut_lines_are_understood() -> None:
    texts = ["raft2026/01/02 03:04:05 INFO: 1 became leader at term 12\n", "… INFO: 1 became leader at term 1"]
    assert [found.term for found in read_log("n1", texts)] == [12]


def test_lines_of_the_standard_logger_of_go_are_read() -> None:
    (line,) = read_log("n1", ["2026/12/26 07:54:34.788141 INFO: 1 became leader at term 2\n"])
    assert (line.id, line.shown["role"], line.term) == ("1", "leader", 2)
