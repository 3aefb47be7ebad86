"""Which operations, times and events a broken promise names."""

import pytest
from timed_histories import Story

from capsize.checker.linearizability import check_linearizable
from capsize.checker.spec.model import model_of
from capsize.checker.timers.failure import _rounded
from capsize.spec import Spec, command, query


class Oven(Spec):
    """A dish is hot after 10 s, and burnt after 10 more."""

    def __init__(self):
        self.dishes = {}

    @command(name=["a", "b"])
    def bake(self, name):
        self.dishes[name] = "cold"
        self.after(10, self.heat, name, late=1)
        self.emit(f"in {name}")
        self.emit(f"on {name}")

    def heat(self, name):
        self.dishes[name] = "hot"
        self.after(10, self.burn, name, late=1)
        self.emit(f"hot {name}")

    def burn(self, name):
        self.dishes[name] = "burnt"

    @query(name=["a", "b"])
    def look(self, name):
        return self.dishes.get(name)


def baked(**times):
    return Story().call(1, "bake", {"name": "a"}, **times)


def look(story, at_s, result, name="a", **times):
    return story.call(at_s, "look", {"name": name}, result, **times)


def anomaly_of(story, cls=Oven):
    (anomaly,) = check_linearizable(story.history(), model_of(cls)()).anomalies
    return anomaly


def facts(story):
    anomaly = anomaly_of(story)
    return (
        anomaly.name,
        [op.call_ns / 1e9 for op in anomaly.operations],
        anomaly.details.get("timer", {}).get("elapsed_s"),
    )


def test_an_early_timer_counts_from_the_call_of_its_command_to_the_answer_that_shows_it():
    story = look(baked(end_s=2), 5, "hot", end_s=6)
    assert facts(story) == ("early-timer", [1, 5], 5)
    anomaly = anomaly_of(story)
    assert anomaly.details["wrong"] == {
        "row": 1, "process": 101, "f": "look", "node": "n1", "call_ns": 5 * 10**9, "return_ns": 6 * 10**9,
    }  # fmt: skip
    assert 'heat("a")' in anomaly.because[0]
    assert "started the timer." in anomaly.because[1]
    assert all(fact in anomaly.because[2] for fact in ("6.000 s", 'look(name="a")'))


def test_a_chain_of_timers_counts_from_its_command():
    anomaly = anomaly_of(look(look(baked(), 11, "hot"), 15, "burnt"))
    assert anomaly.details["timer"] == {"method": "burn", "seconds": 10, "late": 1, "elapsed_s": 14}
    assert "at least 20 s" in anomaly.because[0]
    assert "the timers that led to it" in anomaly.because[1]


def test_a_timer_that_was_only_rounded_is_not_the_early_one():
    assert facts(look(look(baked(), 10.99, "hot"), 15, "burnt")) == ("early-timer", [1, 15], 14)


def test_the_early_timer_is_found_among_others():
    story = look(look(baked().call(5, "bake", {"name": "b"}), 11.5, "hot"), 12, "hot", "b")
    assert facts(story) == ("early-timer", [5, 12], 7)


def test_a_late_timer_counts_from_the_answer_to_the_first_call_that_shows_it():
    story = look(look(look(baked(end_s=1.25), 12.25, "cold"), 13, None, "b"), 14.25, "cold", end_s=14.5)
    assert facts(look(story, 15, "cold")) == ("late-timer", [1, 14.25], 13)
    assert "answered at 1.250 s" in anomaly_of(story).because[1]
    assert "at most 11 s" in anomaly_of(story).because[0]


def test_a_lost_command_has_only_the_time_of_its_call():
    story = look(look(baked(is_lost=True), 2, "cold"), 15, "cold")
    assert facts(story) == ("late-timer", [1, 15], 14)
    assert "sent at 1.000 s" in anomaly_of(story).because[1]


def test_a_waived_promise_must_explain_the_following_answers_too():
    assert anomaly_of(look(look(baked(), 5, "hot"), 6, "raw")).name == "not-linearizable"
    story = look(baked(), 5, "hot")
    for number in range(9):
        look(story, 6 + number / 10, "hot")
    assert anomaly_of(look(story, 30, "raw")).name == "not-linearizable"
    assert anomaly_of(look(story, 7.5, "hot")).name == "early-timer"


def events(*texts, start=1):
    return [[revision, text] for revision, text in enumerate(texts, start)]


def test_a_watch_may_show_that_a_timer_was_early():
    story = baked().watch(5, 1, events("in a", "on a", "hot a"))
    assert facts(story) == ("early-timer", [1, 5], 4)
    assert "for a watch" in anomaly_of(story).because[2]


def test_a_wrong_event_names_its_watch_and_its_command():
    story = baked().call(2, "bake", {"name": "b"}).watch(3, 1, events("in a", "on a", "in b"))
    story.watch(4, 4, events("off b", start=4))
    assert facts(story) == ("wrong-event", [2, 4], None)
    assert 'event "off b"; expected "on b"' in anomaly_of(story).because[0]


def test_a_wrong_event_of_a_timer_names_the_command_that_started_it():
    story = baked().watch(11.5, 1, events("in a", "on a", "warm a"))
    assert facts(story) == ("wrong-event", [1, 11.5], None)
    assert 'timer heat("a")' in anomaly_of(story).because[1]


def test_a_further_event_is_shown_after_the_watch_with_the_last_right_one():
    right = events("in a", "on a", "hot a")
    story = baked().watch(10, 1, right[:2]).watch(12, 3, right[2:]).watch(30, 4, events("more", start=4))
    assert facts(story) == ("wrong-event", [12, 30], None)
    assert facts(baked().watch(30, 1, [*right, [4, "more"]])) == ("wrong-event", [30], None)


def silent(story, start, *times_s):
    for at_s in times_s:
        story.watch(at_s, start, [])
    return story


def test_a_silent_watch_names_the_missing_event_and_the_silence():
    story = silent(baked().call(2, "bake", {"name": "b"}).watch(2.5, 1, events("in a", "on a", "in b")), 4, 3, 40)
    assert facts(story) == ("silent-watch", [2, 3, 40], None)
    assert '3.000 s to 40.000 s; expected "on b"' in anomaly_of(story).because[0]


def test_a_silence_that_began_before_its_event_is_not_the_wrong_one():
    story = baked().watch(1, 1, [], process=2).watch(35, 1, [], process=2).watch(2, 1, events("in a"))
    assert facts(silent(story, 2, 3, 40)) == ("silent-watch", [1, 3, 40], None)


class Lease(Spec):
    def __init__(self):
        self.live = set()

    @command
    def grant(self):
        self.live.add(lease := self.new_id("lease"))
        self.after(10, self.end, b"raw", lease)

    def end(self, _, lease):
        self.live.remove(lease)

    @query
    def show(self):
        return self.live


@pytest.mark.parametrize(("shown", "subject"), [(True, "lease 7"), (False, "end(<bytes>, <a new lease id>)")])
def test_a_timer_is_named_after_the_id_among_its_arguments(shown, subject):
    story = Story().call(1, "grant").call(3, "show", result=[])
    assert subject in anomaly_of(story.call(2, "show", result=[7]) if shown else story, Lease).because[0]


def test_a_class_need_not_cope_with_an_early_timer():
    def burn(self, name):
        assert name != "z"

    story = look(Story().call(1, "bake", {"name": "z"}), 13, "cold", "z")
    assert anomaly_of(story, type("Strict", (Oven,), {"burn": burn})).name == "late-timer"


def three_dishes():
    return Story().call(0, "bake", {"name": "x"}).call(1, "bake", {"name": "a"}).call(2, "bake", {"name": "b"})


def test_a_timer_of_a_chain_is_traced_to_its_own_command():
    story = three_dishes().call(5, "bake", {"name": "x"})
    assert facts(look(look(story, 11, "hot"), 12, "burnt")) == ("early-timer", [1, 12], 11)


def test_a_wrong_event_of_one_of_three_timers_names_that_one():
    right = [f"{word} {name}" for name in "xab" for word in ("in", "on")]
    story = three_dishes().call(5, "bake", {"name": "x"}).watch(11.5, 1, events(*right, "in x", "on x", "warm a"))
    assert facts(story) == ("wrong-event", [1, 11.5], None)


def test_a_late_timer_is_found_after_timers_and_watches():
    story = baked().watch(2, 1, events("in a")).call(3, "bake", {"name": "b"})
    story = look(look(look(story, 11.5, "hot"), 14, "cold", "b"), 15, "cold", "b")
    assert facts(look(story, 16, "cold", "b")) == ("late-timer", [3, 15], 12)


def test_a_late_timer_of_a_chain_is_not_shown_by_a_watch_or_a_timer():
    story = look(baked().call(4, "bake", {"name": "b"}).watch(13, 1, events("in a")), 14.5, "hot", "b")
    assert facts(look(story, 14.75, "cold")) == ("late-timer", [1, 14.75], 13.75)


@pytest.mark.parametrize(
    ("elapsed_s", "limit_s", "text"), [(1.234, 2, "1.3"), (1.962, 2, "1.97"), (4.56, 4, "4.5"), (4.0001, 4, "4.000")]
)
def test_a_duration_is_rounded_towards_the_limit_but_not_onto_it(elapsed_s, limit_s, text):
    assert _rounded(elapsed_s, limit_s) == text
