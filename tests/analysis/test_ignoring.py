"""`--ignore` lets a run pass with a known bug, and still fails it for anything else."""

import pytest

from capsize.analysis.ignoring import Ignored, names_of
from capsize.history.verdict import Anomaly, Axis, BugReference, Finding, Validity, Verdict, merge
from capsize.nemesis.schedule import Schedule
from capsize.run.trial import Trial, TrialResult

KNOWN = Anomaly("stale-read", ("it is old",), known_bug=BugReference("old-reads", "it reads old values", "a-link"))
NEW = Anomaly("stale-read", ("it is old, too",))
CRASH = Anomaly("crashed", ("it ended",), details={"signature": "panic: log is empty #"})
RULE = Anomaly("unsafe-read", ("it did not ask",), details={"invariant": "I19"})


def verdict(*anomalies: Anomaly, **others: Validity) -> Verdict:
    """Return the verdict on a run in which one checker found the anomalies; `others` are the other checkers' axes."""
    axes = {Axis(name): Finding(valid) for name, valid in {"coverage": True, **others}.items()}
    return merge("run", [Verdict("others", axes), Verdict("found", {Axis.SAFETY: Finding(not anomalies)}, anomalies)])


@pytest.mark.parametrize(
    ("anomalies", "ignore", "code"),
    [
        ((KNOWN,), (), 1),
        ((KNOWN,), ("old-reads",), 0),
        ((KNOWN,), ("Old-Reads",), 0),
        ((KNOWN, NEW), ("old-reads",), 1),
        ((KNOWN, NEW), ("stale-read",), 0),
        ((KNOWN, CRASH), ("old-reads",), 1),
        ((KNOWN, CRASH), ("old-reads", "crashed-panic-log-empty"), 0),
        ((CRASH,), ("crashed",), 0),
        ((RULE,), ("I19",), 0),
        ((), ("old-reads",), 0),
    ],
)
def test_a_run_passes_only_if_every_anomaly_is_ignored(
    anomalies: tuple[Anomaly, ...], ignore: tuple[str, ...], code: int
) -> None:
    assert Ignored.of(verdict(*anomalies), ignore).exit_code == code


@pytest.mark.parametrize(
    ("others", "code"),
    [({"safety": "unknown"}, 2), ({"coverage": "unknown"}, 2), ({"safety": False}, 1), ({"liveness": False}, 1)],
)
def test_an_ignored_anomaly_does_not_hide_what_other_checkers_say(others: dict[str, Validity], code: int) -> None:
    ignored = Ignored.of(verdict(KNOWN, **others), ["old-reads"])
    assert ignored.exit_code == code


def test_broken_liveness_has_the_name_that_hunts_give_it() -> None:
    assert Ignored.of(verdict(KNOWN, liveness=False), ["old-reads", "did-not-recover"]).exit_code == 0


def test_a_hunt_knows_the_same_names() -> None:
    result = TrialResult(Trial(1, {}, Schedule((), 1)), False, ("stale-read",), aliases=names_of(KNOWN))
    assert (result.first_of(["other", "old-reads"]), result.first_of(["other"])) == ("old-reads", None)


@pytest.mark.parametrize(("checker", "code"), [("health", 0), ("objects", 2)])
def test_an_ignored_bug_excuses_only_the_doubts_that_follow_from_it(checker: str, code: int) -> None:
    doubt = Verdict(checker, {Axis.COVERAGE: Finding("unknown", ("it proved too little",))})
    found = Verdict("found", {Axis.SAFETY: Finding(False)}, (KNOWN,))
    assert Ignored.of(merge("run", [doubt, found]), ["old-reads"], excused={"health"}).exit_code == code
