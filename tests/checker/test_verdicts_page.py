"""The smallest run for each rule of verdicts.md; and random ones, judged by an oracle written from the page."""

import random

import pytest

from capsize.history.verdict import Axis, Validity

from .small_runs import NODES, judged

RUNS = [
    ("n1 write 5 ok, n2 read 5, kill n1 landed", "5, 5", "valid", ""),
    ("n1 write 5 info, n2 read -", "-, -", "unknown", "coverage"),
    ("n1 write 5 info, n2 read 5", "5, 5", "unknown", "coverage"),
    ("n1 write 5 ok, kill n1 missed", "5, 5", "unknown", "coverage"),
    ("n1 write 5 ok, kill n1 landed, kill n1 missed", "5, 5", "valid", ""),
    ("n1 write 5 ok, kill n1 landed, kill n1 missed, kill n2 missed", "5, 5", "unknown", "coverage"),
    ("n1 write 5 ok, kill n1 landed, cut n2 skipped", "5, 5", "unknown", "coverage"),
    ("n1 write 5 ok", "5, fail", "unknown", "coverage"),
    ("n1 write 5 ok", "5, refused", "valid", ""),
    ("n1 write 5 ok", "refused, refused", "invalid", "liveness"),
    ("n1 write 5 ok", "not-recovered, fail, fail", "invalid", "liveness"),
    ("n1 write 5 ok, remove n1 stranded", "not-recovered, fail, fail", "invalid", "liveness"),
    ("n1 write 5 ok, remove n1 rejected", "fail, 5", "invalid", "safety"),
    ("n1 write 5 ok", "fail, fail, killed", "unknown", "harness"),
    ("n1 write 5 ok", "fail, stood-still, fail", "unknown", "harness"),
    ("n1 write 5 ok", "5, stood-still, 5", "valid", ""),
    ("n1 write 5 ok", "not-recovered, fail, fail, starved", "unknown", "harness"),
    ("n1 write 5 ok", "not-recovered, fail, fail, n1 lost", "unknown", "harness"),
    ("n1 write 5 ok", "broke, broke", "unknown", "harness"),
    ("n1 write 5 ok, kill n1 failed", "5, 5", "unknown", "harness"),
    ("n1 write 5 ok, n2 read 5, interrupted", "", "unknown", "coverage"),
    ("n1 write 5 ok, cut n1 landed, n2 ended 1", "5, 5", "invalid", "safety"),
    ("n1 write 5 ok, n2 ended -9", "5, 5", "unknown", "harness"),
]
"""What happened under load, what the nodes n1 and n2 showed in the end, the verdict, and its axis."""
READS = ("5", "-", "fail", "refused", "broke")
"""What a node shows at the end."""
WORDS: dict[str, Validity] = {"valid": True, "invalid": False, "unknown": "unknown"}


def words_of(load: str, end: str) -> list[str]:
    """Return a row of `RUNS` as the words of a small run."""
    words = ["load", *load.split(", ")]
    if not end:
        return words
    events = end.split(", ")
    nodes = iter(NODES)
    last = [f"{next(nodes)} read {event}" if event in READS else event for event in events]
    early = [word for word in last if word == "not-recovered"]
    late = [word for word in last if word not in ("not-recovered", "killed")]
    return [*words, "recover", *early, "final", *late, *["done"] * ("killed" not in events)]


@pytest.mark.parametrize(("load", "end", "verdict", "axis"), RUNS)
def test_each_rule_decides_its_smallest_run(load: str, end: str, verdict: str, axis: str) -> None:
    found = judged(words_of(load, end))
    assert found.valid == WORDS[verdict], found.axes
    if axis:
        assert found.axes[Axis(axis)].valid is not True
        assert found.axes[Axis(axis)].because


OUTCOMES = ("landed",) * 6 + ("missed", "skipped", "failed")


def a_run(rng: random.Random) -> list[str]:
    """Draw a run that came more or less to its end."""
    words = ["load", "n1 read -"]
    for _ in range(rng.randrange(6)):
        node = rng.choice(NODES)
        words.append(
            rng.choice(
                [
                    f"{node} write 5 {rng.choice(('ok', 'ok', 'info', 'fail'))}",
                    f"{node} read {rng.choice(('5', '-', 'fail'))}",
                    f"{rng.choice(('kill', 'cut'))} {node} {rng.choice(OUTCOMES)}",
                ]
            )
        )
    if rng.random() < 0.1:
        return [*words, "interrupted"]
    words += ["recover", *["not-recovered"] * (rng.random() < 0.2), "final"]
    silent = rng.random() < 0.3
    for node in NODES:
        words += ["stood-still"] * (rng.random() < 0.1)
        if rng.random() < 0.95:
            words.append(
                f"{node} read {rng.choice(('fail', 'refused') if silent else ('5', '5', '-', 'refused', 'fail'))}"
            )
    words += ["starved"] * (rng.random() < 0.1) + ["n1 lost"] * (rng.random() < 0.1)
    return words + ["done"] * (rng.random() < 0.9)


def expected(words: list[str]) -> dict[Axis, Validity]:
    """Judge a run by the sentences of the page."""
    begin = words.index("final") if "final" in words else len(words)
    last = {node: next((w.split()[2] for w in words[begin:] if w.startswith(f"{node} read")), "") for node in NODES}
    somebody = "5" in last.values() or "-" in last.values()
    whole = somebody and all(seen in ("5", "-", "refused") for seen in last.values())
    harness: Validity = True
    if any(word.endswith((" failed", " lost")) for word in words):
        harness = False
    elif "done" not in words or (("stood-still" in words or "starved" in words) and not whole):
        harness = "unknown"
    liveness: Validity = "unknown"
    if somebody:
        liveness = True
    elif any(last.values()) and harness is True:
        liveness = False
    told = any(word.endswith("write 5 ok") for word in words)
    seen = any(word.endswith("read 5") for word in words)
    struck = {word.split()[0] for word in words if word.startswith(("kill", "cut"))}
    met = True
    for kind in struck:
        outcomes = [word.split()[2] for word in words if word.startswith(kind)]
        met = met and "landed" in outcomes and outcomes.count("landed") >= outcomes.count("missed")
    first = next((at for at, word in enumerate(words) if word.endswith("landed")), begin)
    since = [word for word in words[first:begin] if word.startswith(NODES)]
    is_at_the_end = "recover" in words and words.index("recover") - first < 3
    served = is_at_the_end or not since or not all(word.endswith(("fail", "info")) for word in since)
    coverage = served and told and seen and met and whole and "interrupted" not in words
    return {Axis.HARNESS: harness, Axis.LIVENESS: liveness, Axis.COVERAGE: True if coverage else "unknown"}


def test_random_runs_are_judged_as_the_page_says() -> None:
    seen: set[tuple[Validity, ...]] = set()
    for seed in range(600):
        words = a_run(random.Random(seed))
        found = judged(words)
        assert {axis: found.axes[axis].valid for axis in expected(words)} == expected(words), words
        seen.add((found.valid, *(found.axes[axis].valid for axis in expected(words))))
    assert len(seen) >= 8
