"""A user's own workload and checker, from a file outside capsize, are loaded, tried, and used for a stored run."""

import json
import re
import sys
from pathlib import Path

import pytest
from mentions import mentions

from capsize.cli import invoke
from capsize.errors import CapsizeError, UsageError
from capsize.workloads.framework import loading

SOURCE = """
import pathlib
from capsize.workloads import Anomaly, Invocation, Workload

pathlib.Path("imported").touch()

def total(history):
    \"\"\"Money was made or lost.\"\"\"
    for op in history:
        if op.f == "read" and op.outcome == "ok" and sum(op.result) != 20:
            yield Anomaly("wrong-total", f"{op.node} showed {op.result}", op)

class Bank(Workload):
    checkers = (total,)
    def requests(self, thread: OnlyForTypeCheckers):
        for rng, bank, _ in self.draws(thread):
            yield Invocation("read", bank) if rng.random() < 0.5 else Invocation("move", bank, 1)
    def on_map(self, op, held, process):
        one, other = held or (10, 10)
        return ((one - op.value, other + op.value), None) if op.f == "move" else (held, (one, other))

class Silent(Bank):
    requests = Workload.requests

class Unjudged(Bank):
    checkers = ()

class Lone(Bank):
    checkers = total

class Wordless(Bank):
    reads = "read"

class Broken(Bank):
    def on_map(self, op, held, process):
        return held.nothing

class Leaking(Bank):
    def on_map(self, op, held, process):
        one, other = held or (10, 10)
        return ((one, other + 1), None) if op.f == "move" else (held, (one, other))

class Talking(Bank):
    def requests(self, thread):
        yield "read"
"""


@pytest.fixture(autouse=True)
def _folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "bank.py").write_text(SOURCE)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.delitem(sys.modules, "bank", raising=False)


@pytest.mark.parametrize(
    ("word", "facts"),
    [
        ("regster", ("--workload:", "unknown workload", "'regster'", "'register'")),
        ("bnak.py:Bank", ("--workload:", "there is no file bnak.py")),
        ("bank:Bnk", ("--workload:", "bank", "no class", "'Bnk'", "'Bank'")),
        ("bank:total", ("--workload:", "bank:total", "not a Workload", "expected class")),
        ("bank:Silent", ("--workload:", "bank:Silent", "requests(self, thread)", "missing")),
        ("bank:Unjudged", ("no checker", "model", "checkers = (my_checker,)")),
        ("bank:Lone", ("checkers", "not a tuple", "(my_checker,)")),
        ("bank:Wordless", ("reads", "'read'", "tuple", "('read',)")),
        ("bank:Broken", ("AttributeError", "'NoneType'", "'nothing'", "bank.py:36")),
        ("bank:Leaking", ("single client", "correct map", "wrong-total", "key 2", "n1 showed")),
        ("bank:Talking", ("first request", "'read'", "Invocation")),
    ],
)
def test_what_cannot_be_used_is_told_in_one_line_before_anything_is_started(word: str, facts: tuple[str, ...]) -> None:
    with pytest.raises(CapsizeError) as error:
        loading.make(word, 7, 2)
    assert mentions(str(error.value), *facts)
    assert "\n" not in str(error.value)


def test_it_is_named_after_its_class_and_needs_the_map_that_it_is_built_on() -> None:
    workload = loading.make("bank:Bank", 7, 2)
    assert (workload.name, workload.needs) == ("bank", {"read", "cas"})
    assert [judge.name for judge in workload.judges()] == ["total"]


def history(tmp_path: Path, *totals: tuple[int, int]) -> Path:
    """Write a file in which each of these is written to one key, and read."""
    lines: list[dict[str, object]] = []
    for accounts in totals:
        for f, value, result in (("write", accounts, None), ("read", None, accounts)):
            common = {"process": 0, "f": f, "key": 1, "value": value, "node": "n1"}
            lines += [{**common, "type": "invoke"}, {**common, "type": "ok", "result": result}]
    path = tmp_path / "history.jsonl"
    stamped = [{"index": at, "time_ns": at, **line} for at, line in enumerate(lines)]
    path.write_text("".join(json.dumps(line) + "\n" for line in [{"capsize": "history", "version": 1}, *stamped]))
    return path


def test_a_file_is_judged_by_a_function_and_by_all_that_judges_a_workload(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = history(tmp_path, (10, 10), (9, 10), (9, 10))
    for word in ("bank:total", "bank:Bank"):
        assert invoke(["check", str(path), "--checker", word]) == 1
        out = capsys.readouterr().out
        assert "wrong-total  key 1: n1 showed (9, 10)" in out
        assert "more" not in out, "the first of each key says it all"
        assert f"--checker {word} " in out.splitlines()[-1]
    assert invoke(["check", str(history(tmp_path, (10, 10), (9, 11))), "--checker", "bank:total"]) == 0


def test_a_run_of_the_store_is_judged_by_it_again_once_a_person_has_named_it(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    history(tmp_path, (10, 10), (9, 10))
    (tmp_path / "run.json").write_text(json.dumps({"config": {"workload": "bank:Bank", "faults": [], "seed": 7}}))
    assert invoke(["check", str(tmp_path)]) == 2
    out = capsys.readouterr().out
    (command,) = re.findall(r"not checked by its workload bank:Bank, .*; use capsize (check .*)", out)
    assert invoke(["check", str(tmp_path), "--write"]) == 254
    assert "was checked by bank:Bank; add --checker bank:Bank" in capsys.readouterr().err
    assert not Path("imported").exists(), "no code is run because a file names it"
    assert invoke(command.split()) == 1
    assert "wrong-total  key 1: n1 showed (9, 10)" in capsys.readouterr().out
    (tmp_path / "bank.py").unlink()
    sys.modules.pop("bank", None)
    assert invoke(command.split()) == 254
    (line,) = capsys.readouterr().err.splitlines()
    assert line.startswith("capsize: --checker: ")
    assert mentions(line, "unknown module", "'bank'", "installed", "folder")


def test_a_run_of_a_built_in_workload_is_judged_by_a_checker_of_ones_own_too(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    history(tmp_path, (10, 10), (9, 10))
    (tmp_path / "run.json").write_text(json.dumps({"config": {"workload": "register", "faults": [], "seed": 7}}))
    assert invoke(["check", str(tmp_path)]) == 2, "the run was cut short; nothing contradicts"
    assert "wrong" not in capsys.readouterr().out
    assert invoke(["check", str(tmp_path), "--checker", "bank:total"]) == 1
    assert "wrong-total  key 1: n1 showed (9, 10)" in capsys.readouterr().out


@pytest.mark.parametrize("member", ["on_answer = 3", "def on_answer(self): ..."])
def test_a_member_of_the_wrong_kind_is_refused(member: str, tmp_path: Path) -> None:
    (tmp_path / "mine.py").write_text(
        f"from capsize.workloads import WORKLOADS\nclass Mine(WORKLOADS['register']):\n  {member}"
    )
    with pytest.raises(UsageError, match="on_answer must be a method that accepts"):
        loading.make(f"{tmp_path}/mine.py:Mine", 1, 1)
