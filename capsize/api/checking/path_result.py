"""The verdict of `capsize check` on one path, or what is wrong with the file."""

import shlex
import sys
import time
from collections.abc import Callable
from contextlib import redirect_stdout
from dataclasses import asdict, dataclass, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from capsize.analysis.ambiguity.doubts import refuse_other_shapes, refuse_unordered
from capsize.api.checking.notes import notes_on
from capsize.class_loader import same_class
from capsize.errors import CapsizeError, HistoryError, StoreError, UsageError, in_words, line_of
from capsize.gc_pause import uncollected
from capsize.history.columns import History
from capsize.history.formats import read_history, recognise
from capsize.history.formats.append_answers import with_reads_for_appends
from capsize.history.formats.folders import is_run
from capsize.history.formats.joined import Joined, files_of
from capsize.history.health_figures import HealthFigures
from capsize.history.store import HISTORY, RUN, read_json
from capsize.history.verdict import Verdict, validity_name
from capsize.report.text import (
    ANOMALIES_SHOWN,
    first_line,
    problems,
    slow_probe_lines,
    unchecked,
    untested_lines,
    warnings,
)
from capsize.text.formatting import count

if TYPE_CHECKING:
    from capsize.analysis.consistency_model import ConsistencyModel
    from capsize.api.checking.reading import Kind
    from capsize.api.checking.refusal import Refusal
    from capsize.checker.budget import Budget
    from capsize.history.formats.mapping.options import Chosen
    from capsize.report.ci_result import Result
    from capsize.report.summary import Summary

MAX_NOTES_IN_SCREEN = 3
"""Further notes on how a log was read lengthen the output: they must not push its proof out."""
Progress = Callable[[int, int], None]
REQUIRED_PARTS = ("client", "op", "key", "scope", "value", "result", "start", "end", "duration")
"""A log that lacks the field that --field names for one of these would be misread. Other fields and words, such as
those of errors, occur only in some logs of a program, and one command must serve them all."""

MAX_ERROR_LENGTH = 1200


@dataclass(frozen=True, slots=True)
class PathResult:
    """The verdict on one path, or an error.

    If a whole run was checked, `run` is its folder. Else `history`, and `options`, the arguments that select
    the checker, are kept for the report. `report` is the written report.
    """

    path: Path
    verdict: Verdict | None = None
    error: str = ""
    exit_code: int = 255
    model: str = ""
    operations: int = 0
    keys: int = 0
    read_s: float = 0.0
    check_s: float = 0.0
    run: Path | None = None
    history: History | None = None
    options: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    report: Path | None = None
    kinds: tuple[Kind, ...] = ()
    """How the log was read, if that took options or a function."""
    summary: Summary | None = None
    refusal: Refusal | None = None
    traceback: str | None = None
    """The traceback, if the error is a bug of capsize or of the user's checker."""
    exception: CapsizeError | None = None
    """The error, for a caller that raises it."""

    @property
    def word(self) -> str:
        """VALID, INVALID, UNKNOWN or ERROR."""
        return "ERROR" if self.verdict is None else validity_name(self.verdict.valid).upper()

    def lines(self) -> list[str]:
        """Return the text for stdout: the headline, then the reasons."""
        if self.verdict is None:
            return [first_line(self.word, str(self.path))]
        figures = self.verdict.figures
        facts = [
            str(self.path),
            self.model,
            f"{count(self.operations, 'operation')} on {count(self.keys, 'key')}",
            "+".join(figures.get("engines", {})),
            f"read {self.read_s:.2f} s, checked {self.check_s:.2f} s",
        ]
        lines: list[str] = []
        if self.kinds:
            from capsize.api.checking.reading import reading_lines

            lines += reading_lines(self.kinds)
        if back := figures.get("clock_ran_back"):
            events = count(back, "event")
            lines.append(
                f"  note    the clock ran backwards at {events}; docs/reference/history-format.md explains their order"
            )
        notes = [figures.get("also_possible", ""), *self.notes]
        notes += warnings(self.verdict, {}) if self.verdict.valid is True else []
        notes += unchecked(self.verdict) if self.summary is None or "stored" in figures else []
        lines += [f"  note    {note}" for note in notes if note]
        lines += [*slow_probe_lines(self.verdict), *untested_lines(self.verdict)]
        if self.report is not None:
            lines.append(f"  report  {self.report}")
        if self.summary is None:
            reasons = problems(self.verdict, in_full=ANOMALIES_SHOWN, rest=" (--json has all)")
            return [first_line(self.word, *facts), *(f"  {line}" for line in reasons), *lines]
        from capsize.report.summary_text import HEIGHT, body_lines
        from capsize.text.wrapping import wrapped

        start = [first_line(self.word, *facts), *wrapped("  ", self.summary.headline, 3)]
        room = HEIGHT - len(start) - min(len(lines), MAX_NOTES_IN_SCREEN) - 1
        return [*start, *body_lines(self.summary, room), *lines]

    def summarized(self) -> PathResult:
        """Return the result with the summary of its failure, if it is invalid."""
        if self.verdict is None or self.verdict.valid is not False:
            return self
        from capsize.report.stored_run import StoredRun
        from capsize.report.summary import summarize

        run = StoredRun.with_verdict(self.verdict, StoredRun.read(self.run).facts if self.run else None)
        return replace(self, summary=summarize(run, self.history, self.run))

    def to_json(self) -> dict[str, Any]:
        """Return the result for --json."""
        data: dict[str, Any] = {"file": str(self.path), "exit_code": self.exit_code}
        if self.error:
            return data | {"error": self.error} | (self.refusal.to_json() if self.refusal else {})
        assert self.verdict is not None
        figures: dict[str, Any] = {"model": self.model, "operations": self.operations, "keys": self.keys}
        if self.notes:
            figures["notes"] = list(self.notes)
        if self.kinds:
            figures["read_as"] = list(map(asdict, self.kinds))
        if self.report is not None:
            figures["report"] = str(self.report)
        return data | figures | {"verdict": self.verdict.to_json()}

    def to_test_case(self) -> Result:
        """Return the result for JUnit XML and the summary of a CI job."""
        from capsize.report.ci_result import Result

        known = (("model", self.model), ("operations", f"{self.operations:,}"))
        is_joined = isinstance(self.path, Joined) and self.verdict is not None
        arguments = [*files_of(self.path), "--join"] if is_joined else [self.path]
        return Result(
            suite=f"check.{self.model or 'history'}",
            name=str(self.path),
            verdict=self.verdict,
            error=self.error,
            seconds=self.read_s + self.check_s,
            repeat=shlex.join(["capsize", "check", *map(str, arguments)]),
            facts=() if self.verdict is None else known,
        )


@dataclass(frozen=True, slots=True)
class Request:
    """The options of `capsize check` that say how to read and to check."""

    model: str = ""
    level: str = ""
    checker: str = ""
    format: str = ""
    chosen: Chosen | None = None
    budget: Budget | None = None
    time_limit_s: float | None = None
    alone: bool = True
    """A file that is checked alone must have the fields that `chosen` names."""
    finds_causes: bool = True

    @property
    def reads_appends(self) -> bool:
        """Whether the answers of appends may count as reads. A user's own model or checker gets them as they are."""
        is_built_in = not (self.checker or self.level) and self.model.partition("=")[0] in ("", "kv", "list")
        return is_built_in and not (self.chosen and self.chosen.ignores("previous"))

    def run_check(
        self,
        check: Callable[[Budget | None, Callable[[Verdict], None]], Verdict],
        take: Callable[[Verdict], None],
        confirm: Callable[[Verdict], None] | None = None,
    ) -> Verdict:
        """Return the verdict of `check` within the budget and the time limit; `take` gets it as early as possible.

        Before that, and within the same time, `confirm` may refuse the verdict with a CapsizeError.
        """

        def confirm_and_take(verdict: Verdict) -> None:
            if confirm is not None:
                confirm(verdict)
            take(verdict)

        if self.time_limit_s is None:
            return check(self.budget, confirm_and_take)
        from capsize.api.checking.time_limit import check_with_time_limit

        return check_with_time_limit(check, self.budget, self.time_limit_s, confirm, take)


OnVerdict = Callable[[PathResult], None]
"""Called with the verdict before its explanation is known."""


class _Unexplained(Exception):
    """Ends the check of an invalid history before its explanation."""


def analyze_path(
    path: Path,
    *,
    explains: bool = True,
    on_verdict: OnVerdict | None = None,
    progress: Progress | None = None,
    **options: Any,
) -> PathResult:
    """Check one file or run with the `options` of a `Request`. Errors are returned in the result, not raised.

    The history of a run is checked as the whole run, unless `model`, `level` or `checker` ask for something else.
    Without `explains`, the result of an invalid history has only its verdict; without `finds_causes`, it lacks
    only the possible causes.
    """
    request = Request(**options)
    model, checker = request.model, request.checker
    first: list[PathResult] = []  # it has the times when the verdict was first known

    def take(result: PathResult) -> None:
        first.append(result)
        if result.word == "INVALID" and not explains:
            raise _Unexplained
        if on_verdict is not None:
            on_verdict(result)

    try:
        if not path.exists():
            raise UsageError(f"{path}: there is no such file or folder")
        run = path if path.is_dir() else run_of(path)
        if path.is_dir() and ":" in model and not checker and same_class(model, _workload_of(path)):
            request = replace(request, model="", checker=model)
        as_usual = request.chosen is None and not request.model and not request.level
        if run is not None and (
            path.is_dir() or (as_usual and (not checker or same_class(checker, _workload_of(run))))
        ):
            verdict = _check_run(path, run, request, take)
            return replace(first[0], verdict=verdict)
        verdict, notes = _check_file(path, request, take, progress)
        if run is not None:
            whole = shlex.join(["capsize", "check", str(run)])
            notes.append(f"only the history was checked; {whole} checks the whole run")
        return replace(first[0], verdict=verdict, notes=tuple(notes))
    except _Unexplained:
        return first[0]
    except CapsizeError as error:
        refusal = _refusal(path, request, error)
        line = " ".join((str(error) if refusal is None else refusal.headline(error)).split())
        if len(line) > MAX_ERROR_LENGTH:  # it quotes a huge value; the advice is at its end
            line = f"{line[: MAX_ERROR_LENGTH // 2]} … {line[-MAX_ERROR_LENGTH // 2 :]}"
        return PathResult(path, error=line, exit_code=error.exit_code, refusal=refusal, exception=error)
    except MemoryError:
        message = f"{path}: not enough memory to check this history; try a shorter one"
        return PathResult(path, error=message, exception=CapsizeError(message))
    except RecursionError:
        message = f"{path}: a value is nested too deep; expected a number, a string or a short array"
        return PathResult(path, error=message, exception=HistoryError(message))
    except Exception as error:  # a bug of capsize must not stop the other files
        import traceback

        message = f"{path}: the checker broke: {in_words(error)}{line_of(error)}"
        broken = CapsizeError(message)
        broken.__cause__ = error
        return PathResult(path, error=message, traceback=traceback.format_exc(), exception=broken)


def _refusal(path: Path, request: Request, error: CapsizeError) -> Refusal | None:
    """Return what capsize saw in a log whose shape it has refused."""
    from capsize.analysis.consistency_model import Undecided
    from capsize.api.checking.refusal import refusal_of

    if isinstance(error, Undecided) or not path.is_file() or request.format not in ("", "operations", "json", "edn"):
        return None
    return refusal_of(path, error, request.chosen, by_name=bool(request.model or request.checker))


def misspelled_options(chosen: Chosen | None, where: str) -> UsageError | None:
    """Return the error for options that matched nothing and name one of the `REQUIRED_PARTS`, or an unknown meaning."""
    if chosen is None or not chosen.unmatched:
        return None
    from capsize.api.checking.refusal import OPERATIONS
    from capsize.history.formats.mapping.options import word_option

    groups = [[path.option for path in paths] for part, paths in chosen.fields.items() if part in REQUIRED_PARTS]
    groups += [[word_option(word, f)] for word, f in chosen.operations.items() if f not in (*OPERATIONS, "ignore")]
    options = ", ".join(option for group in groups if chosen.unmatched.keys() >= set(group) for option in group)
    if not options:
        return None
    return UsageError(f"{options}: matched nothing in {where}; check the spelling and the meaning, or leave it out")


def run_of(path: Path) -> Path | None:
    """Return the folder of the run if `path` is the history of one, else None."""
    if path.name != HISTORY or not is_run(path.parent):
        return None
    try:
        read_json(path.with_name(RUN))
    except StoreError:  # run.json is unreadable: check the history alone
        return None
    return path.parent


def _workload_of(run: Path) -> str:
    return str(read_json(run / RUN).get("config", {}).get("workload", ""))


def _check_run(path: Path, run: Path, request: Request, on_verdict: OnVerdict) -> Verdict:
    """Check a run by everything in its folder `run`; `path` is what the user named."""
    from capsize.analysis.analyze import check_stored_run

    began = time.perf_counter()
    workload = _workload_of(run)
    if same_class(request.checker, workload):  # perhaps an edited copy
        workload = request.checker

    def take(verdict: Verdict) -> None:
        health = HealthFigures.of(verdict.figures)
        operations, keys = health.operations or 0, health.keys or 0  # a time limit may end before they are known
        on_verdict(
            PathResult(
                path,
                verdict,
                exit_code=verdict.exit_code,
                model=workload,
                operations=operations,
                keys=keys,
                check_s=time.perf_counter() - began,
                run=run,
            )
        )

    check = partial(check_stored_run, run, checker=request.checker, finds_causes=request.finds_causes)
    return request.run_check(lambda budget, early: check(budget=budget, on_verdict=early), take)


@uncollected()
def _check_file(
    path: Path, request: Request, on_verdict: OnVerdict, progress: Progress | None
) -> tuple[Verdict, list[str]]:
    """Return verdict and notes, by the model, level or checker that the user named, else by what fits the history."""
    from capsize.analysis.analyze import analyze_history

    began, chosen = time.perf_counter(), request.chosen
    with redirect_stdout(sys.stderr):  # what the user's function prints is no part of the answer
        history = read_history(path, request.format or None, chosen=chosen)
    format = "operations" if chosen and chosen.function else request.format or recognise(path, chosen)
    if chosen is not None:
        chosen.match_values(history.table)
    if request.alone and (misspelled := misspelled_options(chosen, str(path))):
        raise misspelled
    if request.reads_appends:
        history = with_reads_for_appends(history)
    if isinstance(path, Joined):
        history.options = (*history.options, "--join")
    if request.level == "sequential":  # its witness names the processes of this history
        from capsize.checker.sequential import with_known_order

        history = with_known_order(history)
    read_s = time.perf_counter() - began
    if progress is not None:
        progress(0, len(history.keys()))
    candidates = _consistency_models(history, request, format, progress)
    consistency, kinds = candidates[0], _kinds(history) if chosen else ()
    refuse_unordered(history, consistency)

    def confirm(verdict: Verdict) -> None:
        if verdict.valid is not True:
            refuse_other_shapes(history, consistency)
        may_hide_answers = format != "edn" or any((history.unread, history.unchecked_answers, history.other_readings))
        if format in ("operations", "json", "edn") and (
            verdict.valid is False or (verdict.valid is True and may_hide_answers)
        ):
            _refuse_if_in_doubt(path, request, format, history, consistency, valid=verdict.valid is True)

    def take(verdict: Verdict) -> None:
        keys = int(verdict.figures.get("keys") or len(history.keys()))
        on_verdict(
            PathResult(
                path,
                verdict,
                exit_code=verdict.exit_code,
                model=consistency.name,
                operations=len(history),
                keys=keys,
                read_s=read_s,
                check_s=time.perf_counter() - began - read_s,
                history=history,
                options=(*history.options, *consistency.options),
                kinds=kinds,
            )
        )

    check = partial(analyze_history, history, candidates, finds_causes=request.finds_causes)
    try:
        verdict = request.run_check(lambda budget, early: check(budget=budget, on_verdict=early), take, confirm)
    except UsageError:
        if len(candidates) > 1:  # perhaps the user need not choose, because the file has another problem
            refuse_other_shapes(history, consistency)
        raise
    return verdict, list(filter(None, notes_on(path, format, history, consistency, verdict)))


def _refuse_if_in_doubt(
    path: Path, request: Request, format: str, history: History, consistency: ConsistencyModel, *, valid: bool
) -> None:
    """Raise HistoryError if a reading that the user has not ruled out gives the opposite verdict."""
    from capsize.analysis.ambiguity.alternatives import refuse_if_in_doubt
    from capsize.analysis.ambiguity.checked_log import CheckedLog
    from capsize.checker.budget import Budget
    from capsize.history.formats.mapping.options import NOTHING_CHOSEN

    log = CheckedLog(
        path,
        format,
        request.chosen or NOTHING_CHOSEN,
        history,
        consistency,
        request.budget or Budget(),
        format_is_named=bool(request.format),
        model_is_named=bool(request.model),
        reads_appends=request.reads_appends,
    )
    refuse_if_in_doubt(log, valid=valid)


def _consistency_models(
    history: History, request: Request, format: str, progress: Progress | None
) -> list[ConsistencyModel]:
    from capsize.analysis.consistency_model import by_checker, by_level, by_model, fitting

    if request.checker:
        return [by_checker(request.checker)]
    if request.level:
        return [by_level(request.level, request.model)]
    if request.model:
        return [by_model(request.model, progress)]
    return fitting(history, own_format=format == "capsize", progress=progress)


def _kinds(history: History) -> tuple[Kind, ...]:
    from capsize.api.checking.reading import kinds_in

    return kinds_in(history)
