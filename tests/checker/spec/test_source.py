"""What the source of a method shows."""

import enum
import linecache
import math

import pytest

from capsize.checker.spec import source
from capsize.checker.spec.ids import UnknownId
from capsize.checker.spec.source import constants_at_ids, constants_of, has_body, names_kind
from capsize.spec import including

FULL, REFUSAL, CYCLE = "full", {"error": ["no", -1]}, []
CYCLE += [CYCLE, "x"]


class Refusal(enum.Enum):
    BUSY = "busy"


class Samples:
    LIMIT, holder, codes = "limit", "nobody", ("a",)

    def assigns(self):
        self.holder = self.codes = self.new_id("job")

    def documented(self):
        """Has no body."""

    def returns_none(self):
        return

    def numbers(self, a):
        return (0 if a else -1) or 1

    def nested(self, a):
        return including({"a": ["x", ("y",)], a: "z"})

    def chosen(self, a):
        return self.choose(["a", a.get(a, "b")])

    def named(self):
        return [FULL, Refusal.BUSY, Refusal.BUSY.value, Refusal.BUSY.name, self.LIMIT, self.holder, self.codes]

    def shaped(self):
        return REFUSAL

    def foreign(self, a):
        return [a.LIMIT, FULL.upper, math.__name__, Other.holder, REFUSAL.__doc__]

    def variable(self):
        answer, other = None, None
        answer = "a"
        other = "b"
        answer = answer or len(other)
        return answer  # noqa: RET504 (the variable is the case)

    def recursive(self, a):
        def inner():
            return "inner"

        return [self.recursive(inner)] if a else self.numbers(a)

    def cyclic(self):
        return CYCLE


class Other:
    holder = "other"


@pytest.mark.parametrize(
    ("function", "expected"),
    [
        (Samples.documented, False),
        (lambda self: None, False),
        (lambda self: 0, True),
        (lambda self: self, True),
        (Samples.returns_none, True),
        (Samples.assigns, True),
    ],
)
def test_a_method_has_a_body_if_it_does_anything(function, expected):
    assert has_body(function) is expected


@pytest.mark.parametrize(
    ("name", "constants"),
    [
        ("returns_none", set()),
        ("numbers", {((), 0), ((), -1)}),
        ("nested", {(("a", 0), "x"), (("a", 1, 0), "y")}),
        ("chosen", {((), "a"), ((), "b")}),
        ("named", {((0,), "full"), ((1,), "busy"), ((2,), "busy"), ((4,), "limit"), ((6, 0), "a")}),
        ("shaped", {(("error", 0), "no"), (("error", 1), -1)}),
        ("foreign", {((2,), "math"), ((3,), "other")}),
        ("variable", {((), "a")}),
        ("recursive", {((), 0), ((), -1)}),
    ],
)
def test_the_constants_that_a_method_may_return_are_found_with_their_places(name, constants):
    assert constants_of(getattr(Samples, name), Samples) == constants


def test_a_constant_that_contains_itself_is_followed_only_so_far():
    assert len(constants_of(Samples.cyclic, Samples)) == source.MAX_DEPTH


def test_a_file_that_has_changed_shows_no_constants(monkeypatch):
    monkeypatch.setattr(linecache, "getlines", lambda *_: ["def ("])
    assert constants_of(Samples.numbers, Samples) == set()


def test_a_kind_is_named_by_a_method_that_creates_ids():
    assert [names_kind(Samples, kind) for kind in ("job", "b", "user")] == [True, False, False]


def test_a_constant_counts_only_for_the_id_in_its_place():
    job = UnknownId("job", 0, is_increasing=False, is_text=True)
    constants = {(("a", 1), "full"), (("a", 0), "other"), (("a", 1, "b"), "deeper")}
    assert constants_at_ids(constants, {"a": [5, job]}) == {(job, "full")}
