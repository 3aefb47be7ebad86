"""Orders of operations and timers, and what they show."""

import pytest
from timed_histories import Story

from capsize.checker.budget import Budget
from capsize.checker.linearizability.outcome import Legal
from capsize.checker.spec.model import model_of
from capsize.checker.spec.timers import RUN_TIMER
from capsize.checker.timers.evidence import figures_of, lack_of_timers
from capsize.checker.timers.search import TimedSearch
from capsize.history.verdict import Axis, Finding, Verdict
from capsize.spec import Spec, command, query


class Lamps(Spec):
    def __init__(self):
        self.lit = set()

    @command(name=["a", "b"])
    def light(self, name):
        self.lit.add(name)
        self.after(10, self.dim, name, late=1)

    @command
    def ring(self):
        self.emit("ring")

    def dim(self, name):
        self.lit.remove(name)

    @query
    def look(self):
        return "".join(sorted(self.lit))

    @query(name=["a", "b"])
    def is_lit(self, name):
        return name in self.lit


class Loud(Lamps):
    def dim(self, name):
        self.lit.remove(name)
        self.emit(name)


def light(story, at_s, name="a", **times):
    return story.call(at_s, "light", {"name": name}, **times)


def lit(*names):
    story = Story()
    for name in names:
        light(story, 0, name)
    return story


def searched(story, cls=Lamps):
    model = model_of(cls)()
    search = TimedSearch(story.history(), model, model.new_machine(), Budget())
    return search, isinstance(search.decide(), Legal)


def is_legal(story, cls=Lamps):
    return searched(story, cls)[1]


@pytest.mark.parametrize(
    ("at_s", "answer", "legal"), [(9.97, "", False), (9.98, "", True), (11, "a", True), (11.01, "a", False)]
)
def test_a_timer_runs_within_its_window(at_s, answer, legal):
    assert is_legal(lit("a").call(at_s, "look", result=answer)) is legal


@pytest.mark.parametrize(("at_s", "answer"), [(10, ""), (11.4, "a")])
def test_each_order_of_two_renewals_keeps_its_own_window(at_s, answer):
    story = light(light(Story(), 0, end_s=0.3), 0.2, end_s=0.4)
    assert is_legal(story.call(at_s, "look", result=answer))


def test_a_lost_renewal_is_kept_for_when_it_is_needed():
    story = light(lit("a"), 1, is_lost=True).call(5, "look", result="a").call(12, "look", result="")
    assert is_legal(story.call(20, "look", result="a"))
    assert not is_legal(story.call(40, "look", result="a"))


def test_the_order_has_the_timers_but_no_watch():
    story = lit("a").call(1, "ring").watch(2, 1, [[1, "ring"]]).call(12, "look", result="")
    steps = searched(story)[0].steps_taken()
    assert [getattr(step, "f", step) for step in steps] == [0, 1, RUN_TIMER, 3]


def test_only_an_answer_that_is_still_open_and_impossible_is_refused():
    story = Story().call(0, "look", result="", end_s=5).call(0, "ring", end_s=5).watch(0, 1, [[1, "x"]], end_s=5)
    light(story, 0, end_s=1).call(2, "look", result="b")
    search, _ = searched(story)
    assert [search.operations[index].result for index in search.refused()] == ["b"]


def test_timers_are_tried_in_the_order_of_their_windows_or_of_their_events():
    def order(story, cls):
        search, _ = searched(story, cls)
        return [search.transitions.timers(t.before.state)[~t.step].arguments for t in search.turns() if t.step < 0]

    def story():
        return light(light(light(Story(), 0, "b"), 0.1, "a"), 0.2, "b").call(12, "look", result="")

    assert order(story(), Lamps) == [("a",), ("b",)]
    assert order(story().watch(13, 1, [[1, "b"], [2, "a"]]), Loud) == [("b",), ("a",)]


def test_an_event_may_happen_at_the_moment_when_a_silence_begins():
    def story(at_s):
        return Story().call(at_s, "ring").watch(5, 1, []).watch(35, 1, [])

    assert (is_legal(story(5)), is_legal(story(4.9))) == (True, False)


def test_of_several_silences_the_one_that_began_last_counts():
    for early, late in ((1, 2), (2, 1)):
        story = Story().call(5, "ring")
        for process, at_s in ((early, 1), (early, 32), (late, 6), (late, 37)):
            story.watch(at_s, 1, [], process=process)
        assert not is_legal(story)


def test_a_silence_after_a_gap_says_nothing():
    assert is_legal(Story().call(1, "ring").watch(5, 2, []).watch(40, 2, []))


def test_watches_that_get_something_are_no_silence():
    story = Story().call(1, "ring").watch(5, 1, [[1, "ring"]]).watch(40, 1, [[1, "ring"]])
    assert is_legal(story)


@pytest.mark.parametrize(
    ("story", "cls", "figures"),
    [
        (Story(), Lamps, (0, 0, 0, False)),
        (lit("a").call(12, "look", result=""), Lamps, (1, 1, 0, False)),
        (lit("a").call(12, "ring").watch(13, 1, [[1, "ring"]]), Lamps, (1, 0, 1, False)),
        (lit("a").call(12, "ring").watch(13, 1, [[1, "ring"]]).call(14, "look", result=""), Lamps, (1, 1, 1, False)),
        (light(lit("a"), 12).call(30, "look", result=""), Lamps, (2, 1, 0, False)),
        (light(lit("a"), 5, "b").call(17, "is_lit", {"name": "b"}, False), Lamps, (2, 1, 0, False)),
        (light(lit("a"), 5, "b").call(17, "is_lit", {"name": "a"}, False), Lamps, (2, 1, 0, False)),
        (lit("a").watch(12, 1, [[1, "a"]]), Loud, (1, 1, 1, False)),
        (lit("a").call(12, "ring"), Loud, (1, 0, 0, True)),
    ],
)
def test_a_timer_was_seen_if_an_answer_or_an_event_needs_it(story, cls, figures):
    found = figures_of(searched(story, cls)[0])
    assert (found.started, found.seen, found.received, found.has_undelivered) == figures


def test_only_a_valid_check_lacks_timers():
    figures = {"timers": {"started": 2, "seen": 0}}
    lack = lack_of_timers(Verdict("check", {Axis.SAFETY: Finding(True)}, figures=figures))
    assert "none of 2 timers" in lack.axes[Axis.COVERAGE].because[0]
    assert lack_of_timers(Verdict("check", {Axis.SAFETY: Finding(False)}, figures=figures)) is None
