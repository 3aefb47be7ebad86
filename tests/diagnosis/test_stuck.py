"""What is stuck at the end of a run, from traces written by hand."""

import json
from pathlib import Path
from typing import Any

from mentions import mentions, mentions_only

from capsize.diagnosis.traces.stuck import what_is_stuck
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.trace.node_timeline import NodeTimeline, Span
from capsize.trace.seeking_reader import Traces

END_NS = 10**10
STATE = {"term": 2, "commit": 5, "applied": 5, "last": [9, 2], "dur": [9, 2], "cfg": ["n1", "n2", "n3"]}
Events = list[tuple[str, dict[str, Any]]]


def stuck(folder: Path, **nodes: tuple[str, dict[str, Any], Events]) -> str:
    """Return the sentences for nodes that keep a role and a state, and repeat their events four times."""
    lanes = []
    for node, (role, state, events) in nodes.items():
        st = STATE | {"role": role[0].upper()} | state
        lines = [
            {"node": node, "inc": 1, "lc": n, "mono": END_NS - 10**9 + n, "ev": word, "st": st, "msg": message}
            for n, (word, message) in enumerate(events * 4)
        ]
        (folder / node).write_text("".join(json.dumps(line) + "\n" for line in lines))
        lanes.append(NodeTimeline(node, spans=[Span(0, END_NS // 1000, role, 2)]))
    history = History.of([Operation(0, "read", None, None, 0, END_NS, "ok", ret=1)])
    text = what_is_stuck(lanes, Traces({node: [folder / node] for node in nodes}, 0, {}, history))
    return text.removeprefix("In the last 5 s, ")


def answer(**fields: Any) -> tuple[str, dict[str, Any]]:
    return "recv", {"type": "AER", "from": "n2", "term": 2} | fields


APPEND = "send", {"type": "AE", "to": "n2", "prev": [8, 2], "n": 1}
IDLE: Events = [("recv", {"type": "AE"})]


def test_an_entry_that_a_majority_has_is_not_committed(tmp_path: Path) -> None:
    sentence = stuck(tmp_path, n1=("leader", {}, [answer(ok=True, idx=9)]), n2=("follower", {}, IDLE))
    assert mentions_only(
        sentence, "leader n1", "n1", "n2", "majority", "n1", "n2", "n3", "entry 9", "term 2", "commit index", "5"
    )


def test_an_answer_of_an_older_term_does_not_count_and_a_sound_cluster_has_no_sentence(tmp_path: Path) -> None:
    assert stuck(tmp_path, n1=("leader", {}, [answer(ok=True, idx=9, term=1)]), n2=("follower", {}, IDLE)) == ""
    done = {"commit": 9, "applied": 9}
    assert stuck(tmp_path, n1=("leader", done, [APPEND, answer(ok=True, idx=9)]), n2=("follower", done, IDLE)) == ""


def test_a_follower_refuses_the_same_append_again_and_again(tmp_path: Path) -> None:
    follower = "follower", {"last": [7, 1]}, IDLE
    refused = stuck(tmp_path, n1=("leader", {}, [APPEND, answer(ok=False)]), n2=follower)
    attempts = "n2", "refused 4", "leader n1", "4 times", "entry 8", "term 2"
    assert mentions_only(refused, *attempts, "n2", "entry 7", "term 1", "leader", "entry 9", "term 2")
    silent = stuck(tmp_path, n1=("leader", {}, [APPEND]), n2=follower)
    assert mentions(silent, "leader n1", "n2", "4 messages", "4", "entries", "0", "snapshot", "0 answers")


def test_a_candidate_is_refused(tmp_path: Path) -> None:
    asks: Events = [("send", {"type": "RV", "to": node}) for node in ("n2", "n3")]
    candidate = "candidate", {}, [*asks, answer(type="RVR", granted=False)]
    sentence = stuck(tmp_path, n1=candidate, n2=("follower", {"last": [12, 1]}, IDLE))
    refusal = "n2", "refused", "4 of 4", "entry 12", "term 1"
    assert mentions_only(sentence, "no candidate", "n1", "entry 9", "term 2", *refusal, "no answer", "n3")


def test_no_node_stands_for_election(tmp_path: Path) -> None:
    assert stuck(tmp_path, n1=("follower", {}, [])) == "no node led, and none became candidate."


def test_committed_entries_are_not_applied_or_the_leaders_log_is_not_synced(tmp_path: Path) -> None:
    unapplied = stuck(tmp_path, n1=("leader", {"commit": 9}, IDLE))
    assert mentions_only(unapplied, "n1", "applied nothing", "entry 5", "committed", "9")
    unsynced = stuck(tmp_path, n1=("leader", {"dur": [5, 2]}, [("append", {})]))
    assert mentions_only(unsynced, "leader n1", "disk", "entry 5", "entry 9", "term 2")


def test_leaders_replace_each_other(tmp_path: Path) -> None:
    assert stuck(tmp_path, n1=("leader", {}, [("become_leader", {})])).endswith("there were 4 elections, won by n1.")


def test_nothing_is_said_about_leaders_if_only_past_downtimes_are_known() -> None:
    lanes = [NodeTimeline("n1", spans=[Span(0, 1000, "down at times", -1)])]
    history = History.of([Operation(0, "read", None, None, 0, END_NS, "ok", ret=1)])
    assert what_is_stuck(lanes, Traces({}, 0, {}, history)) == ""
