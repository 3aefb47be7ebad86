"""The verdict of `capsize check` on one path, or what is wrong with the file."""

from __future__ import annotations

import shlex
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from capsize.checker.models import MODELS
from capsize.checker.models.model import plain
from capsize.errors import CapsizeError, StoreError, UsageError, in_words, line_of
from capsize.history.columns import History
from capsize.history.folders import is_run
from capsize.history.formats import read_history, recognise
from capsize.history.garbage import uncollected
from capsize.history.store import HISTORY, RUN, read_json
from capsize.history.verdict import Verdict, word_of
from capsize.report.plain import count
from capsize.report.text import ANOMALIES_SHOWN, first_line, not_tested, problems

if TYPE_CHECKING:
    from capsize.checker.budget import Budget
    from capsize.history.formats.chosen import Chosen
    from capsize.run.criterion import Criterion

COARSE = "many events have equal times and count as concurrent, which can hide anomalies"
ONLY_ORDER = "; if the lines are in order, leave the times out"
"""Advice for formats that do not need times."""

Progress = Callable[[int, int], None]


@dataclass(frozen=True, slots=True)
class Judgement:
    """The verdict on one path, or an error.

    If a whole run was judged, `run` is its folder. Else `history`, and `options`, the command-line words that select
    the checker, are kept for the report. `seconds` are the times to read and to judge. `report` is the written report.
    """

    path: Path
    verdict: Verdict | None = None
    error: str = ""
    exit_code: int = 255
    model: str = ""
    operations: int = 0
    keys: int = 0
    seconds: tuple[float, float] = (0.0, 0.0)
    run: Path | None = None
    history: History | None = None
    options: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    report: Path | None = None

    @property
    def word(self) -> str:
        """VALID, INVALID, UNKNOWN or ERROR."""
        return "ERROR" if self.verdict is None else word_of(self.verdict.valid).upper()

    def lines(self) -> list[str]:
        """Return the text for stdout: the headline, then the reasons."""
        if self.verdict is None:
            return [first_line(self.word, str(self.path))]
        figures = self.verdict.figures
        facts = [
            str(self.path), self.model, f"{count(self.operations, 'operation')} on {count(self.keys, 'key')}",
            "+".join(figures.get("engines", {})), f"read {self.seconds[0]:.2f} s, judged {self.seconds[1]:.2f} s",
        ]  # fmt: skip
        lines = [first_line(self.word, *facts)]
        lines += [f"  {line}" for line in problems(self.verdict, in_full=ANOMALIES_SHOWN, rest=" (--json has all)")]
        if back := figures.get("clock_ran_back"):
            events = count(back, "event")
            lines.append(f"  note    the clock ran backwards at {events}; docs/history-format.md explains their order")
        notes = [figures.get("also_possible", ""), *self.notes, not_tested(self.verdict)]
        lines += [f"  note    {note}" for note in notes if note]
        if self.report is not None:
            lines.append(f"  report  {self.report}")
        return lines

    def to_json(self) -> dict[str, Any]:
        """Return the judgement for --json."""
        data: dict[str, Any] = {"file": str(self.path), "exit_code": self.exit_code}
        if self.error:
            return data | {"error": self.error}
        assert self.verdict is not None
        figures: dict[str, Any] = {"model": self.model, "operations": self.operations, "keys": self.keys}
        if self.notes:
            figures["notes"] = list(self.notes)
        if self.report is not None:
            figures["report"] = str(self.report)
        return data | figures | {"verdict": self.verdict.to_json()}


OnVerdict = Callable[[Judgement], None]
"""Called with the verdict before its explanation is known."""


def judge_path(
    path: Path,
    *,
    model: str = "",
    level: str = "",
    checker: str = "",
    format: str = "",
    chosen: Chosen | None = None,
    budget: Budget | None = None,
    on_verdict: OnVerdict | None = None,
    progress: Progress | None = None,
) -> Judgement:
    """Judge one file or run. Errors are returned in the judgement, not raised.

    The history of a run is judged as the whole run, unless `model`, `level` or `checker` ask for something else.
    """
    first: list[Judgement] = []  # it has the times when the verdict was first known

    def take(judgement: Judgement) -> None:
        first.append(judgement)
        if on_verdict is not None:
            on_verdict(judgement)

    try:
        if not path.exists():
            raise UsageError(f"{path}: there is no such file or folder")
        run = path if path.is_dir() else run_of(path)
        as_usual = chosen is None and not model and not level
        if run is not None and (path.is_dir() or (as_usual and checker in ("", _workload_of(run)))):
            verdict = _judge_run(path, run, checker, budget, take)
            return replace(first[0], verdict=verdict)
        verdict, notes = _judge_file(path, model, level, checker, format, chosen, budget, take, progress)
        if run is not None:
            whole = shlex.join(["capsize", "check", str(run)])
            notes.append(f"only the history was judged; {whole} judges the whole run")
        return replace(first[0], verdict=verdict, notes=tuple(notes))
    except CapsizeError as error:
        line = " ".join(str(error).split())
        return Judgement(path, error=line, exit_code=error.exit_code)
    except MemoryError:
        return Judgement(path, error=f"{path}: not enough memory to judge this history; try a shorter one")
    except Exception as error:  # a bug of capsize must not stop the other files
        import traceback

        traceback.print_exc()
        return Judgement(path, error=f"{path}: the checker broke: {in_words(error)}{line_of(error)}")


def run_of(path: Path) -> Path | None:
    """Return the folder of the run if `path` is the history of one, else None."""
    if path.name != HISTORY or not is_run(path.parent):
        return None
    try:
        read_json(path.with_name(RUN))
    except StoreError:  # run.json is unreadable: judge the history alone
        return None
    return path.parent


def _workload_of(run: Path) -> str:
    return str(read_json(run / RUN).get("config", {}).get("workload", ""))


def _judge_run(path: Path, run: Path, checker: str, budget: Budget | None, on_verdict: OnVerdict) -> Verdict:
    """Judge a run by everything in its folder `run`; `path` is what the user named."""
    from capsize.run.judge import judge

    began = time.perf_counter()
    workload = _workload_of(run)

    def take(verdict: Verdict) -> None:
        figures = verdict.figures["health"]
        operations, keys = int(figures["operations"]), int(figures["keys"])
        seconds = (0.0, time.perf_counter() - began)
        on_verdict(Judgement(path, verdict, "", verdict.exit_code, workload, operations, keys, seconds, run))

    return judge(run, checker=checker, budget=budget, on_verdict=take)


@uncollected()
def _judge_file(
    path: Path, model: str, level: str, checker: str, format: str, chosen: Chosen | None,
    budget: Budget | None, on_verdict: OnVerdict, progress: Progress | None,
) -> tuple[Verdict, list[str]]:  # fmt: skip
    """Return verdict and notes, by the model, level or checker that the user named, else by what fits the history."""
    from capsize.run.beginning import first_value
    from capsize.run.criterion import by_checker, by_level, by_model, fitting
    from capsize.run.empty_reads import hint_for_nil_reads
    from capsize.run.judge import judge_history

    began = time.perf_counter()
    format = format or recognise(path, chosen)
    history = read_history(path, format, chosen=chosen)
    read_s = time.perf_counter() - began
    if progress is not None:
        progress(0, len(history.keys()))
    criteria: list[Criterion]
    if checker:
        criteria = [by_checker(checker)]
    elif level:
        criteria = [by_level(level)]
    elif model:
        criteria = [by_model(model, progress)]
    else:
        criteria = fitting(history, own_format=format == "capsize", progress=progress)
    criterion = criteria[0]

    def take(verdict: Verdict) -> None:
        if verdict.valid is not True:
            _refuse_other_shapes(history, criterion)
        keys = int(verdict.figures.get("keys") or len(history.keys()))
        seconds = (read_s, time.perf_counter() - began - read_s)
        on_verdict(Judgement(
            path, verdict, "", verdict.exit_code, criterion.name, len(history), keys, seconds, None, history,
            criterion.options,
        ))  # fmt: skip

    try:
        verdict = judge_history(history, criteria, budget=budget, on_verdict=take)
    except UsageError:
        if len(criteria) > 1:  # perhaps the user need not choose, because the file has another fault
            _refuse_other_shapes(history, criterion)
        raise
    notes = list(history.reading)
    if verdict.valid is not True:
        from capsize.cli.origins import origins
        from capsize.history.formats.unread import unread_fields

        texts = (text for anomaly in verdict.anomalies[:ANOMALIES_SHOWN] for text in anomaly.because)
        notes += filter(None, [origins(history, texts), unread_fields(history, path, format, chosen)])
    if verdict.valid is not False:
        advice = "; log finer times" if format == "operations" else ONLY_ORDER
        notes += [COARSE + advice] if _has_coarse_times(history) else []
    elif criterion.model is not None and (first := first_value(history, criterion.model)):
        option = shlex.quote(f"{criterion.model.name}={first}")
        usual = "empty" if criterion.model.init() is None else plain(criterion.model.init())
        notes.append(f"if keys start as {first}, not {usual}, use --model {option}")
    if hint := hint_for_nil_reads(verdict, criterion.model, format):
        notes.append(hint)
    return verdict, notes


def _refuse_other_shapes(history: History, criterion: Criterion) -> None:
    """Raise HistoryError if no answer can be right because of its shape; a user's own model may know any shape."""
    if criterion.model is None and criterion.options[:1] == ("--checker",):
        return
    if criterion.model is None or (type(criterion.model) in MODELS.values() and "append" not in history.asked):
        from capsize.history.formats.shapes import refuse_other_shapes

        refuse_other_shapes(history)


def _has_coarse_times(history: History) -> bool:
    """Return whether a fifth of the first events have the same time as others, so that anomalies may be hidden."""
    if not (history.timed and history.tied) or history.backwards:
        return False
    first = history[:1000].columns
    times = [int(time) for column in (first.call_ns, first.return_ns) for time in column if time >= 0]
    return len(set(times)) < len(times) * 0.8
