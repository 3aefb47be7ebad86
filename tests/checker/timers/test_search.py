"""Orders of operations and timers, and what they show."""

import pytest
from timed_histories import Story

from capsize.checker.budget import Budget
from capsize.checker.linearizability import check_linearizable
from capsize.checker.linearizability.best_first import BYTES_PER_CONFIGURATION
from capsize.checker.linearizability.outcome import Legal
from capsize.checker.spec.model import model_of
from capsize.checker.spec.timers import RUN_TIMER
from capsize.checker.timers.coverage import lack_of_timers
from capsize.checker.timers.evidence import figures_of
from capsize.checker.timers.search import IN_TURN_PENALTY, TIMER_PENALTY, TimedSearch, TimedState, Window
from capsize.history.cluster.timeline import Timeline
from capsize.history.operation import thaw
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
    assert (
        len(found.timers),
        sum(timer.is_seen for timer in found.timers),
        found.received,
        found.has_undelivered,
    ) == figures


def test_only_a_valid_check_lacks_timers():
    figures = {"timers": {"started": 2, "seen": 0}}
    lack = lack_of_timers(Verdict("check", {Axis.SAFETY: Finding(True)}, figures=figures), Timeline([]))
    assert "none of 2 timers" in lack.axes[Axis.COVERAGE].because[0]
    assert lack_of_timers(Verdict("check", {Axis.SAFETY: Finding(False)}, figures=figures), Timeline([])) is None


def test_a_deadline_counts_from_the_answer_even_if_the_effect_showed_earlier():
    assert is_legal(light(Story(), 0, end_s=0.4).call(0.1, "look", result="a").call(11.3, "look", result="a"))


def test_a_failed_request_does_not_show_that_the_object_is_served():
    assert is_legal(lit("a").fault(1, 2).call(3, "look", outcome="fail").call(20, "look", result="a"))


def test_each_of_three_timers_has_its_own_window_and_position():
    story = light(light(lit("a"), 1, "b"), 5, "c").call(5.5, "light", {"name": "a"}).call(12.5, "look", result="ac")
    search, legal = searched(story.call(13, "ring").watch(14, 1, [[1, "ring"]]))
    assert legal
    assert [thaw(step.value) for step in search.steps_taken() if not isinstance(step, int)] == [{"position": 1}]
    assert [turn.move is None for turn in search.turns()] == [False] * 7 + [True]


def test_a_watch_may_be_the_first_step():
    search, _ = searched(Story().call(0, "ring", is_lost=True).watch(1, 1, [[1, "ring"]]))
    assert [turn.move is None for turn in search.turns()] == [False, True]


class Chain(Lamps):
    def dim(self, name):
        self.lit.remove(name)
        if name == "b":
            self.light("c")


def test_a_timer_that_a_timer_starts_counts_from_that_one():
    def story(at_s):
        story = light(light(lit("a"), 1, "b"), 9, "a")
        return story.call(at_s, "is_lit", {"name": "c"}, True).call(at_s + 1, "is_lit", {"name": "c"}, False)

    assert (is_legal(story(20), Chain), is_legal(story(19.5), Chain)) == (True, False)


class Coin(Lamps):
    @command
    def toss(self):
        self.lit.add(self.choose("ab"))


def test_the_turns_follow_the_choice_that_the_order_made():
    search, _ = searched(Story().call(0, "toss").call(1, "look", result="b"), Coin)
    assert all(turn.move.state == turn.after.state for turn in search.turns())


def test_all_work_and_memory_of_the_search_is_counted():
    search, _ = searched(lit("a").call(1, "look", result="a"))
    assert search.bytes - search.transitions.bytes >= 4 * BYTES_PER_CONFIGURATION
    steps = search.transitions.steps
    assert not search._is_new(search.furthest)
    assert search.transitions.steps == steps + 1


class Fragile(Lamps):
    @command
    def check(self):
        return 1 // ("z" not in self.lit)


@pytest.mark.parametrize(
    ("story", "cls", "seen"),
    [
        (light(Story(), 0, "z").call(12, "check", result=1), Fragile, 0),
        (light(light(lit("c"), 2, "a"), 4, "b").call(16, "is_lit", {"name": "b"}, False), Lamps, 1),
        (light(light(light(lit("a"), 2, "b"), 4, "c"), 9, "a").call(16, "is_lit", {"name": "c"}, False), Lamps, 1),
        (light(lit("b"), 12, "x").call(30, "is_lit", {"name": "c"}, False), Chain, 1),
    ],
)
def test_only_the_timers_count_without_which_an_answer_is_impossible(story, cls, seen):
    assert sum(timer.is_seen for timer in figures_of(searched(story, cls)[0]).timers) == seen


@pytest.mark.parametrize(
    ("used", "window", "is_new", "replaces"),
    [
        (0b01, Window(10, 20), False, False),
        (0b11, Window(11, 19), False, False),
        (0b00, Window(10, 20), True, True),
        (0b10, Window(10, 20), True, False),
        (0b01, Window(9, 20), True, True),
        (0b01, Window(10, 21), True, True),
        (0b01, Window(11, 21), True, False),
        (0b01, Window(9, 19), True, False),
    ],
)
def test_a_configuration_is_dropped_only_for_one_that_allows_all_that_it_does(used, window, is_new, replaces):
    search, _ = searched(Story())

    def configuration(used, window):
        return search.start._replace(used=used, state=search._number(TimedState(1, 0, (window,))))

    first, second = configuration(0b01, Window(10, 20)), configuration(used, window)
    assert search._is_new(first)
    assert (search._is_new(second), search._is_current(first)) == (is_new, not replaces)


@pytest.mark.parametrize(
    ("events", "cls", "penalty"),
    [
        ([], Lamps, TIMER_PENALTY),
        ([], Loud, TIMER_PENALTY),
        ([[1, "b"], [2, "c"]], Loud, IN_TURN_PENALTY),
    ],
)
def test_a_timer_out_of_turn_sets_an_order_back_unless_a_watcher_got_its_event(events, cls, penalty):
    story = light(light(lit("a"), 0.1, "b"), 0.2, "c").call(10.5, "look", result="a").watch(10.6, 1, events)
    assert searched(story, cls)[0].furthest.penalty == penalty


def test_a_timer_in_turn_sets_an_order_back_a_little_and_one_that_explains_an_answer_not_at_all():
    assert searched(light(lit("a"), 0.1, "b").call(10.5, "look", result=""))[0].furthest.penalty == IN_TURN_PENALTY
    assert searched(lit("a").call(10.5, "look", result=""))[0].furthest.penalty == 0


class Sessions(Spec):
    """Each session may end at any time."""

    def __init__(self):
        self.names = set()

    @command(name=range(20))
    def begin(self, name):
        self.names.add(name)
        self.after(0, self.end, name)

    def end(self, name):
        self.names.remove(name)

    @query(name=range(20))
    def exists(self, name):
        return name in self.names


def test_the_timer_that_explains_an_answer_is_tried_before_all_subsets_of_the_others():
    story = Story()
    for name in range(20):
        story.call(1 + name, "begin", {"name": name})
    for name in reversed(range(20)):
        story.call(50 - name, "exists", {"name": name}, name % 2 == 0)
    assert check_linearizable(story.history(), model_of(Sessions)(), budget=Budget(steps=50_000)).valid is True
