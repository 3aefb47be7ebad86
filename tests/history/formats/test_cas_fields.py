"""Sound and broken histories with every combination of the fields around a cas.

Each gets the verdict of an independent judge, or a refusal whose advice leads to it.
"""

import csv
import io
import json
import random
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import product, starmap
from pathlib import Path
from typing import Any

import pytest

from capsize import api
from capsize.errors import CapsizeError

FORMS = ("json", "csv", "edn", "json events", "edn events", "edn pairs", "csv events")
FLAGS = (
    *product(("applied", "swapped", "ok", "success", "result"), ("all", "successes", "failures")),
    ("error", "failures"),
    ("found", "all"),
    ("previous", "all"),
)
"""What says whether a cas swapped, and which cas have it."""
FOUND = (None, *product(("found", "exists"), ("all", "successes", "failures", "filler")))
PREVIOUS = (None, *product(("previous", "current"), ("all", "successes", "failures", "after")))
UNKNOWN: Any = object()


@dataclass(frozen=True)
class Op:
    """An operation with all that the server knew: it found the value `before`."""

    f: str
    key: str
    before: Any
    old: Any = None
    new: Any = None

    @property
    def swapped(self) -> bool:
        return bool(self.before == self.old)


@dataclass(frozen=True)
class Shape:
    """How a program logs. `nulls`: it writes null instead of leaving a field out."""

    form: str
    flag: tuple[str, str]
    found: tuple[str, str] | None
    previous: tuple[str, str] | None
    nulls: bool

    def fields(self, op: Op) -> dict[str, Any]:
        """Return the fields of an operation's answer."""
        fields: dict[str, Any] = {}
        name, rows = self.flag
        if op.f != "cas":
            fields |= {name: True} if name in ("ok", "success") and rows == "all" else {}
            return fields | ({self.found[0]: op.before is not None} if self.found and op.f == "read" else {})
        if name == "error":
            fields["error"] = None if op.swapped else "precondition"
        elif name != "previous":
            fields[name] = op.swapped if has(rows, op) else None
        if self.found:
            name, rows = self.found
            fields[name] = False if rows == "filler" else op.before is not None if has(rows, op) else None
        if self.previous:
            name, rows = self.previous
            fields[name] = op.new if rows == "after" and op.swapped else op.before if has(rows, op) else UNKNOWN
        if self.nulls:
            return {name: None if item is UNKNOWN else item for name, item in fields.items()}
        return {name: item for name, item in fields.items() if item is not None and item is not UNKNOWN}

    def shows_its_fields(self, ops: list[Op]) -> bool:
        """Return whether the log has a value in each field, so that a reader can know of it."""
        shown = {name for op in ops if op.f == "cas" for name, item in self.fields(op).items() if item is not None}
        if self.flag[0] == "previous" and not any(op.f == "cas" and op.swapped for op in ops):
            return False
        named = [self.flag[0]] if self.flag[0] != "previous" else []
        return shown.issuperset([*named, self.previous[0]] if self.previous else named)

    def true_options(self) -> list[str]:
        """Return the options that the program's author would agree to, the most telling first."""
        name, rows = self.flag
        options = ["--word precondition=false"] if name == "error" else []
        if name in ("ok", "success", "found", "result"):
            options += [f"--field applied={name}", "--word false=false"]
        if self.previous:
            options.append(f"--field previous={self.previous[0]}")
        if self.found and self.found[1] in ("all", "failures"):
            options.append(f"--field found={self.found[0]}")
        if name == "previous":
            options.append("--word =nothing")
        elif name not in ("error", "found") and rows != "all":
            options.append(f"--word ={'false' if rows == 'successes' else 'true'}")
        if self.previous and self.previous[1] != "successes":
            options.append("--word null=nothing")
        if name == "error":
            options += ["--field applied=type", "--word =true"]
        if name in ("ok", "success") and rows == "all":
            options.append("--word =true")
        options += [f"--word v{number}=value" for number in range(30)]
        ignored = [f"--field ignore={self.found[0]}"] if self.found else []
        ignored.append("--field ignore=previous")
        return [*options, "--field outcome=type", *ignored]

    def text(self, ops: list[Op]) -> str:
        records = [record for at, op in enumerate(ops) for record in self._records(op, 10 * at)]
        if self.form.startswith("json"):
            return "".join(json.dumps(record) + "\n" for record in records)
        if self.form.startswith("edn"):
            return "".join(f"{{{', '.join(f':{k} {edn(k, v)}' for k, v in each.items())}}}\n" for each in records)
        text = io.StringIO()
        writer = csv.DictWriter(text, list(dict.fromkeys(name for record in records for name in record)))
        writer.writeheader()
        writer.writerows(records)
        return text.getvalue()

    def _records(self, op: Op, time: int) -> Iterator[dict[str, Any]]:
        fields, read = self.fields(op), op.before if op.f == "read" else op.new
        if " " not in self.form or self.form == "csv events":
            call = {"client": 0, "op": op.f, "key": op.key, "expected": op.old, "value": op.new}
            answer = {"result": read} if op.f == "read" else {}
            if self.form == "csv events":
                yield call | {"type": "invoke", "time": time}
                yield (
                    {"client": 0, "op": op.f, "type": "fail" if fields.get("error") else "ok", "time": time + 5}
                    | answer
                    | fields
                )
            else:
                yield call | {"start": time, "end": time + 5} | answer | fields
            return
        asked, answered = ([op.old, op.new],) * 2 if op.f == "cas" else (op.new, read)
        for kind, value, more in (("invoke", asked, {}), ("fail" if fields.get("error") else "ok", answered, fields)):
            keyed = {"value": [op.key, value]} if self.form == "edn pairs" else {"key": op.key, "value": value}
            yield {"process": 0, "type": kind, "f": op.f} | keyed | more


def has(rows: str, op: Op) -> bool:
    return rows in ("all", "after") or rows == ("successes" if op.swapped else "failures")


def edn(name: str, item: Any) -> str:
    if name in ("type", "f", "op", "error") and item:
        return f":{item}"
    return json.dumps(item).replace("null", "nil")


def is_sound(ops: list[Op], shape: Shape) -> bool:
    """The judge: replay the operations, and compare all that the log says with a dictionary."""
    state: dict[str, Any] = {}
    for op in ops:
        truth = replace(op, before=state.get(op.key))
        if shape.fields(truth) != shape.fields(op) or (op.f == "read" and truth != op):
            return False
        if op.f in ("write", "delete") or (op.f == "cas" and op.swapped):
            state[op.key] = op.new
    return True


def history(dice: random.Random, *, broken: bool) -> list[Op]:
    """Return the operations of a server. If it is `broken`, the last cas meets an earlier state of its key."""
    values = iter(dice.choice((range(1, 99), [f"v{n}" for n in range(99)])))
    states: dict[str, list[Any]] = {"a": [None], "b": [None]}
    kinds = [
        "write",
        "read",
        *dice.choices(("cas", "cas", "cas", "write", "read", "delete"), k=dice.randrange(9)),
        "cas",
    ]
    ops: list[Op] = []
    for at, f in enumerate(kinds):
        key = "a" if at in (0, 1, len(kinds) - 1) else dice.choice("aab")
        past = states[key]
        before = dice.choice(past[:-1]) if broken and at == len(kinds) - 1 else past[-1]
        old = dice.choice((before, past[-1], dice.choice(past), next(values))) if f == "cas" else None
        ops.append(op := Op(f, key, before, old, next(values) if f in ("write", "cas") else None))
        if f in ("write", "delete") or (f == "cas" and op.swapped):
            past.append(op.new)
    return ops


def offered(message: str) -> set[str]:
    """Return the options in a message, with each choice for their blanks."""
    options: set[str] = set()
    message = message.replace("<NAME>", "<ok|success|result|current>")
    for flag, text in re.findall(r"(--field|--word) ((?:'[^']*'|[^\s,;'])+)", message):
        parts = [part.strip("<>").split("|") for part in shlex.split(text)[0].rstrip(":").split("=")]
        options |= {f"{flag} {'='.join(choice)}" for choice in product(*parts)}
    return options


def verdict(path: Path, shape: Shape, options: list[str]) -> tuple[bool | None, list[str]]:
    """Return the verdict that a user gets by following the advice, and what capsize said on the way."""
    said: list[str] = []
    for _ in range(9):
        given = {
            flag: [each.split()[1] for each in options if each.startswith(f"--{flag}")] for flag in ("field", "word")
        }
        try:
            result = api.check(path, **given)
        except CapsizeError as refusal:
            said.append(f"{options}: {refusal}")
            advice = [each for each in shape.true_options() if each in offered(str(refusal)) and each not in options]
            if not advice:
                break
            options = [*options, advice[0]]
        else:
            return result.is_valid, [*said, f"{options}: {result}"]
    return None, said


def shapes() -> Iterator[Shape]:
    for shape in starmap(Shape, product(FORMS, FLAGS, FOUND, PREVIOUS, (False, True))):
        name = shape.flag[0]
        lacks_flag = name == "previous" and (shape.previous is None or shape.previous[1] != "all")
        if not lacks_flag and not (name == "found" and shape.found):
            yield shape


def wrong_verdicts(seed: int, shape: Shape, path: Path) -> Iterator[str]:
    dice = random.Random(seed)
    for broken in (False, True):
        ops = next(ops for _ in range(999) if shape.shows_its_fields(ops := history(dice, broken=broken)))
        path.write_text(shape.text(ops))
        known = [each for each in shape.true_options() if re.search("precondition|applied=(ok|su)|previous=", each)]
        got, said = verdict(path, shape, [each for each in known if dice.random() < 0.5])
        if got != (right := is_sound(ops, shape)):
            yield f"{shape}: {got} instead of {right}\n{path.read_text()}" + "\n".join(said)


@pytest.mark.parametrize(
    ("seed", "count"),
    [
        (0, 12),
        pytest.param(1, 250, marks=pytest.mark.slow),
        *(pytest.param(seed, 250, marks=pytest.mark.long) for seed in (2, 3)),
    ],
)
def test_each_log_gets_its_verdict_or_advice_that_leads_to_it(seed, count, tmp_path):
    dice = random.Random(seed)
    for shape in dice.sample(list(shapes()), count):
        for problem in wrong_verdicts(dice.randrange(10**6), shape, tmp_path / "log"):
            pytest.fail(problem)
