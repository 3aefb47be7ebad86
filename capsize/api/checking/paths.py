"""Check histories in files, capsize's own or those of other tools, and runs in the store: what `capsize check` does.

This module does not import click, whose import takes longer than it takes to check a small history.
"""

import dataclasses
import re
import shlex
import sys
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext, redirect_stdout
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from capsize.api import ci_output
from capsize.api.arguments import AnyPath, Code, Pairs, optional_path, pair_list
from capsize.api.checking.inputs import Input, load_function, with_pipes_copied
from capsize.api.listener import Listener, called_by
from capsize.api.result import Result
from capsize.class_loader import name_of, same_class
from capsize.class_loader.scope import isolated
from capsize.errors import CapsizeError, HistoryError, UsageError, in_words
from capsize.history.formats.joined import files_of
from capsize.history.output_files import Output
from capsize.history.store import HISTORY, RUN, read_json

if TYPE_CHECKING:
    from capsize.api.checking.path_result import PathResult
    from capsize.checker.budget import Budget
    from capsize.history.formats.mapping.options import Chosen
    from capsize.history.verdict import Verdict


@dataclass(frozen=True, kw_only=True)
class Check(Result):
    """The result of `check`. Its exit code is that of the most severe verdict."""

    repeat: str
    """The command that repeats the check."""
    files: tuple[PathResult, ...] = dataclasses.field(repr=False)

    @property
    def verdicts(self) -> dict[Path, Verdict]:
        """The verdict on each history or run."""
        return {Path(result.path): result.verdict for result in self.files if result.verdict is not None}

    @property
    def verdict(self) -> Verdict:
        """The most severe verdict: the first invalid one, else the first unknown one, else the first."""
        return min(self.verdicts.values(), key=lambda verdict: (False, "unknown", True).index(verdict.valid))

    def to_json(self) -> dict[str, Any]:
        """Return what `capsize check --json` prints."""
        files = [result.to_json() for result in self.files]
        return {"version": 1, "command": "check", "files": files, "exit_code": self.exit_code}


class CheckListener(Listener):
    """Follows a check from file to file. The command line prints each result, and goes on after an error."""

    wants_summary = False
    """Whether `checked` needs the summary of a failure. Of several histories, it then shows no possible causes."""

    def checking(self, path: Path, number: int, total: int) -> AbstractContextManager[object]:
        """Return a context that lasts while one history is read and checked."""
        return nullcontext()

    def keys_checked(self, done: int, total: int) -> None:
        """Receive how many of its keys are checked."""

    def decided(self, result: PathResult) -> None:
        """Receive its verdict, before the explanation is known."""

    def checked(self, result: PathResult) -> None:
        """Receive its complete result, or its error."""
        if result.exception is not None:
            raise result.exception

    def failed(self, error: CapsizeError, *, traceback: str | None = None) -> None:
        """Receive an error that leaves the verdicts as they are, such as a report that cannot be written."""
        raise error


@isolated
def check(
    *paths: AnyPath,
    model: Code = "",
    level: str = "",
    checker: Code = "",
    format: str = "",
    field: Pairs = (),
    word: Pairs = (),
    read: Code = "",
    join: bool = False,
    budget: str = "",
    time_limit: float | str = "",
    report: AnyPath | None = None,
    write: bool = False,
    junit: AnyPath | None = None,
    summary: AnyPath | None = None,
    listener: Listener | None = None,
) -> Check:
    """Check history files, folders of them, or stored runs, like `capsize check`.

    Unlike the command, this function raises an error at the first unreadable file.
    """
    from capsize.api.checking.path_result import analyze_path, misspelled_options
    from capsize.history.formats.folders import histories_in
    from capsize.history.verdict import most_severe_code

    if not paths:
        raise UsageError("check: name at least one history or run")
    model, checker = name_of(model, keyword="model"), name_of(checker, keyword="checker")
    read, listener = name_of(read, keyword="read"), listener or Listener()
    observer = listener if isinstance(listener, CheckListener) else CheckListener()
    fields, words, time_limit = pair_list(field), pair_list(word), str(time_limit)
    report, junit, summary = optional_path(report), optional_path(junit), optional_path(summary)
    ci_output.begin(junit, summary, "check")
    Output.PAGE.refuse_foreign(report, "--report")
    limit, limit_s = parse_budget(budget), _parse_time_limit(time_limit)
    _refuse_unknown_names(model, level, checker)
    chosen = _chosen(fields, words, read)
    given_options = [
        ("--model", model),
        ("--level", level),
        ("--checker", checker),
        ("--format", format),
        *(("--field", each) for each in fields),
        *(("--word", each) for each in words),
        ("--read", read),
        ("--budget", budget),
        ("--time-limit", time_limit),
        ("--report", str(report or "")),
    ]
    given = [text for flag, value in given_options if value for text in (flag, value)]
    analyze = partial(
        analyze_path,
        model=model,
        level=level,
        checker=checker,
        format=format,
        chosen=chosen,
        budget=limit,
        time_limit_s=limit_s,
    )
    analyzer = Analyzer(analyze, observer, keeps_results=report is None)
    results: list[PathResult] = []
    with called_by(listener), with_pipes_copied([Path(path) for path in paths]) as readable:
        histories = [path for named in readable for path in histories_in(named, chosen)]
        _refuse_options_for_runs(histories, model, level, format, [*fields, *words], read)
        if write:
            _refuse_incomplete_verdicts(histories, checker or model, time_limit)
        inputs = [Input(path) for path in histories]
        if join or histories != readable[:1]:  # a single file starts faster without these modules
            from capsize.api.checking.joining import Joiner
            from capsize.history.formats.mapping.options import NOTHING_CHOSEN

            joiner = Joiner(readable, chosen or NOTHING_CHOSEN, given, analyzer.verdict_of)
            with redirect_stdout(sys.stderr):  # the user's function may print
                inputs = joiner.inputs(histories, join=join)
        _refuse_reports([each.path for each in inputs], report, write=write)
        alone = len(inputs) == 1
        is_stored = report is not None or write or ci_output.wanted(junit, summary)
        finds_causes = alone or is_stored or not observer.wants_summary
        for number, each in enumerate(inputs, 1):
            with observer.checking(each.path, number, len(inputs)):
                result = analyzer.result_of(
                    each,
                    alone=alone,
                    finds_causes=finds_causes,
                    on_verdict=observer.decided,
                    progress=observer.keys_checked,
                )
            if observer.wants_summary:
                result = result.summarized()
            result = _with_report(result, report, observer, write=write, alone=alone)
            observer.checked(result)
            results.append(replace(result, summary=None, exception=None))  # both may hold the whole history
    codes = [result.exit_code for result in results]
    if chosen is not None and chosen.unmatched and not any(result.error for result in results):
        if misspelled := misspelled_options(chosen, "any file"):
            observer.failed(misspelled)
            codes.append(misspelled.exit_code)
        else:
            listener.log(f"capsize: warning: {', '.join(chosen.unmatched)}: matched nothing in any file")
    code = most_severe_code(codes)
    flags = [flag for flag, is_given in (("--join", join), ("--write", write)) if is_given]
    repeat = shlex.join(["capsize", "check", *map(str, paths), *given, *flags])
    if ci_output.wanted(junit, summary):
        cases = [result.to_test_case() for result in results]
        ci_output.deliver(cases, listener, title="capsize check", repeat=repeat, junit=junit, summary=summary)
    return Check(exit_code=code, repeat=repeat, files=tuple(results))


class Analyzer:
    """Checks histories with the options of one command. A valid one that was tried before is not checked again."""

    def __init__(self, analyze: Callable[..., PathResult], observer: CheckListener, *, keeps_results: bool) -> None:
        """`keeps_results` is false if reports are wanted: kept results lack their histories, to save memory."""
        self._analyze, self._observer, self._keeps_results = analyze, observer, keeps_results
        self._tried: dict[tuple[Path, ...], PathResult] = {}

    def verdict_of(self, path: Path) -> str:
        """Try a history without explaining it; return VALID, INVALID, UNKNOWN or ERROR."""
        files = tuple(files_of(path))
        if files not in self._tried:
            with self._observer.checking(path, 1, 1):
                result = self._analyze(path, alone=False, explains=False, progress=self._observer.keys_checked)
            self._tried[files] = replace(result, history=None)
        return self._tried[files].word

    def result_of(self, history: Input, **options: Any) -> PathResult:
        """Return the explained verdict on a history with its notes, or its refusal."""
        from capsize.api.checking.path_result import PathResult

        if history.refusal is not None:
            error = HistoryError(history.refusal)
            return PathResult(history.path, error=history.refusal, exit_code=error.exit_code, exception=error)
        result = self._tried.get(tuple(files_of(history.path)))
        if result is None or result.word == "INVALID" or not self._keeps_results:
            result = self._analyze(history.path, **options)
        further = history.notes_if_invalid if result.word == "INVALID" else ()
        return replace(result, notes=(*result.notes, *history.notes, *further))


def _chosen(fields: Sequence[str], words: Sequence[str], read: str) -> Chosen | None:
    """Return what the options say about the logs; None without such options."""
    if not (fields or words or read):
        return None
    from capsize.history.formats.mapping.options import parse_chosen

    chosen = parse_chosen(fields, words)
    if not read:
        return chosen
    with redirect_stdout(sys.stderr):
        return replace(chosen, function=load_function(read), options=(*chosen.options, "--read", read))


def _parse_time_limit(text: str) -> float | None:
    """Return the seconds of `--time-limit`, None if it is empty. Raises UsageError."""
    if not text:
        return None
    match = re.fullmatch(r"(\d+(?:\.\d+)?) ?(s|m|min|h|)", text.strip())
    seconds = float(match[1]) * {"m": 60, "min": 60, "h": 3600}.get(match[2], 1) if match else 0
    if not 0 < seconds < 10**8:
        raise UsageError(f"--time-limit: {text!r} is not a duration; use seconds, or 30s, 5m or 2h")
    return seconds


def parse_budget(text: str) -> Budget | None:
    """Return the budget for `text`, None if it is empty. Raises UsageError.

    >>> parse_budget("50M,2GB")
    Budget(steps=50000000, bytes=2000000000)
    """
    from capsize.checker.budget import Budget

    if not text:
        return None
    if text == "none":
        return Budget(None, None)
    amounts: dict[str, int] = {}
    for part in text.split(","):
        word = part.strip()
        unit = "bytes" if word[-1:] in ("B", "b") else "steps"
        number = word.rstrip("Bb")
        scale = {"k": 10**3, "m": 10**6, "g": 10**9}.get(number[-1:].lower(), 1)
        digits = number[:-1] if scale > 1 else number
        if not digits.isdigit() or int(digits) < 1 or unit in amounts:
            raise UsageError(f"--budget: {text!r} is not a budget; use steps, bytes or both, e.g. 50M,2GB, or none")
        amounts[unit] = int(digits) * scale
    return Budget(**amounts)


def _refuse_unknown_names(model: str, level: str, checker: str) -> None:
    """Raise CapsizeError for an unknown name, before the first history is read."""
    if not (model or level or checker):
        return
    from capsize.analysis.consistency_model import by_checker, by_level, by_model

    for word, name in ((model, by_model), (level, by_level), (checker, by_checker)):
        if word:
            name(word)
    if checker and (model or level):
        raise UsageError("--checker: cannot be combined with --model or --level")


def _refuse_options_for_runs(
    histories: Sequence[Path], model: str, level: str, format: str, names: Sequence[str], read: str
) -> None:
    """Raise UsageError for options that would be ignored: a run is checked by its own workload, in its own format."""
    for path in histories:
        if not path.is_dir() or not (model or level or format or names or read):
            continue
        run = read_json(path / RUN)
        own, workload = str(run.get("model") or ""), str(run.get("config", {}).get("workload", ""))
        given = (
            ("--model", model, model if ":" in model and same_class(model, workload) else own),
            ("--level", level, ""),
            ("--format", format, "capsize"),
            ("--field", " ".join(names), ""),
            ("--read", read, ""),
        )
        ignored = next(((flag, word) for flag, word, harmless in given if word not in ("", harmless)), None)
        if ignored:
            flag, word = ignored
            raise UsageError(
                f"{flag}: {path} is a run in the store, which its own workload checks (model {own or 'unknown'}). To "
                f"check its history by {word}, name the file {path / HISTORY}"
            )


def _refuse_incomplete_verdicts(histories: Sequence[Path], checker: str, time_limit: str) -> None:
    """Raise UsageError if a new verdict would depend on the clock, or lack the user's own workload."""
    if time_limit:
        raise UsageError("--write: cannot be combined with --time-limit; a stored verdict does not depend on the clock")
    for path in histories:
        workload = str(read_json(path / RUN).get("config", {}).get("workload", "")) if path.is_dir() else ""
        if ":" in workload and not same_class(workload, checker):
            raise UsageError(f"--write: {path} was checked by {workload}; add --checker {workload}")


def _refuse_reports(histories: Sequence[Path], report: Path | None, *, write: bool) -> None:
    """Raise UsageError for one report file for several histories, and for --write with a file instead of a run."""
    if report is not None and len(histories) > 1 and report.suffix.lower() in (".html", ".htm"):
        raise UsageError(f"--report: {report} is one file for {len(histories)} histories; name a folder")
    files = [path for path in histories if not path.is_dir()]
    if write and files:
        from capsize.api.checking.path_result import run_of

        if run := run_of(files[0]):
            command = shlex.join(["capsize", "check", str(run), "--write"])
            raise UsageError(f"--write: {files[0]} is the history of a run; use {command}")
        raise UsageError(f"--write: {files[0]} is not a run in the store; use --report PATH")


def _with_report(
    result: PathResult, target: Path | None, observer: CheckListener, *, write: bool, alone: bool
) -> PathResult:
    """Return `result` with its report written, if the user asked for one."""
    report: Path | None = None
    if result.verdict is not None and (target is not None or write):
        from capsize.api.checking.html_report import page_path, write_page, write_run

        try:
            if write:
                report = write_run(result)
            if target is not None:
                report = page_path(target, result, alone=alone)
                write_page(result, report)
        except CapsizeError as error:
            observer.failed(error)
            report = None
        except Exception as error:  # a bug in the report must not hide the verdict
            import traceback

            problem = CapsizeError(f"{result.path}: no report: {in_words(error)}")
            observer.failed(problem, traceback=traceback.format_exc())
            report = None
    return replace(result, history=None, report=report)
