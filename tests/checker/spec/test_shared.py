"""Changes to what the instances of a class share are noticed and undone."""

import sys
import types

import pytest

from capsize.checker.spec import shared
from capsize.checker.spec.shared import SharedState

MODULE = """
import collections, enum, functools, json
from capsize.checker.spec import shared as library

class Plan:
    rates = [1]
    def __init__(self):
        self.seats = [1]

class Mutable:
    __hash__ = None

class Level(enum.Enum):
    LOW = [1]

def counter():
    count = 0
    def bump():
        nonlocal count
        count += 1
        return count
    return bump

PLAN, MUTABLE, LOW, BUMP, NUMBER = Plan(), Mutable(), Level.LOW, counter(), 1
TABLE, TAGS, QUEUE, PAIR = {"a": 1, "b": 2}, {1}, collections.deque([1]), ([1],)
STATIC, PROPERTY, INNER, WRAPPED, UNUSED = [1], [1], [1], [1], [1]

class Base:
    inherited = [1]

class Example(Base):
    own = 1
    __hidden__ = [1]
    def method(self, default=[1], *, keyword=[1]):
        return PLAN, MUTABLE, LOW, Level, BUMP, NUMBER, TABLE, TAGS, QUEUE, PAIR, other.VALUE, library.LIMIT, json
    def __call__(self):
        return lambda: INNER
    @staticmethod
    def static():
        return STATIC
    @property
    def read(self):
        return PROPERTY
    @functools.wraps(lambda: WRAPPED)
    def wrapper(self):
        pass
"""
CODE = compile(MODULE, "example", "exec")


@pytest.fixture
def module():
    module = types.ModuleType("example")
    module.other = types.ModuleType("other")
    module.other.VALUE = 1
    exec(CODE, vars(module))
    return module


@pytest.mark.parametrize(
    ("change", "value", "name"),
    [
        ("Example.own = 2", "Example.own", "class attribute own"),
        ("del Example.own", "Example.own", "class attribute own"),
        ("Base.inherited.append(2)", "Base.inherited", "class attribute inherited"),
        ("NUMBER = True", "NUMBER", "NUMBER"),
        ("TABLE['a'] = 3", "TABLE", "TABLE"),
        ("TAGS.add(2)", "TAGS", "TAGS"),
        ("QUEUE.pop()", "QUEUE", "QUEUE"),
        ("PAIR[0].append(2)", "PAIR", "PAIR"),
        ("PLAN.seats.append(2)", "PLAN.seats", "PLAN"),
        ("Plan.rates.append(2)", "Plan.rates", "Plan.rates"),
        ("BUMP()", "BUMP.__closure__[0].cell_contents", "count"),
        ("other.VALUE = 2", "other.VALUE", "VALUE"),
        ("Example.method.__defaults__[0].clear()", "Example.method.__defaults__", "default value of method"),
        ("Example.method.__kwdefaults__['keyword'].clear()", "Example.method.__kwdefaults__", "default value"),
        *((f"{name}.clear()", name, name) for name in ("STATIC", "PROPERTY", "INNER", "WRAPPED")),
    ],
)
def test_a_change_is_named_and_undone(module, change, value, name):
    state, before = SharedState(module.Example), repr(eval(value, vars(module)))
    with state.watched():
        assert state.reset() == []
        exec(change, vars(module))
    assert name in state.changed
    assert repr(eval(value, vars(module))) == before


@pytest.mark.parametrize("change", ["UNUSED.clear()", "Example.__hidden__.clear()", "LOW.value.clear()"])
def test_what_the_class_does_not_own_is_left_alone(module, change):
    state = SharedState(module.Example)
    with state.watched():
        exec(change, vars(module))
    assert state.changed is None


def test_the_variables_of_libraries_are_left_alone(module, monkeypatch):
    monkeypatch.setattr(shared, "LIMIT", 1, raising=False)
    module.Example.borrowed = pytest.approx
    state = SharedState(module.Example)
    with state.watched():
        shared.LIMIT = 2
        monkeypatch.setattr(sys.modules[pytest.approx.__module__], "Decimal", None)
    assert state.changed is None


def test_the_first_change_is_remembered_and_an_inner_block_undoes_nothing(module):
    state = SharedState(module.Example)
    with state.watched():
        with state.watched():
            module.NUMBER = 2
        assert module.NUMBER == 2
        state.reset()
        module.TAGS.clear()
    assert "NUMBER" in state.changed


def test_a_list_and_a_set_differ_in_whether_their_order_counts(module):
    module.TAGS, module.INNER = {0, 8}, [0, 8]
    state = SharedState(module.Example)
    with state.watched():
        module.TAGS.clear()
        module.TAGS.update([8, 0])
        module.INNER.reverse()
        assert state.reset() == ["the global variable INNER"]


def test_hashable_objects_are_constants_and_containers_only_on_request(module):
    state = SharedState(module.Example)
    assert state.constants == {id(module.PLAN)}
    state.keep_containers()
    with state.watched():
        assert {id(module.PLAN), id(module.TABLE)} <= state.constants
        assert id(module.MUTABLE) not in state.constants


def test_only_so_many_objects_are_watched(module, monkeypatch):
    monkeypatch.setattr(shared, "MAX_OBJECTS", 2)
    assert SharedState(module.Example).constants == set()
