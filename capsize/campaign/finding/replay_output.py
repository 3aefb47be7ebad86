"""The answer of a replay, for the terminal and pytest, for JUnit, and for --json."""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Any

from capsize.campaign.finding.replay import RUNS, Replay
from capsize.history import store
from capsize.history.verdict import Axis, Finding, Verdict, validity_name
from capsize.report.ci_result import Result
from capsize.report.stored_run import StoredRun
from capsize.text.formatting import terminal_line


def _failed_run(replay: Replay, root: Path) -> Path | None:
    return None if replay.last is None or replay.anomaly is None else root / RUNS / replay.last.run


def replay_as_text(replay: Replay, root: Path, path: Path | None = None) -> str:
    """Return the verdict with its reasons. `root` is the store; `path` names the finding, if there are several."""
    first, *rest = replay.sentences
    lines = [f"{validity_name(replay.valid).upper():<8} {first}", *(f"  {sentence}" for sentence in rest)]
    if path is not None:
        lines.append(f"  finding {path}")
    if (run := _failed_run(replay, root)) is not None:
        lines.append(f"  report  {run / store.REPORT}")
        if replay.last is not None and not replay.last.came_back:
            lines.append(f"  next    capsize shrink {shlex.quote(str(run))}")
    return "\n".join(map(terminal_line, lines))


def replay_as_result(replay: Replay, root: Path, path: Path) -> Result:
    """Return the replay as a test case; a failure has the proof of its run."""
    run, sentences = _failed_run(replay, root), replay.sentences
    verdict = Verdict(
        "replay", {Axis.COVERAGE: Finding(replay.valid, () if replay.valid is True else tuple(sentences))}
    )
    return Result(
        "findings",
        str(path),
        verdict if run is None else StoredRun.read(run).verdict,
        seconds=replay.seconds,
        repeat=shlex.join(["capsize", "replay", str(path)]),
        folder="" if run is None else str(run),
        report="" if run is None else str(run / store.REPORT),
        facts=[("answer", sentences[0])],
    )


def replay_as_data(replay: Replay, root: Path, path: Path) -> dict[str, Any]:
    """Return the replay for --json."""
    run = _failed_run(replay, root)
    return {
        "finding": str(path),
        "valid": replay.valid,
        "anomaly": replay.anomaly,
        "came_back": replay.last is not None and replay.last.came_back,
        "changed": replay.has_changed,
        "clean_runs": replay.clean,
        "needed_runs": replay.needed,
        "uncounted_runs": replay.doubtful,
        "because": replay.sentences,
        "seconds": round(replay.seconds, 1),
        "folder": None if run is None else str(run),
    }
