"""What the logs of stopped nodes prove: terms that fall, and logs that do not match where they must."""

import pytest
from mentions import mentions_only

from capsize.checker.cluster.dumped_logs import Entry, check_dumped_logs
from capsize.history.verdict import Verdict


def judged(*logs: str) -> Verdict:
    """Judge logs written as "term+digest" words, e.g. "1a 1b 2c"; an entry's index is its place, from 1."""
    held: dict[str, list[Entry]] = {}
    for number, log in enumerate(logs, start=1):
        words = enumerate(log.split(), start=1)
        held[f"n{number}"] = [{"index": index, "term": int(word[0]), "digest": word[1:]} for index, word in words]
    return check_dumped_logs(held)


@pytest.mark.parametrize(
    "logs",
    [
        ("1a 1b 2c", "1a 1b 2c"),
        ("1a 1b 2c", "1a 1b"),  # one is behind
        ("1a 1b 1c", "1a 1b 2d"),  # the ends differ: not committed
        ("1a 1b 1c 1x", "1a 2d 3e"),
    ],
)
def test_logs_that_raft_may_leave_are_right(logs: tuple[str, ...]) -> None:
    verdict = judged(*logs)
    assert verdict.valid is True
    assert not verdict.anomalies


def test_a_term_that_falls_is_told_with_both_entries() -> None:
    verdict = judged("1a 3b 3c 1d")
    (anomaly,) = verdict.anomalies
    assert verdict.valid is False
    assert anomaly.name == "term-fell-in-log"
    assert mentions_only(anomaly.because[0], "n1", "entry 3", "term 3", "entry 4", "term 1")


@pytest.mark.parametrize("logs", [("1a 1b 2c", "1a 1x 2c"), ("1a 1b 3c", "1a 2b 3c"), ("1a 1b", "1a 1c")])
def test_logs_that_differ_below_an_entry_they_share_do_not_match(logs: tuple[str, ...]) -> None:
    assert [anomaly.name for anomaly in judged(*logs).anomalies] == ["logs-do-not-match"]


def test_a_digest_of_true_is_not_the_digest_1() -> None:
    logs = {"n1": [{"index": 1, "term": 2, "digest": True}], "n2": [{"index": 1, "term": 2, "digest": 1}]}
    assert check_dumped_logs(logs).valid is False


def test_without_logs_there_is_nothing_to_say() -> None:
    assert dict(judged("", "").axes) == {}


def test_logs_without_a_common_entry_match() -> None:
    assert judged("1a", "2b").valid is True


@pytest.mark.parametrize("nodes", [("n1", "n2"), ("n2", "n1")])
def test_an_entry_without_a_digest_matches_any_payload(nodes: tuple[str, str]) -> None:
    entry = {"index": 1, "term": 2}
    assert check_dumped_logs({nodes[0]: [entry], nodes[1]: [entry | {"digest": "a"}]}).valid is True


def test_further_decreases_are_counted() -> None:
    assert len(judged("2a 1b").anomalies[0].because) == 2
    assert mentions_only(judged("3a 2b 1c").anomalies[0].because[-1], "2")
