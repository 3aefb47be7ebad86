"""Progress on stderr: a bar and a table on a terminal, else plain lines.

Plain means one line for each stage of a run and one every few seconds. It is used for pipes and files, and on a
terminal if `CI` is set or `TERM` is `dumb`.
"""

import contextlib
import logging
import os
import sys
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Self

from capsize.api.listener import Listener
from capsize.cli.streams import adapters_print_to_stderr
from capsize.test.output.progress_listener import Phase, RunProgress
from capsize.text.formatting import terminal_line
from capsize.text.progress_lines import ResultLine, SharedLine, WarningLine

if TYPE_CHECKING:
    from rich.console import RenderableType


PLAIN_EVERY_S = 5.0
RATE_OVER_S = 2.0
STATUS_EVERY_S = 60.0
OUTCOMES = {"ok": "ok", "fail": "refused", "info": "unanswered"}
"""The outcomes of operations, for users. Under faults, a sound server has many of each."""
STAGES = {
    Phase.SKIP_TRIAL: "preparing",
    Phase.LOAD: "testing",
    Phase.RECOVERY: "recovering",
    Phase.FINAL_READS: "final requests",
    Phase.FINAL_REQUESTS: "final requests",
    Phase.TIMERS: "waiting for timers",
    Phase.EVENTS: "waiting for watch events",
    Phase.CHECKING: "checking the history",
    Phase.REMOVAL: "removing the cluster",
}
"""The phases of a run, for users."""


def _stage(progress: RunProgress) -> str:
    return STAGES[progress.phase]


def _term(words: str, term: int | None) -> str:
    return "" if term is None else f"{words} {term}"  # some systems do not tell the term


def _load_time(progress: RunProgress) -> str:
    """Return how long the load has run, with its time limit until that has passed."""
    limit_s = progress.time_limit_s
    if progress.elapsed_s >= limit_s + 1:
        return f"{progress.elapsed_s:.0f} s"
    return f"{min(round(progress.elapsed_s), limit_s):g}/{limit_s:g} s"


def _scenario(scenario: tuple[str, int]) -> str:
    name, left = scenario
    return f"{name}, {left} more" if left else name


def line(progress: RunProgress) -> str:
    """Return the state of a run in one line."""
    parts = [_stage(progress)]
    if progress.scenario is not None:
        parts += [f"{progress.elapsed_s:.0f} s", f"scenario {_scenario(progress.scenario)}"]
    elif progress.phase == Phase.LOAD:
        parts.append(_load_time(progress))
    if progress.outcomes:
        parts.append(", ".join(f"{progress.outcomes.get(outcome, 0):,} {word}" for outcome, word in OUTCOMES.items()))
    if progress.leader is not None:
        parts.append(f"leader {progress.leader}{_term(' term', progress.term)}")
    elif progress.outcomes and progress.reports_leader:
        parts.append("no leader known")
    if progress.active:
        parts.append("faults: " + "; ".join(progress.active))
    if progress.waits_for:
        parts.append(f"waiting for {progress.waits_for}")
    return " · ".join(parts)


def can_redraw() -> bool:
    """Return whether stderr is a terminal that can redraw lines."""
    return sys.stderr.isatty() and not os.environ.get("CI") and os.environ.get("TERM", "") not in ("", "dumb")


class _Builds(logging.Handler):
    """Shows what takes long, such as downloads and builds."""

    def __init__(self, progress: Progress) -> None:
        super().__init__(logging.INFO)
        self._progress = progress

    def emit(self, record: logging.LogRecord) -> None:
        self._progress.log(f"{getattr(record, 'word', 'files'):<9} {record.getMessage()}")


class Progress(Listener):
    """Shows the progress of runs. Use it as a context manager; meanwhile, adapters cannot print to stdout."""

    is_command = True

    def __init__(self, *, quiet: bool = False, status_every_s: float = STATUS_EVERY_S) -> None:
        self._quiet, self._status_every_s = quiet, status_every_s
        self._until_end = contextlib.ExitStack()
        self._live: Any = None
        self._printed_s = 0.0
        self._stage = ""
        self._counted: list[tuple[float, int]] = []
        self._backend_lines: set[str] = set()
        self._status_s = time.monotonic()
        self._answer: Callable[[str], None] = print

    def __enter__(self) -> Self:
        self._answer = self._until_end.enter_context(adapters_print_to_stderr())
        builds, handler = logging.getLogger("capsize.cluster.fetch.announce"), _Builds(self)
        builds.addHandler(handler)
        self._until_end.callback(builds.removeHandler, handler)
        self._until_end.callback(builds.setLevel, builds.level)
        builds.setLevel(logging.INFO)  # outside a run, the level is that of Python: only warnings
        if not self._quiet and can_redraw():
            from rich.console import Console
            from rich.live import Live

            self._live = Live(console=Console(stderr=True), auto_refresh=False, transient=True)
            self._live.start()
        return self

    def __exit__(self, *exc: object) -> None:
        self._stop_drawing()
        self._until_end.close()

    def _stop_drawing(self) -> None:
        if self._live is not None:
            self._live.stop()
            self._live = None

    def answer(self, text: str) -> None:
        """Print the command's answer to stdout before the run has ended; what follows is printed in plain lines."""
        self._stop_drawing()
        self._answer(text)

    def answer_and_go_on(self, text: str) -> None:
        """Print a part of the answer to stdout, above the progress."""
        if self._live is not None:
            self._live.update("", refresh=True)
            self._live.stop()
        self._answer(text)
        if self._live is not None:
            self._live.start()

    def log(self, text: str) -> None:
        """Print a line. Lines about the backend, which all runs of a campaign share, are printed once."""
        if self._quiet and not isinstance(text, WarningLine):
            return
        if isinstance(text, ResultLine) and self._live is not None:
            return
        if isinstance(text, SharedLine):
            if text in self._backend_lines:
                return
            self._backend_lines.add(text)
        text = terminal_line(text)
        if self._live is not None:
            self._live.console.print(text, markup=False, highlight=False, soft_wrap=True)
        else:
            print(text, file=sys.stderr, flush=True)

    def show(self, progress: RunProgress) -> None:
        """Redraw the table, or print a plain line if the last one is old enough."""
        if self._quiet:
            return
        if self._live is not None:
            self._live.update(self._table(progress), refresh=True)
            return
        if progress.tests is not None:  # each test prints its own line
            return
        if _stage(progress) != self._stage:
            self._stage, self._printed_s = _stage(progress), progress.elapsed_s
            if progress.phase == Phase.LOAD:
                return
        elif progress.elapsed_s - self._printed_s < PLAIN_EVERY_S:
            return
        self._printed_s = progress.elapsed_s
        print(f"          {line(progress)}", file=sys.stderr, flush=True)

    def status(self, text: str) -> None:
        """Redraw the status line; without a terminal, print it if the last one is old enough."""
        now_s = time.monotonic()
        if self._live is not None:
            from rich.text import Text

            self._live.update(Text(text), refresh=True)
        elif not self._quiet and now_s - self._status_s >= self._status_every_s:
            self._status_s = now_s
            print(f"          {text}", file=sys.stderr, flush=True)

    def _table(self, progress: RunProgress) -> RenderableType:
        from rich.console import Group
        from rich.progress_bar import ProgressBar
        from rich.table import Table
        from rich.text import Text

        head = Table.grid(padding=(0, 1))
        if progress.tests is not None:
            ended, tests = progress.tests
            total, completed = (progress.time_limit_s, progress.elapsed_s) if progress.time_limit_s else (tests, ended)
            text = f"{ended}/{tests} tests · {progress.elapsed_s:.0f} s · {', '.join(progress.active)}"
            head.add_row(ProgressBar(total, completed, width=24), Text(text, no_wrap=True, overflow="ellipsis"))
            return head
        done = min(progress.elapsed_s, progress.time_limit_s)
        stage = Text(f"{_stage(progress):<9}")
        if progress.scenario is not None:
            head.add_row(stage, Text(f"{progress.elapsed_s:.0f} s · scenario {_scenario(progress.scenario)}"))
        else:
            bar = ProgressBar(total=progress.time_limit_s, completed=done, width=32)
            head.add_row(stage, bar, Text(_load_time(progress) if progress.phase == Phase.LOAD else ""))
        if not progress.outcomes:
            return head
        cells = {word: f"{progress.outcomes.get(outcome, 0):,}" for outcome, word in OUTCOMES.items()}
        cells["per second"] = f"{self._rate(progress):.0f}"
        if progress.reports_leader:
            known = progress.leader is not None
            cells["leader"] = f"{progress.leader}{_term(', term', progress.term)}" if known else "unknown"
        cells["faults now"] = "; ".join(progress.active) or "none"
        if progress.waits_for:
            cells["waiting for"] = progress.waits_for
        table = Table.grid(padding=(0, 2))
        for word in cells:
            table.add_column(word)
        for words, style in ((cells.keys(), "dim"), (cells.values(), "bold")):
            table.add_row(*(Text(word, style=style) for word in words))
        return Group(head, table)

    def _rate(self, progress: RunProgress) -> float:
        """Return the operations per second, over the last two seconds."""
        total = sum(progress.outcomes.values())
        self._counted = [item for item in self._counted if 0 <= progress.elapsed_s - item[0] <= RATE_OVER_S]
        self._counted.append((progress.elapsed_s, total))
        since, before = self._counted[0]
        return (total - before) / (progress.elapsed_s - since) if progress.elapsed_s > since else 0.0
