"""The requests that scenarios get from a workload."""

from random import Random

import pytest

from capsize.history.operation import Invocation, freeze
from capsize.spec import Spec, command, query, unique
from capsize.workloads import WORKLOADS
from capsize.workloads.framework.key_objects import COMMANDS
from capsize.workloads.framework.objects import has_objects, source_of
from capsize.workloads.framework.spec_workload import workload_of
from capsize.workloads.register import Registers


class Line(Spec):
    def __init__(self):
        self.items = []

    @command(item=unique(), priority=[0, 1, 2], weight=5)
    def put(self, item, priority):
        self.items.append([priority, item])

    @command
    def take(self):
        return self.items.pop(0)[1] if self.items else None

    @command(weight=0.01)
    def clear(self):
        self.items = []

    @query
    def size(self):
        return len(self.items)


@pytest.mark.parametrize("name", COMMANDS)
def test_a_built_in_workload_gives_new_keys_and_only_operations_of_its_model(name):
    workload = WORKLOADS[name](1, 3)
    source = source_of(workload)
    keys = source.new_keys(4) + source.new_keys(4)
    assert len(set(keys)) == 8
    for key in keys:
        parts = (source.filling, source.change, source.addition, source.removal, source.queries, source.draining)
        requests = [op for part in parts for op in part(key)]
        assert {op.key for op in requests} == {key}
        assert {op.f for op in requests} <= workload.model.words


def test_keys_get_no_operation_that_the_system_lacks():
    workload = Registers(1, 3)
    workload.lacks = frozenset({"cas"})
    source = source_of(workload)
    assert {op.f for key in source.new_keys(20) for op in (*source.filling(key), *source.removal(key))} == {"write"}


def test_an_addition_to_a_register_leaves_another_value_if_it_is_applied_twice():
    source = source_of(Registers(1, 3))
    (key,) = source.new_keys(1)
    *_, write = source.filling(key)
    source.note(write, "ok", None)
    addition = list(source.addition(key))

    def after(requests):
        value = write.value
        for old, new in (op.value for op in requests):
            value = new if value == old else value
        return value

    assert len({write.value, after(addition), after(addition * 2)}) == 3


def test_a_users_subclass_gets_no_objects():
    class Mine(Registers):
        name = "register"

    assert not has_objects(Mine(1, 3))


def test_the_objects_of_a_class_are_filled_with_varied_commands_and_rare_ones_get_their_turn():
    source = source_of(workload_of(Line)(1, 3))
    keys = source.new_keys(12)
    fillings = [list(source.filling(key)) for key in keys]
    assert min(map(len, fillings)) >= 5
    assert len(set(map(len, fillings))) > 2
    assert {op.value["priority"] for ops in fillings for op in ops if op.f == "put"} == {0, 1, 2}
    assert sorted(op.f for key in keys[:3] for op in source.change(key)) == ["clear", "put", "take"]
    assert {op.f for key in keys for op in source.addition(key)} == {"put"}


def test_a_repeated_operation_of_the_history_has_its_arguments_as_a_mapping():
    class Dial(Spec):
        @command(to=[1, 2])
        def turn(self, to):
            self.position = to

        @query
        def read(self):
            return getattr(self, "position", 0)

    again = workload_of(Dial)(1, 3).recordable_repetition(Invocation("turn", 0, freeze({"to": 2})))
    assert dict(again.value.items()) == {"to": 2}


class Journal(Spec):
    def __init__(self):
        self.lines = []

    @command(line=unique(), expect=range(5))
    def append(self, line, expect=None):
        if expect in (None, len(self.lines)):
            self.lines.append(line)
            self.emit(line)

    @query
    def read(self):
        return self.lines


def test_an_addition_has_no_optional_argument_but_other_commands_do():
    source = source_of(workload_of(Journal)(1, 3))
    keys = source.new_keys(20)
    assert {tuple(dict(op.value)) for key in keys for op in source.addition(key)} == {("line",)}
    assert any("expect" in dict(op.value) for key in keys for op in source.change(key))


def test_watchers_mostly_follow_the_objects_of_the_present_scenario():
    workload, rng = workload_of(Journal)(1, 1), Random(1)

    def share_of(key):
        watched = [op.key for _ in range(2000) if (op := workload._watch(0, rng))]
        return watched.count(key) / len(watched)

    workload.watch_also(range(100, 109))
    workload.watch_also([200], are_busy=True)
    assert share_of(200) > 0.6
    workload.watch_also([], are_busy=True)
    assert share_of(200) < 0.2
