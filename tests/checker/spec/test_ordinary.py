"""A copied state behaves like the Python object. Where it does not, an ordinary instance decides."""

import hashlib
import sys
import types
from collections import defaultdict
from dataclasses import dataclass, replace

import pytest
from spec_steps import LOST, is_valid, is_valid_on_copies, sequence

from capsize.checker.linearizability import check_linearizable, confirmation
from capsize.checker.models.model import SpecError
from capsize.checker.spec.model import model_of
from capsize.checker.spec.shared import SharedState
from capsize.history import History
from capsize.spec import Spec, command, query, seen
from tests.checker.rollbacks.notation import events_of


@dataclass(frozen=True)
class Plan:
    seats: int


FREE, PAID, LIMITS = Plan(1), Plan(1), {"seats": 1}
CHANGE = "change", None


class Worker:
    def __init__(self, name, team=None):
        self.facts, self.team = {"names": {name}, "load": [0]}, team


def spec(init, change, show, **members):
    """Return a class whose state is the attribute `x`."""

    def changing(self):
        change(self)

    members |= {
        "__init__": lambda self: setattr(self, "x", init(self)),
        "change": command(changing),
        "show": query(show),
    }
    return type("Generated", (Spec,), members)


def assign(value):
    return lambda self: setattr(self, "x", value(self))


def bare_except(self):
    try:
        return max(self.x.values())
    except:  # noqa: E722
        return None


def translated_exception(self):
    try:
        return max(self.x.values(), default=None)
    except BaseException as error:
        raise ValueError from error


def bound_method(self):
    self.events = []
    return self.events.append


def put(self):
    self.x["a"] = 4


@pytest.mark.parametrize(
    ("cls", "right", "wrong"),
    [
        (spec(lambda _: FREE, assign(lambda _: PAID), lambda self: self.x is PAID), True, False),
        (spec(lambda _: {}, put, bare_except), 4, None),
        (spec(lambda _: {}, put, translated_exception), 4, None),
        (spec(bound_method, lambda self: self.x(1), lambda self: self.events), [1], []),
        (spec(lambda self: {"a": [self]}, lambda self: 0, lambda self: self.x["a"][0] is self), True, False),
        (spec(lambda _: 0, assign(lambda self: self.x + 0.0), lambda self: f"{self.x} EUR"), "0.0 EUR", "0 EUR"),
        (spec(lambda _: [len, sys, dict.fromkeys], lambda self: 0, lambda self: self.x[0](self.x)), 3, 2),
    ],
)
def test_a_copy_behaves_like_the_object(cls, right, wrong):
    assert is_valid_on_copies(cls, CHANGE, ("show", right)) is True
    assert is_valid_on_copies(cls, CHANGE, ("show", wrong)) is False


@pytest.mark.parametrize("options", [set, list, lambda workers: sorted(workers, key=id)])
def test_every_object_of_a_set_can_be_chosen(options):
    def team(_):
        workers = set()
        workers.update(Worker(name, workers) for name in "abcd")
        return workers

    def change(self):
        self.choose(options(self.x)).facts["load"][0] += 1

    cls = spec(team, change, lambda self: {min(each.facts["names"]): each.facts["load"][0] for each in self.x})
    steps = [
        step for n in range(1, 9) for step in (CHANGE, ("show", {c: (n + 3 - i) // 4 for i, c in enumerate("abcd")}))
    ]
    assert is_valid_on_copies(cls, *steps) is True
    assert is_valid_on_copies(cls, CHANGE, ("show", dict.fromkeys("abcd", 0))) is False


def wanted():
    return defaultdict(list, a=[4])


@pytest.mark.parametrize(
    "cls",
    [
        spec(lambda _: {}, put, lambda self: type(self.x) is dict),
        spec(lambda _: {}, lambda self: self.x.update(a=[4]), lambda self: wanted() == self.x),
        spec(lambda _: None, assign(lambda _: LIMITS), lambda self: self.x is LIMITS),
    ],
)
def test_a_class_that_notices_a_shortcut_is_checked_without_it(cls):
    assert is_valid(cls, CHANGE, ("show", True)) is True
    assert is_valid(cls, CHANGE, ("show", False)) is False
    assert is_valid(cls, CHANGE, ("show", 7)) is False


def marked(_):
    """Return a state whose copies differ from it: a function is not copied, and this one refers to the first list."""
    items = []
    return items, lambda: items


UNCOPYABLE = spec(marked, lambda self: self.x[0].append(1), lambda self: len(self.x[1]()))


def test_an_order_that_an_ordinary_instance_accepts_is_valid():
    assert is_valid(UNCOPYABLE, CHANGE, ("show", 1), CHANGE, ("show", 2)) is True


@pytest.mark.parametrize(
    "steps",
    [[CHANGE, ("show", 0)], [CHANGE, ("show", 0), ("show", 7)], [CHANGE, ("show", 1), ("show", 7)]],
    ids=["copies accept", "copies refuse later", "copies refuse earlier"],
)
def test_no_server_is_accused_or_cleared_if_the_two_disagree(steps, monkeypatch):
    monkeypatch.setattr(confirmation, "SECOND_SEARCH_STEPS", 0)
    with pytest.raises(SpecError, match=r"test_ordinary.py:\d+: show\(\) .* on an ordinary instance"):
        is_valid(UNCOPYABLE, *steps)


def test_a_search_for_a_possible_cause_is_not_confirmed():
    model, history = model_of(UNCOPYABLE)(), History.of(sequence(CHANGE, ("show", 1)))
    assert check_linearizable(history, model.unconfirmed()).valid is False
    assert check_linearizable(history, model).valid is True


def test_an_order_that_only_the_copies_refuse_is_found_even_if_another_gets_further():
    def read(self):
        self.last = len(self.x[1]())
        return self.last

    cls = type(
        "Racing",
        (UNCOPYABLE,),
        {"read": command(lambda self: read(self) and None), "last": 0, "peek": query(lambda self: self.last)},
    )
    change, reading, peek = sequence(CHANGE, ("read", None), ("peek", 1))
    history = History.of([replace(change, return_ns=16), reading, peek])
    assert check_linearizable(history, model_of(cls)()).valid is True


def test_what_a_query_changes_is_discarded_on_the_ordinary_instance_too():
    def show(self):
        self.x += 100
        return self.x

    cls = spec(lambda _: 0, assign(lambda self: self.x + 1), show)
    steps = [step for number in range(1, 25) for step in (CHANGE, ("show", 100 + number))]
    assert is_valid_on_copies(cls, *steps) is True
    assert is_valid_on_copies(cls, *steps[:4], ("show", 202)) is False


class Files(Spec):
    def __init__(self):
        self.files = []

    @command
    def create(self):
        self.files.append(f"{self.new_id('file')}")
        return [self.files[-1], tag(self.files[-1])]

    @query
    def listing(self):
        return sorted(self.files)

    @query(file=seen("file"))
    def has(self, file):
        return file in self.files


def tag(file):
    return hashlib.sha256(file.encode()).hexdigest()[:4]


def test_the_servers_values_are_tried_where_a_stand_in_gives_another_answer():
    first, last = (("create", [file, tag(file)]) for file in "bd")
    assert is_valid(Files, first, last, ("create", LOST), ("create", LOST), ("listing", [*"bcde"])) is True
    assert is_valid(Files, ("create", ["b", "wrong"])) is False


def test_a_lost_id_has_its_real_value_from_the_start():
    def create(self):
        self.files.append(self.new_id("file"))
        self.tag = tag(f"{self.files[-1]}")
        return self.files[-1]

    cls = type("Tagged", (Files,), {"create": create, "tag": None, "listing": lambda self: self.tag})
    steps = ("create", LOST), ("has", True, {"file": "a"})
    assert is_valid(cls, *steps, ("listing", tag("a"))) is True


def test_an_exception_on_copies_does_not_count_if_an_ordinary_instance_has_none():
    def show(self):
        return 1 // (len(self.x[1]()) == len(self.x[0]) or len(self.x[0]) < 50)

    cls = spec(marked, lambda self: self.x[0].append(1), show)
    assert is_valid(cls, *[CHANGE] * 50, ("show", 1)) is True
    with pytest.raises(SpecError, match="ZeroDivisionError"):
        is_valid(cls, *[CHANGE] * 50, ("show", 2))


@pytest.mark.parametrize(
    ("cls", "after"),
    [(UNCOPYABLE, 1), (spec(lambda _: [], lambda self: self.x.append(1), lambda self: len(self.x)), 0)],
)
def test_an_anomaly_across_a_restore_is_confirmed_too(cls, after):
    events = events_of("x=1 [ x=1 ] x=1 x=1 restore x:0")
    for event in events:
        if event["process"] != "nemesis":
            event |= {"f": {"write": "change", "read": "show"}[event["f"]], "value": {}}
    if after:
        events[-1]["result"] = 2
        with pytest.raises(SpecError, match="ordinary instance"):
            check_linearizable(History.from_events(events), model_of(cls)())
    else:
        assert check_linearizable(History.from_events(events), model_of(cls)()).valid is False


SEEN, COUNT = set(), 0
settings = types.ModuleType("settings")
settings.count = 0


class Counter:
    count = 0

    def __init__(self):
        self.marks = {}

    @staticmethod
    def bump():
        Counter.count += 1

    @property
    def noted(self):
        SEEN.add("noted")


COUNTER, NESTED = Counter(), ({"log": []},)


def count(_):
    global COUNT
    COUNT += 1


def with_default(_, log=[]):  # noqa: B006
    log.append(1)


def with_cell():
    number = 0

    def change(_):
        nonlocal number
        number += 1

    return change


@pytest.mark.parametrize(
    ("change", "name"),
    [
        (lambda _: SEEN.add("a"), "global variable SEEN"),
        (lambda _: [SEEN.add(each) for each in "a"], "global variable SEEN"),
        (lambda _: COUNTER.noted, "global variable SEEN"),
        (count, "global variable COUNT"),
        (lambda _: NESTED[0]["log"].append(1), "global variable NESTED"),
        (lambda _: COUNTER.marks.update(a=1), "global variable COUNTER"),
        (lambda _: Counter.bump(), "attribute Counter.count"),
        (lambda _: setattr(settings, "count", settings.count + 1), "global variable count"),
        (with_default, "default value of with_default"),
        (with_cell(), "variable number"),
    ],
)
def test_a_class_that_changes_what_its_instances_share_accuses_no_server(change, name):
    cls = spec(lambda _: 0, change, lambda self: self.x)
    assert is_valid(cls, CHANGE, ("show", 0)) is True
    with pytest.raises(SpecError, match=name):
        is_valid(cls, CHANGE, ("show", 1))
    assert (SEEN, COUNT, NESTED, COUNTER.marks, Counter.count, settings.count) == (set(), 0, ({"log": []},), {}, 0, 0)


def test_a_class_attribute_that_ends_as_it_began_is_refused():
    cls = spec(lambda _: 0, lambda self: self.guests.symmetric_difference_update("a"), lambda self: 0, guests=set())
    with pytest.raises(SpecError, match="changes the class attribute guests"):
        model_of(cls)()


def test_a_change_that_the_rehearsal_missed_is_noticed_in_the_check():
    def change(self):
        self.x += 1
        if self.x == 200:
            type(self).wraps += 1

    cls = spec(lambda _: 0, change, lambda self: self.wraps, wraps=0)
    with pytest.raises(SpecError, match="changes the class attribute wraps"):
        is_valid(cls, *[CHANGE] * 200, ("show", 5))


def test_a_state_that_starts_as_a_dict_of_the_module_gets_its_own_copy():
    cls = spec(lambda _: LIMITS, lambda self: self.x.update(seats=self.x["seats"] + 1), lambda self: self.x["seats"])
    first = sequence(CHANGE, ("show", 2))
    history = History.of([*first, *(replace(op, key=1, process=op.process + 5) for op in first)])
    assert check_linearizable(history, model_of(cls)()).valid is True
    assert LIMITS == {"seats": 1}


def test_what_the_program_changes_between_checks_is_not_undone():
    cls = spec(lambda _: 0, lambda self: 0, lambda self: self.limit, limit=1)
    shared = SharedState(cls)
    cls.limit = 2
    with shared.watched():
        assert shared.reset() == []
    assert (cls.limit, shared.changed) == (2, None)
