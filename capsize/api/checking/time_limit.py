"""`capsize check --time-limit`: end a search by the clock, although checkers have none.

A child process checks with growing budgets and reports each verdict. At the limit it dies by its own alarm, even inside
compiled code, and also if capsize was killed. Its last report is what is known.
"""

import os
import pickle
import signal
import sys
import traceback
import warnings
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Any, BinaryIO, NoReturn

from capsize.checker.budget import Budget
from capsize.checker.models.model import plain
from capsize.errors import CapsizeError
from capsize.history.verdict import Axis, Finding, Verdict, validity_name

Check = Callable[[Budget, Callable[[Verdict], None]], Verdict]
"""Checks within a budget; it calls the function with the verdict before that is explained."""

Confirm = Callable[[Verdict], None]
"""Checks other readings of a log, and raises CapsizeError if the verdict depends on the reading."""

FIRST_STEPS = 1_000
GROWTH = 16
KEYS_SHOWN = 5
NAME = "time-limit"
UNCONFIRMED = "unconfirmed"
"""The figure of an unknown verdict that has the verdict in the first reading."""


def check_with_time_limit(
    check: Check,
    budget: Budget | None,
    limit_s: float,
    confirm: Confirm | None = None,
    take: Callable[[Verdict], None] = lambda verdict: None,
) -> Verdict:
    """Return the verdict of `check`, or what is known after `limit_s` seconds. Raises CapsizeError.

    Without a `budget`, only the time and the default for memory limit the search. `confirm` shares the time.
    `take` gets the verdict once; an invalid one before it is explained.
    """
    is_taken = False

    def take_once(verdict: Verdict) -> None:
        nonlocal is_taken
        if not is_taken:
            is_taken = True
            take(verdict)

    verdict = _follow_child(check, budget, limit_s, confirm, take_once)
    take_once(verdict)
    return verdict


def _follow_child(
    check: Check, budget: Budget | None, limit_s: float, confirm: Confirm | None, on_invalid: Callable[[Verdict], None]
) -> Verdict:
    for stream in (sys.stdout, sys.stderr):
        stream.flush()
    reading, writing = os.pipe()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # the only other thread prints the progress
        child = os.fork()
    if child == 0:
        os.close(reading)
        _check_in_child(check, confirm, budget or Budget(steps=None), limit_s, os.fdopen(writing, "wb"))
    os.close(writing)
    last: Verdict | None = None
    try:
        with os.fdopen(reading, "rb") as pipe:
            for is_final, report in _reports(pipe):
                if isinstance(report, CapsizeError):
                    raise report
                if is_final:
                    return report
                last = report
                if report.valid is False:
                    on_invalid(report)
    finally:
        os.kill(child, signal.SIGKILL)
        ended_by = -os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    if last is not None and last.valid is False:  # only its explanation is missing
        return last
    if ended_by != signal.SIGALRM:
        raise CapsizeError("the search ended before its time limit without a verdict, perhaps for lack of memory")
    return last if last is not None and UNCONFIRMED in last.figures else _stopped(last, limit_s)


def _reports(pipe: BinaryIO) -> Iterator[tuple[bool, Verdict | CapsizeError]]:
    with suppress(EOFError, pickle.UnpicklingError):  # the alarm may cut a report
        while True:
            yield pickle.load(pipe)


def _check_in_child(check: Check, confirm: Confirm | None, budget: Budget, limit_s: float, pipe: BinaryIO) -> NoReturn:
    """Check in the child process, write each verdict to `pipe`, and exit."""
    from capsize.checker.linearizability.jit.compiled import compile_in_background

    def send(report: Verdict | CapsizeError, *, is_final: bool = False) -> None:
        pipe.write(pickle.dumps((is_final, report)))
        pipe.flush()

    def send_confirmed(verdict: Verdict) -> None:
        if confirm is not None:
            send(verdict if verdict.valid == "unknown" else _unconfirmed(verdict, limit_s))
            confirm(verdict)
        send(verdict)

    try:
        for number in (signal.SIGALRM, signal.SIGINT):
            signal.signal(number, signal.SIG_DFL)
        signal.setitimer(signal.ITIMER_REAL, limit_s)
        steps = FIRST_STEPS
        while True:
            is_last = steps >= budget.steps_or_all
            verdict = check(replace(budget, steps=budget.steps if is_last else steps), send_confirmed)
            compile_in_background()
            safety = verdict.axes.get(Axis.SAFETY)
            if (
                is_last
                or verdict.valid is False
                or safety is None
                or safety.valid is True
                or not _ran_out_of_steps(verdict)
            ):
                send(verdict, is_final=True)
                break
            steps *= GROWTH
    except CapsizeError as error:
        send(error, is_final=True)
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(0)


def _figures(verdict: Verdict) -> list[Any]:
    """Return the figures of a verdict, and those of each checker if it is merged."""
    return [verdict.figures, *(each for each in verdict.figures.values() if isinstance(each, dict))]


def _undecided(verdict: Verdict) -> list[dict[str, Any]]:
    listed = (each.get("unknown") for each in _figures(verdict))
    return [item for items in listed if isinstance(items, list) for item in items if isinstance(item, dict)]


def _ran_out_of_steps(verdict: Verdict) -> bool:
    """Return whether more steps may decide an unknown verdict."""
    return any(item.get("what") != "bytes" for item in _undecided(verdict))


def _unconfirmed(verdict: Verdict, limit_s: float) -> Verdict:
    """Return "unknown" for a `verdict` whose other readings are not checked yet."""
    word = validity_name(verdict.valid)
    because = (
        f"the log is {word} as capsize read it, but --time-limit ended the check of other readings after {limit_s:g} s",
        "allow more time, or settle what the notes name: --field ignore=<NAME> for a field that does not matter",
    )
    figures = {UNCONFIRMED: word, "time_limit_s": limit_s}
    return replace(Verdict(NAME, {Axis.SAFETY: Finding("unknown", because)}), figures=figures)


def _stopped(last: Verdict | None, limit_s: float) -> Verdict:
    """Return "unknown", with what the `last` finished round has shown."""
    reason = f"--time-limit ended the search after {limit_s:g} s"
    if last is None:
        return Verdict(NAME, {Axis.SAFETY: Finding("unknown", (f"{reason}, before any key was decided",))})
    undecided = [item for item in _undecided(last) if "key" in item]
    total = max((each.get("keys", 0) for each in _figures(last) if isinstance(each.get("keys"), int)), default=0)
    because = [
        f"{reason}; no anomaly was found"
        + (f"; {total - len(undecided):,} of {total:,} keys are valid" if undecided else "")
    ]
    for item in undecided[:KEYS_SHOWN]:
        key = "" if item["key"] is None else f"key {plain(item['key'])}: "
        because.append(
            f"{key}undecided between positions {item['window'][0]} and {item['window'][1]}, with {item['open']} "
            f"operations open and {item['pending']} that never returned"
        )
    axes = {**last.axes, Axis.SAFETY: Finding("unknown", tuple(because))}
    return replace(last, axes=axes, figures={**last.figures, "time_limit_s": limit_s})
