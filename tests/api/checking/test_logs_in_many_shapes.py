"""One history with a stale read, with a lost write, and with neither, in many shapes: no step gives the wrong verdict.

A user who knows the log adds true options, any subset of them. With all of them the verdict must be the right one.
"""

import csv
import io
import json
import random
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from capsize.cli import invoke


class Op(NamedTuple):
    client: int
    f: str
    key: str
    value: int | None
    start: int
    end: int | None
    outcome: str = "ok"
    old: int | None = None
    swapped: bool | None = None


RIGHT = [
    Op(1, "read", "x", None, 1, 4), Op(0, "write", "x", 101, 10, 31), Op(1, "write", "y", 102, 12, 20),
    Op(1, "read", "x", 101, 33, 47), Op(2, "write", "y", 105, 34, None, "info"), Op(0, "read", "y", 102, 35, 39),
    Op(0, "cas", "x", 103, 50, 64, old=101, swapped=True), Op(1, "cas", "y", 106, 51, 70, old=999, swapped=False),
    Op(0, "write", "x", 107, 66, 67, "fail"), Op(0, "read", "x", 103, 68, 81), Op(1, "read", "y", 105, 90, 102),
    Op(0, "read", "x", 103, 92, 95),
]  # fmt: skip
STALE = [*RIGHT[:-1], RIGHT[-1]._replace(value=101)]
LOST = [*RIGHT[:-1], RIGHT[-1]._replace(value=None)]
NAMES = {
    "client": ("client", "Worker ID", "actor", "conn"), "op": ("op", "Method", "what", "fn"),
    "key": ("key", "Register", "acct", "cell", "zone", "replica"), "value": ("value", "arg", "payload", "wrote"),
    "old": ("old", "Expected", "was", "guard"), "result": ("result", "Reply", "got", "saw"),
    "found": ("swapped", "applied", "won", "hit"), "outcome": ("status", "Outcome", "fate", "how"),
    "start": ("start", "Called", "t0", "since"), "end": ("end", "Finished", "t1", "until"),
}  # fmt: skip
"""The first two names of each part are in the table."""
VERBS = (("read", "write", "cas"), ("GET", "PUT", "CAS"), ("laden", "sichern", "tauschen"), ("put", "get", "swap"))
OUTCOMES = (("ok", "fail", "info"), ("Success", "fail", "timeout"), ("LANDED", "BOUNCED", "LOST"))
TIMES = (
    (int, (None, -1, 2**63 - 1)), (lambda ms: ms / 1000 + 0.0005, (None, -1, float("inf"))),
    (lambda ms: 1_750_000_000 * 10**9 + ms * 10**6, (None, 0, 2**64 - 1)),
    (lambda ms: f"2026-03-04T09:15:00.{ms:03}+02:00", (None, "0001-01-01T00:00:00Z")),
)  # fmt: skip
"""How to write a time, and the end of a call without an answer."""


@dataclass
class Shape:
    """A way to write a history, and the options that are true of it."""

    seed: int
    options: list[tuple[str, str]] = field(default_factory=list[tuple[str, str]])

    def text(self, history: list[Op]) -> str:
        dice = random.Random(f"shapes/{self.seed}")
        self.options = []
        container = dice.choice(("table", "lines", "array", "object"))
        records = list(self._records(history, dice, nested=container != "table" and dice.random() < 0.4))
        if container == "table":
            return _table(records, dice)
        if dice.random() < 0.5:
            records = [{name: item for name, item in each.items() if item is not None} for each in records]
        if container == "lines":
            return "".join(f"{json.dumps(each)}\n" for each in dice.choice(([], [{"phase": "load"}])) + records)
        return json.dumps(
            records if container == "array" else {"seed": 1, "calls": records}, indent=dice.choice((None, 1))
        )

    def _records(self, history: list[Op], dice: random.Random, *, nested: bool) -> Iterator[dict[str, Any]]:
        names = {part: dice.choice(choices) for part, choices in NAMES.items()}
        verbs = dict(zip(VERBS[0], dice.choice(VERBS), strict=True))
        outcomes = dict(zip(OUTCOMES[0], dice.choice(OUTCOMES), strict=True))
        time, no_ends = dice.choice(TIMES)
        no_end, nothing = dice.choice(no_ends), dice.choice((None, "not found", "<void>", False))
        written = dice.choice((int, "v{}".format, "red, {}".format))
        inside, two_lines = ("key", "value", "old") if nested else (), dice.random() < 0.3
        omits_false, one_column = dice.random() < 0.3, not nested and dice.random() < 0.25
        ok_with_error = not two_lines and dice.random() < 0.3
        inverts = not omits_false and nothing is not False and dice.random() < 0.3
        names["found"] = "conflict" if inverts else names["found"]
        outcomes["info"] = outcomes["ok"] if ok_with_error else outcomes["info"]
        for part, name in names.items():
            path = f"call.{name}" if part in inside else name
            unused = (part == "result" and one_column) or (two_lines and part in ("end", "outcome"))
            if (path not in NAMES[part][:2] and not unused) or (two_lines and part == "start"):
                self.options.append(("--field", f"{part}={path}"))
        words = [(theirs, ours) for ours, theirs in (*verbs.items(), *outcomes.items()) if theirs != ours]
        words = [(theirs, ours) for theirs, ours in words if not ((two_lines or ok_with_error) and ours == "info")]
        words += [] if nothing is None else [(str(nothing), "nothing")]
        words += [("no reply", "info")] if ok_with_error else []
        words += [("Y", "false"), ("N", "true")] if inverts else []
        words += [("", "false")] if omits_false else []
        words += [("asking", "invoke")] if two_lines else []
        self.options += [("--word", f"{theirs}={ours}") for theirs, ours in words]
        timed: list[tuple[int, dict[str, Any]]] = []
        for op in history:
            value = nothing if op.value is None else written(op.value)
            asked = {"key": op.key, "value": None if op.f == "read" else value, "old": op.old and written(op.old)}
            head = {names["client"]: op.client, names["op"]: verbs[op.f]}
            call = {names[part]: item for part, item in asked.items()}
            call = {"call": call} if nested else call
            answer: dict[str, Any] = {names["found"]: op.swapped or (None if omits_false else op.swapped)}
            if inverts and op.swapped is not None:
                answer = {names["found"]: "N" if op.swapped else "Y"}
            if op.f == "read":
                answer[names["value" if one_column else "result"]] = value
            ending = {names["outcome"]: outcomes[op.outcome]}
            end = op.end
            if ok_with_error and op.outcome == "info":
                ending["error"], end = "no reply", op.start
            if not two_lines:
                times = {names["start"]: time(op.start), names["end"]: no_end if end is None else time(end)}
                timed.append((dice.randrange(100), head | call | answer | ending | times))
                continue
            timed.append((op.start, head | call | {names["outcome"]: "asking", names["start"]: time(op.start)}))
            if op.end is not None:
                timed.append((op.end, head | answer | ending | {names["start"]: time(op.end)}))
        return (record for _, record in sorted(timed, key=lambda pair: pair[0]))


def _table(records: list[dict[str, Any]], dice: random.Random) -> str:
    text, names = io.StringIO(), sorted({name for each in records for name in each})
    writer = csv.DictWriter(text, dice.sample(names, len(names)), delimiter=dice.choice(",;\t|"))
    writer.writeheader()
    writer.writerows(records)
    return dice.choice(("", "\ufeff", "Nightly run\r\n")) + text.getvalue()


def check(path: Path, options: list[tuple[str, str]], capsys: pytest.CaptureFixture[str]) -> tuple[int, str]:
    code = invoke(["check", str(path), *(text for option in options for text in option)])
    out, err = capsys.readouterr()
    assert "Traceback" not in err
    return code, "\n".join(line for line in (out + err).splitlines() if not line.startswith("  repeat"))


@pytest.mark.slow
@pytest.mark.parametrize("first", [0, *(pytest.param(first, marks=pytest.mark.long) for first in (20, 40))])
def test_no_step_gives_the_wrong_verdict(first: int, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path = tmp_path / "log"
    for shape in map(Shape, range(first, first + 20)):
        for right, history in ((0, RIGHT), (1, LOST if shape.seed % 2 else STALE)):
            path.write_text(shape.text(history), newline="")
            code, output = check(path, shape.options, capsys)
            assert code == right, (shape, path.read_text(), output)
            lies = [each for each in shape.options if each[1] in ("put=read", "get=write")]  # only its user can know
            dice = random.Random(shape.seed)
            for share in (0, 0.6, 0.9):
                given = [each for each in shape.options if each in lies or dice.random() < share]
                code, output = check(path, given, capsys)
                assert code in (right, 254, 255), (shape.seed, given, path.read_text(), output)
                assert code == right or output.endswith(f"capsize init --reader {path}"), output
                assert code == right or "capsize check" not in output
                for flag, text in re.findall(r"(--field|--word) ((?:'[^']*'|[^\s,;'])+)", output):
                    is_given = (flag, shlex.split(text)[0].rstrip(":")) in given
                    assert is_given or re.search("<.*>|=A$", text), f"{flag} {text} has no blank: {output}"
