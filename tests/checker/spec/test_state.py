"""Snapshots of ordinary mutable Python."""

import copy
import enum
import itertools
import json
from collections import Counter, OrderedDict, defaultdict, deque, namedtuple
from dataclasses import dataclass, field
from decimal import Decimal

import pytest

from capsize.checker.spec.ids import IdTable, Substitution
from capsize.checker.spec.state import NODE_COST, OrderMatters, Saver, restore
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


class Packed:
    def __init__(self, text):
        self.text = text

    def __getstate__(self):
        return self.text

    def __setstate__(self, state):
        self.text = state.upper()


def test_an_object_may_say_how_it_is_copied():
    assert restore(Spec, snapshot(x=Packed("a"))).x.text == "A"
    assert vars(restore(Spec, snapshot(x=Packed(None))).x) == {}


def test_code_constants_and_members_of_enums_are_not_copied():
    constant, instance = Job(), Spec()
    instance.x = [constant, object(), len, dict.fromkeys, json, Job, snapshot, Level.NONE, True, 1.5]
    restored = restore(Spec, Saver(constants={id(constant)}).save(instance)).x
    assert all(one is other for one, other in zip(restored, instance.x, strict=True))


@pytest.mark.parametrize("value", [[], set(), {}, Job()])
@pytest.mark.parametrize("unordered", [(), ("x",)])
def test_two_references_to_one_object_stay_so(value, unordered):
    restored = restore(Spec, snapshot(unordered, x={"a": value, "b": (value,)}))
    assert restored.x["a"] is restored.x["b"][0]
    assert restored.x["a"] is not value


def test_a_container_may_contain_itself():
    items, things, table = [], set(), {}
    items.append(items)
    things.add(thing := type("Thing", (), {})())
    thing.things, table["a"] = things, table
    restored = restore(Spec, snapshot(items=items, things=things, table=table))
    assert restored.items[0] is restored.items
    assert next(iter(restored.things)).things is restored.things
    assert restored.table["a"] is restored.table


def test_the_order_counts_in_lists_and_tuples_but_not_in_sets():
    assert snapshot(x=[(1,), (2,)]) != snapshot(x=[(2,), (1,)])
    assert snapshot(x=(1, 2)) != snapshot(x=(2, 1))
    for kind, items in itertools.product((set, frozenset), ([0, 8], [0.0, 8.0])):
        assert snapshot(x=kind(items)) == snapshot(x=kind(items[::-1]))


def test_a_value_of_a_table_is_restored_only_when_it_is_read():
    def cost(table):
        instance, saver = Spec(), Saver("x")
        instance.x = table
        saver.save(instance)
        return saver.size

    table = restore(Spec, snapshot("x", x={"a": [0] * 99, (1,): 0})).x
    assert cost(table) < 99
    assert dict(table.unordered_items()) == {"a": [0] * 99, (1,): 0}
    assert cost(table) > 99


def test_the_size_counts_leaves_and_containers():
    instance, saver = Spec(), Saver()
    instance.x = {"a": [1, 2, 3]}
    saver.save(instance)
    assert saver.size == 5 + 2 * NODE_COST


def test_a_table_keeps_self_and_unknown_ids_within_reach():
    table, instance = IdTable(bool), Spec()
    job = table.unknown("job", 0, 0, is_increasing=False)
    stand_in = job.stand_in(is_guarded=True)
    instance.x = {"self": [instance], "in list": [stand_in], "plain": stand_in, "other": [[0] * 99], stand_in: 1}
    for bindings in ({}, {job: "j"}):
        saver = Saver("x", (), Substitution(table, bindings))
        instance = restore(Spec, saver.save(instance))
    assert saver.size < 99
    assert dict(instance.x.unordered_items()) == {
        "self": [instance], "in list": ["j"], "plain": "j", "other": [[0] * 99], "j": 1,
    }  # fmt: skip


@pytest.mark.parametrize("hold", [lambda self: Spec(), lambda self: lambda: self])
def test_a_state_cannot_hold_another_instance_or_a_function_of_its_own(hold):
    with pytest.raises(TypeError, match="the state"):
        snapshot(x=hold(Spec()))


def test_aliases_within_a_set_are_restored_in_their_order():
    kind, shared = type("Thing", (), {}), []
    things = {kind() for _ in range(20)}
    for number, thing in enumerate(things):
        thing.number, thing.shared = number, shared
    assert len({id(thing.shared) for thing in restore(Spec, snapshot(x=things)).x}) == 1


def test_a_stand_in_is_replaced_in_an_object_that_does_not_show_it():
    table, instance = IdTable(bool), Spec()
    job = table.unknown("job", 0, 0, is_increasing=False)
    instance.x = [Packed(job.stand_in(is_guarded=True))]
    assert restore(Spec, Saver((), (), Substitution(table, {job: "j"})).save(instance)).x[0].text == "J"


def test_an_object_may_have_attributes_and_slots():
    value = type("Both", (), {"__slots__": ("a", "__dict__")})()
    value.a, value.b = 1, 2
    restored = restore(Spec, snapshot(x=value)).x
    assert (restored.a, restored.b) == (1, 2)
