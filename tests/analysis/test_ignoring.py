"""`--ignore` lets a run pass with a known bug, and still fails it for anything else."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest
from mentions import mentions_only

from capsize.analysis.ignoring import Ignored, names_of
from capsize.campaign.matrix import RunOutcome
from capsize.campaign.trial import Trial, TrialResult
from capsize.cli import invoke
from capsize.config import RunConfig
from capsize.history.verdict import Anomaly, Axis, BugReference, Finding, Validity, Verdict, merge
from capsize.nemesis.schedule import Schedule
from capsize.run.runner import Finished, OnFinished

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
    assert (ignored.exit_code, ignored.passes) == (code, False)


def test_broken_liveness_has_the_name_that_hunts_give_it() -> None:
    assert Ignored.of(verdict(KNOWN, liveness=False), ["old-reads", "did-not-recover"]).exit_code == 0


def test_a_hunt_knows_the_same_names() -> None:
    result = TrialResult(Trial(1, {}, Schedule((), 1)), False, ("stale-read",), aliases=names_of(KNOWN))
    assert (result.first_of(["other", "old-reads"]), result.first_of(["other"])) == ("old-reads", None)


def finished(folder: Path, *anomalies: Anomaly) -> Finished:
    return Finished(RunConfig(seed=7), folder, verdict(*anomalies), None)


def test_a_run_that_passes_says_so_everywhere(
    capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    def run(config: RunConfig, store: Path, *, on_finished: OnFinished, **more: Any) -> Finished:
        assert config.ignores_anomalies
        on_finished(finished(tmp_path, KNOWN, CRASH))
        return finished(tmp_path, KNOWN, CRASH)

    monkeypatch.setattr("capsize.run.runner.run", run)
    junit, summary = tmp_path / "junit.xml", tmp_path / "summary.md"
    assert invoke(["run", "--ignore", "old-reads, crashed", "--junit", str(junit), "--summary", str(summary)]) == 0
    lines = capfd.readouterr().out.splitlines()
    assert lines[0].startswith("INVALID")
    assert any(mentions_only(line, "ignored", "old-reads", "crashed", "nothing else", "exit code 0") for line in lines)
    assert lines[-1].endswith("--system raft --ignore old-reads --ignore crashed")
    (suite,) = ElementTree.parse(junit).getroot()
    assert (suite.get("failures"), suite.get("skipped")) == ("0", "1")
    assert "1 ignored" in summary.read_text()
    assert invoke(["run", "--ignore", "old-reads", "--json"]) == 1
    answer = json.loads(capfd.readouterr().out)
    assert (answer["valid"], answer["ignored"], answer["exit_code"]) == (False, ["old-reads"], 1)


@pytest.mark.slow
@pytest.mark.parametrize(("last", "word", "code"), [((), "IGNORED", 0), ((KNOWN, NEW), "INVALID", 1)])
def test_a_campaign_passes_a_known_bug_and_still_sees_a_new_one(
    capfd: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
    last: tuple[Anomaly, ...],
    word: str,
    code: int,
) -> None:
    def execute(configs: list[RunConfig], store: Path, **more: Any) -> Iterator[RunOutcome]:
        assert all(config.ignores_anomalies for config in configs)
        for config, anomalies in zip(configs, [(KNOWN,), last], strict=True):
            yield RunOutcome(config, replace(finished(tmp_path, *anomalies), config=config))

    monkeypatch.setattr("capsize.cli.commands.campaign.execute", execute)
    assert invoke(["campaign", "--runs", "2", "--backend", "local", "--ignore", "old-reads"]) == code
    out = capfd.readouterr().out
    assert out.startswith(word)
    assert "the known bug old-reads: it reads old values" in out
    assert "a-link" in out
    assert ("ignored old-reads, but not stale-read: exit code 1" in out) is bool(code)
