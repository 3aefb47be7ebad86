"""The answer of a replay, for the terminal and pytest, for JUnit, and for --json."""

import shlex
from pathlib import Path
from typing import Any

from capsize.finding.confirmation import Replay
from capsize.finding.outcome import are_related
from capsize.finding.rate import LUCK
from capsize.finding.replay import RUNS
from capsize.finding.text import cost_sentence
from capsize.history import store
from capsize.history.verdict import Axis, Finding, Verdict, validity_name
from capsize.report.ci_result import Result
from capsize.report.stored_run import StoredRun
from capsize.test.origin.fingerprint import covers_no_file
from capsize.text.formatting import count, terminal_line


def sentences_of(replay: Replay) -> list[str]:
    """Return the answer, and then what it rests on or lacks."""
    finding = replay.finding
    if replay.came_back and not _is_known(replay):
        return [f"the scenario {finding.shown_in} still fails: run {replay.runs} showed {replay.anomaly}"]
    if replay.came_back:
        under_name = "" if replay.anomaly == finding.anomaly else f", as {replay.anomaly}"
        cost = cost_sentence(finding)
        return [f"{finding.anomaly} reproduced in run {replay.runs}{under_name}", *filter(None, [cost])]
    if replay.anomaly is not None:
        return [f"run {replay.runs} showed {replay.anomaly}, a different failure than {finding.anomaly}"]
    answer = f"{finding.anomaly} reproduced in 0 of {count(replay.clean, 'run')}"
    if not replay.clean:
        answer = f"no run shows whether {finding.anomaly} is fixed"
    elif finding.tally.tries:
        answer += f" (before: {finding.tally})"
    sentences = [answer, _strength(replay)]
    if replay.points.removed:
        sentences.append(str(replay.points))
    if replay.clean_before:
        sentences.append(f"this includes {count(replay.clean_before, 'run')} of earlier replays of the same program")
    if replay.uncounted is not None and not replay.is_suspect:
        sentences.append(f"{count(replay.doubtful, 'run')} did not count; the last one: {replay.uncounted.doubt}")
    return sentences


def _is_known(replay: Replay) -> bool:
    """Return whether the failure has the finding's name, or one under which its bug is known to show."""
    finding, name = replay.finding, replay.anomaly or ""
    return finding.shown_in is None or any(are_related(name, known) for known in (finding.anomaly, *finding.symptoms))


def _strength(replay: Replay) -> str:
    finding = replay.finding
    if replay.passes and finding.rate_is_outdated:
        return "this confirms no fix: capsize cannot repeat the load under which the rate was measured"
    if replay.passes and not finding.tally.tries:
        return "this confirms no fix: the finding has no rate; run `capsize shrink` on the program with the bug"
    if replay.valid is True:
        return f"the chance that this is luck is below {100 * LUCK:.0f} %"
    if replay.uncounted is not None and replay.is_suspect:
        return f"one run may show the bug: {replay.uncounted.doubt}"
    if replay.needed is None:
        return "the finding has no rate, so clean runs prove nothing; run `capsize shrink` on the program with the bug"
    if replay.is_unreachable:
        return "no run can confirm a fix until it reaches the finding's scenario, so the replay has stopped"
    if replay.runs and not replay.may_be_fixed:
        reason = "program and settings seem unchanged"
        if replay.has_changed:
            reason = "the same program showed the bug in an earlier replay"
        elif finding.fingerprint is None:
            reason = "the finding does not record its program"
        elif covers_no_file(finding.fingerprint):
            reason = "the finding covers no file of its program, because the command names none"
        return f"{reason}; if capsize missed your fix, pass --changed (in Python, changed=True)"
    missing = replay.points.lack or str(cost_sentence(finding))
    if replay.ended_by is None:
        return missing
    return f"ended by {replay.ended_by}; {missing}. Run the command again, or raise --for"


def failed_run(replay: Replay, root: Path) -> Path | None:
    """Return the folder of the run that failed, in the store at `root`."""
    return None if replay.last is None or replay.anomaly is None else root / RUNS / replay.last.run


def replay_as_text(replay: Replay, root: Path, path: Path | None = None) -> str:
    """Return the verdict with its reasons. `root` is the store; `path` names the finding, if there are several."""
    first, *rest = sentences_of(replay)
    verdict = "NOT SEEN" if replay.passes and replay.valid is not True else validity_name(replay.valid).upper()
    lines = [f"{verdict:<8} {first}", *(f"  {sentence}" for sentence in rest)]
    if path is not None:
        lines.append(f"  finding {path}")
    if (run := failed_run(replay, root)) is not None:
        lines.append(f"  report  {run / store.REPORT}")
        if not replay.came_back or not _is_known(replay):
            lines.append(f"  next    capsize shrink {shlex.quote(str(run))}")
    elif not replay.passes and replay.uncounted is not None and replay.uncounted.run:
        lines.append(f"  report  {root / RUNS / replay.uncounted.run / store.REPORT}")
    return "\n".join(map(terminal_line, lines))


def replay_as_result(replay: Replay, root: Path, path: Path) -> Result:
    """Return the replay as a test case; a failure has the proof of its run."""
    run, sentences = failed_run(replay, root), sentences_of(replay)
    coverage = Finding(True) if replay.passes else Finding(replay.valid, tuple(sentences))
    verdict = Verdict("replay", {Axis.COVERAGE: coverage})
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
    run = failed_run(replay, root)
    return {
        "finding": str(path),
        "valid": replay.valid,
        "anomaly": replay.anomaly,
        "came_back": replay.came_back,
        "changed": replay.has_changed,
        "runs": replay.runs,
        "clean_runs": replay.clean,
        "needed_runs": replay.needed,
        "uncounted_runs": replay.doubtful,
        "because": sentences_of(replay),
        "seconds": round(replay.seconds, 1),
        "folder": None if run is None else str(run),
    }
