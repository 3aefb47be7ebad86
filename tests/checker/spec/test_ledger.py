"""Ids that only grow: revisions and fencing tokens."""

import itertools
import math
import operator
import random
from dataclasses import replace

import pytest
from spec_steps import LOST, is_valid_on_copies, states_after, verdict

from capsize.checker.models.model import SpecError
from capsize.checker.spec.ids import IdTable
from capsize.checker.spec.ledger import Ledger
from capsize.checker.spec.model import model_of
from capsize.spec import Spec, command, query, seen


class Tokens(Spec):
    def __init__(self):
        self.tokens = []

    @command
    def take(self):
        self.tokens.append(self.new_id("token", increasing=True))
        return self.tokens[-1]

    @command
    def forget(self):
        self.tokens = []

    @query(how=["lt", "le", "gt", "ge"], number=range(9))
    def compare(self, how, number):
        return [getattr(operator, how)(token, float(number) if number == "inf" else number) for token in self.tokens]

    @query(token=seen("token"))
    def has(self, token):
        return token in self.tokens

    @query
    def show(self):
        return sorted(self.tokens, reverse=True)


def take(*tokens):
    return [("take", token) for token in tokens]


def compare(how, number, *results):
    return "compare", list(results), {"how": how, "number": number}


def is_possible(*steps):
    """Return whether the answers are possible if every lost request takes effect at once."""
    return bool(states_after(model_of(Tokens)(), *steps))


@pytest.mark.parametrize(
    ("tokens", "valid"),
    [([0, 1, 90], True), (["5", 6], True), ([5, 5], False), ([5, 4], False), ([-1], False), (["a"], False)],
)
def test_tokens_grow_with_any_gaps(tokens, valid):
    assert is_valid_on_copies(Tokens, *take(*tokens)) is valid


def test_a_token_is_greater_than_forgotten_ones():
    (anomaly,) = verdict(Tokens, *take(5), ("forget", None), *take(3)).anomalies
    assert "3 is too small: this token must be at least 6" in anomaly.details["assertion"]["why"]
    assert is_possible(*take(5, LOST), ("forget", None), *take(7))
    assert not is_possible(*take(5, LOST), ("forget", None), *take(6))


@pytest.mark.parametrize(("token", "possible"), [(4, False), (5, False), (6, True), (8, True), (9, False), (10, False)])
def test_a_lost_token_lies_between_its_neighbours(token, possible):
    assert is_possible(*take(5, LOST, 9), ("show", [9, token, 5])) is possible
    assert is_possible(*take(5, LOST, 9), ("has", True, {"token": token})) is (possible or token in (5, 9))


def test_lost_tokens_need_room_and_keep_their_order():
    assert is_possible(*take(5, LOST, LOST, 8), ("show", [8, 7, 6, 5]))
    assert not is_possible(*take(5, LOST, LOST, 7))
    assert not is_possible(*take(LOST, LOST), ("show", [3, 4]))
    assert not is_possible(*take(5, LOST, 7), ("has", False, {"token": 6}))
    assert is_possible(*take(5, LOST, 8), ("has", False, {"token": 6}), compare("lt", 7, True, False, False))
    assert not is_possible(*take(5, LOST, 8), ("has", False, {"token": 6}), compare("lt", 7, True, True, False))
    assert not is_possible(*take(5, LOST, 8), ("has", False, {"token": 7}), compare("lt", 7, True, False, False))


@pytest.mark.parametrize("how", ["lt", "le", "gt", "ge"])
@pytest.mark.parametrize("number", [4, 4.5])
def test_a_comparison_with_a_lost_token_must_fit_its_value(how, number):
    for token, result in itertools.product((3, 4, 5), (False, True)):
        steps = *take(LOST), compare(how, number, result), ("show", [token])
        assert is_possible(*steps) is (getattr(operator, how)(token, number) == result)


def test_a_comparison_holds_for_later_ones():
    steps = *take(LOST), compare("gt", 4, True), compare("lt", "inf", True), compare("gt", "inf", False)
    assert is_valid_on_copies(Tokens, *steps, compare("lt", 6, True), *take(6)) is True
    assert is_valid_on_copies(Tokens, *steps, compare("lt", 5, True)) is False
    assert is_valid_on_copies(Tokens, *steps, *take(5)) is False


def test_an_ordinary_instance_confirms_tokens_that_were_never_shown():
    steps = *take(2, LOST, LOST), compare("lt", 7, True, True, False), *take(20)
    assert is_valid_on_copies(Tokens, *steps, compare("gt", 4, False, True, True, True)) is True


def test_kinds_grow_independently():
    def take_both(self):
        return [self.new_id("token", increasing=True), self.new_id("revision", increasing=True)]

    cls = type("Both", (Tokens,), {"take": take_both})
    assert is_valid_on_copies(cls, *take([9, 1], LOST, [10, 2], [11, 50])) is True
    assert is_valid_on_copies(cls, *take([9, 1], [10, 1])) is False


@pytest.mark.parametrize(
    ("use", "words"),
    [
        (lambda self, token: token + 1, "cannot calculate"),
        (lambda self, token: token < "a", "only with a number"),
        (lambda self, token: "a" < token, "only with a number"),  # noqa: SIM300
        (lambda self, token: token < self.new_id("other", increasing=True), "cannot be compared"),
    ],
)
def test_a_token_can_only_be_compared(use, words):
    cls = type("Wrong", (Tokens,), {"take": lambda self: use(self, self.new_id("token", increasing=True))})
    with pytest.raises(SpecError, match=words):
        model_of(cls)()


@pytest.mark.slow
def test_random_answers_are_possible_exactly_if_some_values_give_them():
    rng, outcomes = random.Random(1), set()
    for _ in range(300):
        values = sorted(rng.sample(range(7), 3))
        steps = take(*(value if rng.random() < 0.4 else LOST for value in values))
        for _ in range(3):
            how, number, noise = rng.choice(["lt", "le", "gt", "ge"]), rng.randrange(7), rng.choice([-1, 0, 0, 1])
            results = (getattr(operator, how)(value + noise, number) for value in values)
            steps.append(
                rng.choice([compare(how, number, *results), ("has", number + noise in values, {"token": number})])
            )
        expected = any(_gives(steps, list(each)) for each in itertools.combinations(range(10), 3))
        assert is_possible(*steps) is expected, steps
        outcomes.add(expected)
    assert outcomes == {False, True}


def _gives(steps, values):
    server = Tokens()
    server.tokens = values
    if any(answer not in (LOST, value) for (_, answer), value in zip(steps[:3], values, strict=True)):
        return False
    return all(getattr(server, f)(**arguments) == result for f, result, arguments in steps[3:])


def ledger_of(*kinds):
    """Return a ledger with one new increasing id for each of `kinds`, and these ids."""
    ledger, ids = Ledger(IdTable(bool)), []
    for origin, kind in enumerate(kinds):
        ids.append(ledger.table.unknown(kind, origin, 0, is_increasing=True))
        ledger = ledger.with_new(ids[-1])
    return ledger, *ids


def bounds(ledger):
    return [each[1:] for each in ledger.ranges]


def test_a_bound_of_one_id_moves_its_neighbours_of_the_same_kind():
    ledger, _, middle, _, _ = ledger_of("a", "a", "a", "b")
    assert bounds(ledger) == [(0, math.inf), (1, math.inf), (2, math.inf), (0, math.inf)]
    narrowed = ledger.narrowed(middle, 5, 7)
    assert bounds(narrowed) == [(0, 6), (5, 7), (6, math.inf), (0, math.inf)]
    assert dict(narrowed.floors) == {"a": 7, "b": 1}
    assert (ledger.narrowed(middle, high=0), bounds(ledger.narrowed(middle, high=1))[:2]) == (None, [(0, 0), (1, 1)])


def test_a_value_that_an_id_does_not_have_narrows_its_range():
    ledger, first, second = ledger_of("a", "b")
    ledger = ledger.narrowed(first, 5, 7)
    assert [bounds(ledger.without_value([first], value))[0] for value in (5, 6, 7)] == [(6, 7), (5, 7), (5, 6)]
    assert ledger.narrowed(first, 5, 5).without_value([first, second], 5) is None


def test_an_id_must_have_a_new_whole_number_in_its_range():
    ledger, first = ledger_of("a")
    ledger = replace(ledger.narrowed(first, 5, 9).without_value([first], 6), taken=ledger.table.bit("a", 7))
    assert [value for value in [*range(4, 11), "x"] if ledger.objection(first, value) is None] == [5, 8, 9]
    assert [value for value in range(4, 11) if ledger.with_values({first: value})] == [5, 8, 9]


def test_values_are_refused_together_if_one_leaves_no_room():
    ledger, first, second, other = ledger_of("a", "a", "b")
    assert ledger.without_value([first], 0).with_values({second: 1, other: 1}) is None
    assert ledger.with_values({first: 3, second: 4, other: 3}).known(3) == {"a": 3, "b": 3}


def test_nothing_is_kept_about_a_forgotten_id():
    ledger, first, second = ledger_of("a", "a")
    kept = ledger.without_value([first, second], 5).only([second])
    assert ([each.id for each in kept.ranges], kept.distinct, kept.unknown) == ([second], {(second, "5")}, {second})


def test_an_id_that_need_not_increase_has_no_range():
    ledger = Ledger(IdTable(bool))
    job = ledger.table.unknown("job", 0, 0, is_increasing=False)
    ledger = ledger.with_new(job).without_value([job], 5)
    assert (ledger.ranges, ledger.floors) == ((), ())
