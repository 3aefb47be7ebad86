"""Verdicts of earlier releases have sentences instead of facts, and still get the same root cause."""

from __future__ import annotations

from dataclasses import replace

from capsize.diagnosis.legacy import facts_of
from capsize.diagnosis.legacy_times import observed_at_s, truncations_at_s
from capsize.diagnosis.root_cause import find_root_cause, first_sentence
from capsize.history.verdict import Anomaly, Facts, Verdict

ELECTED = "became leader without the votes of a majority"
LATE = f"{ELECTED}, after it had received late pre-votes"
TWO_STATES = Anomaly(
    "state-machines-differ",
    ("n2 had state hash 0xb after it applied index 7; n1 had 0xa at the same index (breaks I17, a title: §2).",),
    details={"invariant": "I17", "node": "n2"},
)


def cause(deeds: dict[str, dict[str, int]]) -> str:
    details = {"invariant": "I21", "node": "n1", "deed": LATE, "event": 1}
    anomaly = {"name": "elected-without-a-majority", "because": ["?"], "details": details}
    figures = {"raft-invariants": {"nodes": ["n1", "n2", "n3"], "deeds": {"I21": deeds}}}
    return find_root_cause(Verdict.from_json({"anomalies": [anomaly], "figures": figures})).sentence


def test_the_phrases_of_an_old_verdict_make_its_root_cause() -> None:
    assert cause({LATE: {"n1": 1}}) == f"n1 {LATE}."
    both = cause({LATE: {"n1": 1}, ELECTED: {"n2": 1}})
    assert both == "n1 and n2 became leaders without the votes of a majority."


def test_an_old_sentence_loses_its_invariant_and_its_hashes() -> None:
    assert first_sentence(TWO_STATES) == "n1 had state hash A after it applied index 7; n2 had B at the same index."
    assert facts_of(TWO_STATES).hashes == ("0xa", "0xb")


def test_the_time_of_an_old_simulated_crash_comes_from_its_sentence() -> None:
    crash = Anomaly("crashed", ("The core of n1 stopped itself after 1.250 s: boom",), details={"node": "n1"})
    assert facts_of(crash) == Facts(nodes=("n1",), time_ns=1_250_000_000)


def test_the_sentence_of_an_anomaly_with_facts_is_not_read() -> None:
    assert facts_of(replace(TWO_STATES, facts=Facts())) == Facts()


def test_only_an_old_loss_has_its_truncations_in_sentences() -> None:
    old = Anomaly("lost-write", ("Lost.", "n1 truncated its log at 2.500 s."), details={"proven_by": "wgl"})
    assert truncations_at_s(old, "n1") == [2.5]
    assert truncations_at_s(replace(old, details={"proven_by": "wgl", "truncations": []}), "n1") == []
    assert truncations_at_s(replace(old, name="stale-read"), "n1") == []


def test_a_time_in_a_quoted_log_line_is_not_the_time_of_its_event() -> None:
    assert observed_at_s({"ev": "logged: lease ended at 3.000 s", "at_s": None}) is None
