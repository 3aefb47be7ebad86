"""One call of the API never affects the next, and it takes a class itself."""

import asyncio
import decimal
import importlib
import json
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from textwrap import dedent

import pytest

from capsize import api
from capsize.api.listener import Listener, called_by
from capsize.api.run_config import config_of_options
from capsize.class_loader import load_class
from capsize.class_loader.scope import isolated
from capsize.errors import UsageError
from capsize.spec import Spec, command, query
from capsize.test.interrupts import innermost

SEATS = """
    from capsize.spec import Spec, command, query
    {imports}
    class Seats(Spec):
        def __init__(self): self.sold = 0
        @command
        def buy(self):
            self.sold = min(self.sold + 1, {limit})
        @query
        def show(self): return self.sold
"""


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    """The history of a server that has sold two seats."""
    monkeypatch.chdir(tmp_path)
    lines = [{"capsize": "history", "version": 1}]
    for f, result in (("buy", None), ("buy", None), ("show", 2)):
        for kind in ("invoke", "ok"):
            lines.append({"time_ns": len(lines), "process": 0, "type": kind, "f": f, "value": {}, "result": result})
    Path("h.jsonl").write_text("".join(f"{json.dumps(line)}\n" for line in lines))


def project(name, rules, imports="from seat_rules import LIMIT", limit="LIMIT"):
    Path(name).mkdir(exist_ok=True)
    Path(name, "seat_spec.py").write_text(dedent(SEATS).format(imports=imports, limit=limit))
    Path(name, "seat_rules.py").write_text(rules)
    return f"{name}/seat_spec.py:Seats"


def is_valid(model, history="h.jsonl"):
    return api.check(history, model=model).is_valid


@pytest.mark.parametrize(
    "how", [{}, {"imports": "", "limit": "__import__('seat_rules').LIMIT"}], ids=["at the top", "in a method"]
)
def test_each_project_gets_its_own_neighbours_and_leaves_nothing_behind(how):
    before = list(sys.path), list(sys.meta_path)
    assert [is_valid(project(name, f"LIMIT = {limit}", **how)) for name, limit in (("a", 2), ("b", 1))] == [True, False]
    assert (sys.path, sys.meta_path) == before
    assert "seat_rules" not in sys.modules


def test_a_neighbour_may_be_edited_within_a_second():
    assert [is_valid(project("a", f"LIMIT = {limit}")) for limit in (2, 1, 2)] == [True, False, True]


def test_a_module_is_found_in_the_folder_of_each_call(tmp_path, monkeypatch):
    for name, limit in (("a", 2), ("b", 1)):
        project(tmp_path / name, f"LIMIT = {limit}")
        monkeypatch.chdir(tmp_path / name)
        assert is_valid("seat_spec:Seats", "../h.jsonl") is (limit == 2)


def test_the_modules_of_the_program_stay_and_hide_no_neighbour(monkeypatch):
    project("a", "LIMIT = 2")
    monkeypatch.syspath_prepend("a")
    own = importlib.import_module("seat_rules")
    try:
        assert not is_valid(project("b", "LIMIT = 1"))
        own.LIMIT = 1
        assert not is_valid("a/seat_spec.py:Seats")
        assert sys.modules["seat_rules"] is own
    finally:
        del sys.modules["seat_rules"]


def test_a_neighbour_hides_no_library():
    model = project("a", "", imports="import wsgiref.types, mdurl", limit="2")
    for name in ("wsgiref", "mdurl"):
        Path(f"a/{name}.py").write_text("raise ImportError")
    assert is_valid(model)


@pytest.mark.parametrize("imports", ["from trace import LIMIT", "import trace; LIMIT = trace.LIMIT"])
def test_a_neighbour_is_meant_if_the_library_of_its_name_lacks_the_import(imports):
    model = project("a", "", imports=imports)
    Path("a/trace.py").write_text("LIMIT = 2")
    assert is_valid(model)
    assert hasattr(importlib.import_module("trace"), "Trace")


def test_a_module_that_the_program_has_imported_is_not_loaded_again(monkeypatch):
    project(".", "CALLS = []", imports="from seat_rules import CALLS; CALLS.append(1)", limit="2")
    monkeypatch.syspath_prepend(".")
    own = importlib.import_module("seat_spec")
    try:
        assert is_valid("seat_spec:Seats")
        assert (sys.modules["seat_spec"], own.CALLS) == (own, [1])
    finally:
        del sys.modules["seat_spec"], sys.modules["seat_rules"]


def test_the_rounding_of_a_module_holds_in_every_thread_and_only_for_its_class():
    rules = "import decimal; decimal.getcontext().rounding = decimal.ROUND_UP"
    model = project("a", rules, "import decimal, seat_rules", "int(decimal.Decimal('1.1').to_integral())")
    assert is_valid(model)
    assert decimal.getcontext().rounding == decimal.ROUND_HALF_EVEN
    with ThreadPoolExecutor() as pool:
        assert pool.submit(is_valid, model).result()
        cls = isolated(load_class)(model, flag="--model", what="model")
        assert pool.submit(is_valid, cls).result()


def seats(limit):
    class Seats(Spec):
        sold = 0

        @command
        def buy(self):
            self.sold = min(self.sold + 1, limit)

        @query
        def show(self):
            return self.sold

    return Seats


def test_a_class_itself_is_the_model_even_if_no_name_leads_to_it():
    assert [is_valid(seats(limit)) for limit in (2, 1)] == [True, False]
    assert "test_isolation.py:Seats" in api.check("h.jsonl", model=seats(2)).repeat
    with pytest.raises(UsageError, match=r"model: .* expected a name, or a class itself"):
        is_valid(seats(2)())


def test_a_function_itself_is_the_checker():
    def nothing_is_sold(history):
        return [api.Anomaly("sold", ("a seat was sold",), (op,)) for op in history if op.f == "buy"]

    assert api.check("h.jsonl", checker=nothing_is_sold).verdict.anomalies[0].name == "sold"


@isolated
def test_a_run_takes_classes():
    cls = seats(2)
    config = config_of_options({"workload": cls})
    assert load_class(config.workload, flag="--workload", what="workload") is cls


def test_a_refused_class_is_left_as_it_was_and_refused_again():
    class Shared(seats(2)):
        buyers = set()  # noqa: RUF012

        def buy(self):
            self.buyers.add("somebody")

    for _ in range(2):
        with pytest.raises(UsageError, match="changes the class attribute buyers"):
            is_valid(Shared)
    assert Shared.buyers == set()


def test_ctrl_c_ends_a_coroutine_at_once():
    went_on = []

    async def main():
        with called_by(Listener()):
            list(innermost.values())[-1].end("SIGINT")
        went_on.append(True)

    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            asyncio.run(main())
    finally:
        signal.signal(signal.SIGINT, before)
    assert not went_on
