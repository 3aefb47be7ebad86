"""Answers that are lists or objects get the same verdict in each format."""

import csv
import json
import random
import re
from pathlib import Path
from typing import Any

import pytest

from capsize.cli import invoke

Steps = list[tuple[str, Any, Any]]
FORMATS = ("records", "csv", "capsize", "events", "jepsen json", "edn")


def write(path: Path, format: str, steps: Steps) -> None:
    """Write operations (f, value, result) that follow each other."""
    lines: list[dict[str, Any]] = [{"capsize": "history", "version": 1}] if format == "capsize" else []
    for client, (f, value, result) in enumerate(steps):
        start, end = 10 * client + 1, 10 * client + 5
        if format in ("records", "csv"):
            lines.append({"client": client, "op": f, "value": value, "result": result, "start": start, "end": end})
            continue
        time = "time_ns" if format == "capsize" else "time"
        call = {"process": client, "type": "invoke", "f": f, "value": value, time: start}
        answer = {} if result is None else {"result" if format in ("capsize", "events") else "value": result}
        lines += [call, call | {"type": "ok", time: end} | answer]
    with path.open("w") as file:
        if format == "csv":
            rows = ([json.dumps(c) if isinstance(c, list | dict) else c for c in line.values()] for line in lines)
            csv.writer(file).writerows([lines[0], *rows])
        else:
            file.writelines((as_edn(line) if format == "edn" else json.dumps(line)) + "\n" for line in lines)


def as_edn(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f":{name} {as_edn(item)}" for name, item in value.items()) + "}"
    return "nil" if value is None else json.dumps(value)


def appends(items: Any, *answers: Any) -> Steps:
    return [("append", item, answer) for item, answer in zip(items, answers, strict=True)]


JOBS = [("enqueue", {"job": 7, "to": "mail"}, None), ("enqueue", {"job": 8, "to": "mail"}, None)]
CASES = {
    "a queue of objects": ([*JOBS, ("dequeue", None, {"to": "mail", "job": 7})], 0),
    "an invented object": ([*JOBS, ("dequeue", None, {"job": 9, "to": "mail"})], 1),
    "whole lists": (appends([1, 2, 3], [1], [1, 2], [1, 2, 3]), 0),
    "a list that lost an item": ([*appends([1, 2, 3], [1], [1, 2], [1, 3]), ("read", None, [1, 2, 3])], 1),
    "a list without its own item": (appends([1, 2, 3], [1], [1, 2], [1, 2]), 1),
    "lists of texts": (appends("abc", ["a"], ["a", "b"], ["b", "a", "c"]), 1),
    "whole texts": ([*appends("abc", "a", "ab", "abc"), ("get", None, "abc")], 0),
    "a text that began anew": ([*appends("abc", "a", "ab", "c"), ("get", None, "abc")], 1),
    "echoes": ([*appends("abc", "a", "b", "c"), ("get", None, "abc")], 0),
}


@pytest.mark.parametrize("format", FORMATS)
@pytest.mark.parametrize("name", CASES)
def test_the_answers_are_checked(name: str, format: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    steps, code = CASES[name]
    write(tmp_path / "log", format, steps)
    assert invoke(["check", str(tmp_path / "log")]) == code
    assert "not checked" not in capsys.readouterr().out


@pytest.mark.parametrize(
    ("items", "answers", "options"),
    [
        ([1, 2, 3], [[1, 1], [1, 2], [1, 3]], []),
        ([1, 1, 1, 2], [[], [1], [1, 1], [1, 1, 1]], []),
        ([1, 2, 3, 4, 5], [[1], [1, 2], [1], [1, 2], [2]], []),
        ([1, 2, 3], [[1], [1, 2], [1, 3]], ["--field", "ignore=previous"]),
    ],
    ids=["term and index", "the list before", "the nodes that acknowledged", "ignored"],
)
def test_other_answers_of_appends_are_no_anomaly(items: list, answers: list, options: list, tmp_path: Path) -> None:
    write(tmp_path / "log", "records", [*appends(items, *answers), ("read", None, items)])
    assert invoke(["check", str(tmp_path / "log"), *options]) == 0


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
def test_concurrent_appends_are_valid_until_two_of_them_take_the_same_place(seed: int, tmp_path: Path) -> None:
    rng = random.Random(seed)
    records = [
        {"client": item, "op": "append", "value": item, "result": list(range(item + 1))}
        | {"start": 100 + 10 * item - rng.randint(1, 25), "end": 100 + 10 * item + rng.randint(1, 25)}
        for item in range(8)
    ]
    for code in (0, 1):
        (tmp_path / "log").write_text(json.dumps(records))
        assert invoke(["check", str(tmp_path / "log")]) == code
        del records[2 + seed]["result"][-2]


def test_the_answer_of_an_append_has_its_line_and_client(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    write(tmp_path / "log", "records", appends([1, 2, 3], [1], [1, 2], [1, 3]))
    assert invoke(["check", str(tmp_path / "log")]) == 1
    assert re.search(r"append 2 .*line 2.*\n.*\(2\) .*line 3", capsys.readouterr().out)
