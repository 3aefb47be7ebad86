"""Check histories in files, capsize's own or those of other tools, and runs in the store: what `capsize check` does.

This module does not import click, whose import takes longer than it takes to check a small history.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import sys
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import redirect_stdout
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from capsize.cli import ci_output
from capsize.cli.checking.inputs import Input, load_function, with_pipes_copied
from capsize.errors import CapsizeError, HistoryError, UsageError, in_words
from capsize.history.formats.joined import files_of
from capsize.history.store import HISTORY, RUN, read_json

if TYPE_CHECKING:
    from capsize.checker.budget import Budget
    from capsize.cli.checking.path_result import PathResult
    from capsize.history.formats.mapping.options import Chosen

BIG_BYTES = 64 << 20
"""From this size on, capsize announces that it reads a file: it takes seconds."""
PROGRESS_EVERY_S = 5.0


def check_histories(
    paths: Sequence[Path],
    *,
    model: str = "",
    level: str = "",
    checker: str = "",
    format: str = "",
    fields: Sequence[str] = (),
    words: Sequence[str] = (),
    read: str = "",
    join: bool = False,
    budget: str = "",
    time_limit: str = "",
    report: Path | None = None,
    write: bool = False,
    junit: Path | None = None,
    summary: Path | None = None,
    as_json: bool = False,
    quiet: bool = False,
) -> int:
    """Check and print; return the exit code. The arguments are the options of `capsize check`."""
    if not checker:  # numpy's library for matrices starts threads, which wait busily; capsize has no matrices
        os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    from capsize.cli.checking.path_result import analyze_path, misspelled_options
    from capsize.history.formats.folders import histories_in
    from capsize.history.verdict import most_severe_code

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
    analyzer = Analyzer(analyze, quiet=quiet or as_json, keeps_results=report is None)
    results: list[PathResult] = []
    with with_pipes_copied(paths) as readable:
        histories = [path for named in readable for path in histories_in(named, chosen)]
        _refuse_options_for_runs(histories, model, level, format, [*fields, *words], read)
        if write:
            _refuse_incomplete_verdicts(histories, checker, time_limit)
        inputs = [Input(path) for path in histories]
        if join or histories != readable[:1]:  # a single file starts faster without these modules
            from capsize.cli.checking.joining import Joiner
            from capsize.history.formats.mapping.options import NOTHING_CHOSEN

            joiner = Joiner(readable, chosen or NOTHING_CHOSEN, given, analyzer.verdict_of)
            with redirect_stdout(sys.stderr):  # the user's function may print
                inputs = joiner.inputs(histories, join=join)
        _refuse_reports([each.path for each in inputs], report, write=write)
        alone = len(inputs) == 1
        for number, each in enumerate(inputs, 1):
            progress = FileProgress(each.path, number, len(inputs), quiet=quiet or as_json)
            results.append(_check(each, analyzer, progress, report, alone=alone, write=write, as_json=as_json))
    codes = [result.exit_code for result in results]
    if chosen is not None and chosen.unmatched and not any(result.error for result in results):
        if misspelled := misspelled_options(chosen, "any file"):
            print(f"capsize: {misspelled}", file=sys.stderr)
            codes.append(misspelled.exit_code)
        else:
            print(f"capsize: warning: {', '.join(chosen.unmatched)}: matched nothing in any file", file=sys.stderr)
    code = most_severe_code(codes)
    flags = [flag for flag, is_given in (("--join", join), ("--write", write)) if is_given]
    repeat = shlex.join(["capsize", "check", *map(str, paths), *given, *flags])
    if ci_output.wanted(junit, summary):
        cases = [result.to_test_case() for result in results]
        ci_output.deliver(cases, title="capsize check", repeat=repeat, junit=junit, summary=summary)
    if as_json:
        files = [result.to_json() for result in results]
        print(json.dumps({"version": 1, "command": "check", "files": files, "exit_code": code}))
    else:
        if len(results) > 1:
            print(_tally(results))
        _print([_last_line(results, repeat)])
    return code


def _last_line(results: Sequence[PathResult], repeat: str) -> str:
    """Return what to do about a single failure; else the command that repeats the check."""
    if len(results) == 1 and results[0].exit_code == 1:
        if results[0].run is not None:
            return f"  next    {shlex.join(['capsize', 'shrink', str(results[0].run)])}"
        if results[0].report is None:
            return f"  next    {repeat} --report report.html"
    return f"  repeat  {repeat}"


class Analyzer:
    """Checks histories with the options of one command. A valid one that was tried before is not checked again."""

    def __init__(self, analyze: Callable[..., PathResult], *, quiet: bool, keeps_results: bool) -> None:
        """`keeps_results` is false if reports are wanted: kept results lack their histories, to save memory."""
        self._analyze, self._quiet, self._keeps_results = analyze, quiet, keeps_results
        self._tried: dict[tuple[Path, ...], PathResult] = {}

    def verdict_of(self, path: Path) -> str:
        """Try a history without explaining it; return VALID, INVALID, UNKNOWN or ERROR."""
        files = tuple(files_of(path))
        if files not in self._tried:
            progress = FileProgress(path, 1, 1, quiet=self._quiet)
            with progress:
                result = self._analyze(path, alone=False, explains=False, progress=progress.keys)
            self._tried[files] = replace(result, history=None)
        return self._tried[files].word

    def result_of(self, history: Input, **options: Any) -> PathResult:
        """Return the explained verdict on a history with its notes, or its refusal."""
        from capsize.cli.checking.path_result import PathResult

        if history.refusal is not None:
            return PathResult(history.path, error=history.refusal, exit_code=HistoryError.exit_code)
        result = self._tried.get(tuple(files_of(history.path)))
        if result is None or result.word == "INVALID" or not self._keeps_results:
            result = self._analyze(history.path, **options)
        further = history.notes_if_invalid if result.word == "INVALID" else ()
        return replace(result, notes=(*result.notes, *history.notes, *further))


def _check(
    history: Input,
    analyzer: Analyzer,
    progress: FileProgress,
    report: Path | None,
    *,
    alone: bool,
    write: bool,
    as_json: bool,
) -> PathResult:
    """Check one history, write its report, and print its verdict or its error."""
    from capsize.text.formatting import terminal_line

    headline: list[str] = []  # it is printed before the explanation is known

    def print_headline(result: PathResult) -> None:
        progress.state = "checked; looking for the smallest explanation"
        if not as_json:
            headline.extend(result.lines()[:1])
            _print(headline)

    with progress:
        result = analyzer.result_of(history, alone=alone, on_verdict=print_headline, progress=progress.keys)
    if result.traceback is not None:
        print(result.traceback, end="", file=sys.stderr)
    result = _with_report(result if as_json else result.summarized(), report, write=write, alone=alone)
    if not as_json:
        _print(result.lines()[len(headline) :])
        seen = result.refusal.lines() if result.refusal else []
        for line in [f"capsize: {result.error}", *seen] if result.error else []:
            print(terminal_line(line), file=sys.stderr, flush=True)
    return replace(result, summary=None)  # it holds the whole history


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


def _print(lines: Sequence[str]) -> None:
    from capsize.text.formatting import terminal_line

    for line in lines:  # contains values of the system under test: terminal_line removes control characters
        print(terminal_line(line), flush=True)


def _tally(results: Sequence[PathResult]) -> str:
    words = [outcome.word for outcome in results]
    counts = {word: words.count(word) for word in ("VALID", "INVALID", "UNKNOWN", "ERROR")}
    return f"{len(results)} histories: " + ", ".join(
        f"{count} {word.lower()}" for word, count in counts.items() if count
    )


class FileProgress:
    """Reports on stderr that a big file is being read, and every few seconds how far the check is."""

    def __init__(self, path: Path, number: int, total: int, *, quiet: bool) -> None:
        self.path, self.quiet = path, quiet
        self.position = f" · {number} of {total}" if total > 1 else ""
        self.state = "reading"
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._began = time.monotonic()

    def __enter__(self) -> None:
        if self.quiet:
            return
        size = self.path.stat().st_size if self.path.is_file() else 0
        if size >= BIG_BYTES:
            self._log(f"reading {self.path} ({size >> 20} MB){self.position}")
        self._thread.start()

    def __exit__(self, *_: object) -> None:
        self._over.set()

    def keys(self, done: int, total: int) -> None:
        """Note how many keys are checked."""
        self.state = f"{done:,} of {total:,} {'key' if total == 1 else 'keys'} checked"

    def _run(self) -> None:
        while not self._over.wait(PROGRESS_EVERY_S):
            self._log(f"{self.path}: {self.state}, {time.monotonic() - self._began:.0f} s{self.position}")

    def _log(self, text: str) -> None:
        print(f"          {text}", file=sys.stderr, flush=True)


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
        own = str(read_json(path / RUN).get("model") or "")
        given = (
            ("--model", model, own),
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
        if ":" in workload and workload != checker:
            raise UsageError(f"--write: {path} was checked by {workload}; add --checker {workload}")


def _refuse_reports(histories: Sequence[Path], report: Path | None, *, write: bool) -> None:
    """Raise UsageError for one report file for several histories, and for --write with a file instead of a run."""
    if report is not None and len(histories) > 1 and report.suffix.lower() in (".html", ".htm"):
        raise UsageError(f"--report: {report} is one file for {len(histories)} histories; name a folder")
    files = [path for path in histories if not path.is_dir()]
    if write and files:
        from capsize.cli.checking.path_result import run_of

        if run := run_of(files[0]):
            command = shlex.join(["capsize", "check", str(run), "--write"])
            raise UsageError(f"--write: {files[0]} is the history of a run; use {command}")
        raise UsageError(f"--write: {files[0]} is not a run in the store; use --report PATH")


def _with_report(result: PathResult, target: Path | None, *, write: bool, alone: bool) -> PathResult:
    """Return `result` with its report written, if the user asked for one. If that fails, print a warning."""
    report: Path | None = None
    if result.verdict is not None and (target is not None or write):
        from capsize.cli.checking.html_report import page_path, write_page, write_run

        try:
            if write:
                report = write_run(result)
            if target is not None:
                report = page_path(target, result, alone=alone)
                write_page(result, report)
        except CapsizeError as error:
            print(f"capsize: {error}", file=sys.stderr)
            report = None
        except Exception as error:  # a bug in the report must not hide the verdict
            import traceback

            traceback.print_exc()
            print(f"capsize: {result.path}: no report: {in_words(error)}", file=sys.stderr)
            report = None
    return replace(result, history=None, report=report)
