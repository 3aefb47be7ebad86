"""Verdicts of earlier releases have sentences instead of facts, and still get the same root cause."""

from dataclasses import replace

from capsize.diagnosis.root_cause import find_root_cause, first_sentence
from capsize.history.migrations.verdicts import read_verdict
from capsize.history.verdict import Anomaly, Facts, Verdict

LATE = "became leader without the votes of a majority, after it had received late pre-votes"
TWO_STATES = Anomaly(
    "state-machines-differ",
    ("n2 had state hash 0xb after it applied index 7; n1 had 0xa at the same index (breaks I17, a title: §2).",),
    details={"invariant": "I17", "node": "n2"},
)


def read(anomaly: Anomaly) -> Anomaly:
    """Return the anomaly as it is read from a verdict without a diagnosis; reading it again changes nothing."""
    verdict = read_verdict(Verdict("run", {}, (anomaly,)).to_json())
    assert read_verdict(verdict.to_json()) == verdict
    return verdict.anomalies[0]


def test_the_first_sentence_of_an_old_anomaly_is_its_root_cause() -> None:
    details = {"invariant": "I21", "node": "n1", "deed": LATE, "event": 1}
    anomaly = {
        "name": "elected-without-a-majority",
        "because": ["n1 won (breaks I21, x)."],
        "details": details,
    }
    assert find_root_cause(read_verdict({"anomalies": [anomaly]})).sentence == "n1 won."


def test_an_old_sentence_loses_its_invariant_and_its_hashes() -> None:
    old = read(TWO_STATES)
    assert first_sentence(old) == "n1 had state hash A after it applied index 7; n2 had B at the same index."
    assert old.facts.hashes == ("0xa", "0xb")


def test_the_time_of_an_old_simulated_crash_comes_from_its_sentence() -> None:
    crash = Anomaly("crashed", ("The core of n1 stopped itself after 1.250 s: boom",), details={"node": "n1"})
    assert read(crash).facts == Facts(nodes=("n1",), time_ns=1_250_000_000)


def test_the_sentence_of_an_anomaly_with_facts_is_not_read() -> None:
    assert read(replace(TWO_STATES, facts=Facts())).facts == Facts()


def test_only_an_old_loss_has_its_truncations_in_sentences() -> None:
    old = Anomaly("lost-write", ("Lost.", "n1 truncated its log at 2.500 s."), details={"proven_by": "wgl"})
    assert read(old).details["truncations"] == [{"node": None, "at_s": 2.5}]
    assert read(replace(old, details={"proven_by": "wgl", "truncations": []})).details["truncations"] == []
    assert "truncations" not in read(replace(old, name="stale-read")).details


def test_an_old_event_gets_the_time_in_its_text_but_a_quoted_log_line_does_not() -> None:
    events = ({"ev": "was polled at 9.161 s"}, {"ev": "logged: lease ended at 3.000 s", "at_s": None})
    assert [event["at_s"] for event in read(Anomaly("mine", ("?",), events=events)).events] == [9.161, None]


def test_an_old_event_does_not_repeat_its_time():
    events = ({"ev": "was polled at 9.161 s", "at_s": 9.1612}, {"ev": "logged: ended at 3.000 s", "at_s": None})
    texts = [event["ev"] for event in read(Anomaly("mine", ("?",), events=events)).events]
    assert texts == ["was polled", "logged: ended at 3.000 s"]
