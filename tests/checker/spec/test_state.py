"""Snapshots of ordinary mutable Python."""

import copy
import enum
import json
from collections import Counter, OrderedDict, defaultdict, deque, namedtuple
from dataclasses import dataclass, field
from decimal import Decimal

import pytest

from capsize.checker.spec.state import OrderMatters, Saver, restore
from capsize.spec import Spec


@dataclass
class Job:
    tags: list = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class Name:
    text: str


class Level(enum.IntEnum):
    NONE = 0


def snapshot(unordered=(), **attributes):
    instance = Spec()
    vars(instance).update(attributes)
    return Saver(unordered).save(instance)


@pytest.mark.parametrize(
    "value",
    [
        {"b": [1, {2}], "a": (True, None), (1, 2): frozenset({(3,)})},
        deque([[1]], maxlen=2),
        defaultdict(lambda: [0], a=[1]),
        Counter("baab"),
        OrderedDict(b=1, a=2),
        {Name("a"): Job(["x"])},
        namedtuple("Pair", "a b")(1, [2]),
        Decimal("1.50"),
        bytearray(b"a"),
    ],
    ids=lambda value: type(value).__name__,
)
def test_a_value_is_restored_as_it_was(value):
    restored = restore(Spec, snapshot(x=value)).x
    assert repr(restored) == repr(value)
    assert restored is not value
    assert {snapshot(x=restored)} == {snapshot(x=value)}


@pytest.mark.parametrize("unordered", [(), ("by_name",)])
def test_aliases_and_cycles_are_kept(unordered):
    job = Job()
    job.tags.append(job)
    restored = restore(Spec, snapshot(unordered, by_name={"a": job}, queue=[job]))
    assert restored.by_name["a"] is restored.queue[0] is restored.queue[0].tags[0]


def test_states_that_may_behave_differently_are_not_equal():
    shared = []
    assert snapshot(x=[shared, shared]) != snapshot(x=[[], []])
    assert len({snapshot(x=[value]) for value in (False, 0, 0.0, -0.0, Level.NONE)}) == 5
    assert snapshot(x={1: 0, 2: 0}) != snapshot(x={2: 0, 1: 0})
    assert snapshot("x", x={1: 0, 2: 0}) == snapshot("x", x={2: 0, 1: 0})


@pytest.mark.parametrize(
    "look",
    [
        list,
        dict,
        reversed,
        str,
        json.dumps,
        copy.copy,
        copy.deepcopy,
        Counter,
        OrderedDict,
        lambda x: {**x},
        lambda x: {} | x,
        lambda x: x.popitem(),
        lambda x: x.values(),
        lambda x: snapshot(y=x),
    ],
)
def test_every_look_at_an_ignored_order_is_noticed(look):
    with pytest.raises(OrderMatters):
        look(restore(Spec, snapshot("x", x={"a": [1], "b": [2]})).x)


def test_values_that_are_restored_on_demand_can_be_changed():
    table = restore(Spec, snapshot("x", x={name: [0] for name in "abcde"})).x
    table["a"].append(1)
    table.get("b").append(2)
    table.setdefault("c", []).append(3)
    assert table.pop("d") == [0]
    assert snapshot("x", x=table) == snapshot("x", x={"a": [0, 1], "b": [0, 2], "c": [0, 3], "e": [0]})


def test_objects_with_equal_attributes_stay_apart():
    thing = type("Thing", (), {})
    assert len(restore(Spec, snapshot(x={thing(), thing()})).x) == 2
    assert snapshot("x", x={thing(): 1, thing(): 1}) != snapshot("x", x={thing(): 1})
