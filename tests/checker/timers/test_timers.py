"""When a timer may run, and how a broken promise reads."""

import itertools
from dataclasses import replace

import pytest
from timed_histories import Story

from capsize.checker.explain import explained
from capsize.checker.linearizability import check_linearizable
from capsize.checker.models.model import SpecError
from capsize.checker.online import PrefixChecker
from capsize.checker.spec.model import model_of
from capsize.checker.timers.evidence import lack_of_timers
from capsize.spec import Spec, command, query


class Lock(Spec):
    late, is_monotonic = 2, False

    def __init__(self):
        self.holder = None

    @command(ttl=[2, 3600])
    def acquire(self, ttl):
        if self.holder:
            return "busy"
        self.holder = self.new_id("token", increasing=True)
        self.renew(ttl)
        return self.holder

    @command(ttl=[2])
    def renew(self, ttl):
        if self.holder:
            self.after(ttl, self.expire, late=self.late, monotonic=self.is_monotonic)

    @command
    def release(self):
        self.cancel_timer(self.expire)
        self.holder = None

    def expire(self):
        assert self.holder
        self.holder = None

    @query
    def read(self):
        return self.holder

    @query(local=True)
    def peek(self):
        return self.holder


class Monotonic(Lock):
    is_monotonic = True


class NoDeadline(Lock):
    late = None


def acquired(ttl=2, **times):
    return Story().leader(-9, "n1").call(-5, "read").call(0, "acquire", {"ttl": ttl}, 7, **times)


def check(story, cls=Lock):
    return check_linearizable(story.history(), model_of(cls)())


def names(story, cls=Lock):
    verdict = check(story, cls)
    assert verdict.valid is not None and verdict.valid == (not verdict.anomalies)  # noqa: PT018
    return [anomaly.name for anomaly in verdict.anomalies]


def gone(story, at_s, **fields):
    return story.call(at_s, "read", **fields)


def held(story, *times_s):
    for at_s in times_s:
        story.call(at_s, "read", result=7)
    return story


class TestEarly:
    def test_it_reads_like_a_failed_assertion(self):
        (anomaly,) = check(gone(acquired(), 1.2)).anomalies
        assert anomaly.name == "early-timer"
        assert anomaly.because[0] == "token 7 expired after at most 1.2 s; expected at least 2 s."
        assert [op.f for op in anomaly.operations] == ["acquire", "read"]
        assert anomaly.details["wrong"]["call_ns"] == 1_200_000_000

    def test_time_counts_from_the_call_to_the_answer_that_shows_it(self):
        assert names(gone(acquired(end_s=1), 1.5, end_s=2)) == []
        assert names(gone(acquired(end_s=1), 1.5, end_s=1.9)) == ["early-timer"]

    def test_a_server_may_round(self):
        assert names(gone(acquired(), 1.99)) == []

    def test_a_renewal_starts_it_again(self):
        assert names(gone(acquired().call(1.5, "renew", {"ttl": 2}), 3)) == ["early-timer"]
        assert names(gone(acquired().call(1.5, "renew", {"ttl": 2}), 3.5)) == []

    def test_no_fault_or_election_excuses_it(self):
        assert names(gone(acquired().fault(0.2, 0.8).leader(0.9, "n2"), 1.2)) == ["early-timer"]

    def test_a_shifted_wall_clock_excuses_it_unless_it_is_monotonic(self):
        story = gone(acquired().fault(0.5, 0.6, "clock-jump"), 1.2)
        assert names(story) == []
        assert names(story, Monotonic) == ["early-timer"]

    @pytest.mark.parametrize("span_s", [(-4, -3), (1.5, 1.8)])
    def test_a_shift_at_another_time_does_not(self, span_s):
        assert names(gone(acquired().fault(*span_s, "clock-jump"), 1.2)) == ["early-timer"]

    @pytest.mark.parametrize("landed", [True, False])
    def test_a_skip_counts_even_if_it_failed_half_way(self, landed):
        assert names(gone(acquired(3600).skip(1, 3599, landed=landed), 2)) == []

    def test_a_skip_counts_only_for_its_length_and_from_its_start(self):
        (anomaly,) = check(gone(acquired(3600).skip(1, 3000), 2)).anomalies
        assert "after at most 3002.0 s; expected at least 3600 s" in anomaly.because[0]
        assert names(gone(acquired(3600).skip(-1, 4000), 2)) == ["early-timer"]
        assert names(gone(acquired(3600).skip(3, 4000), 2)) == ["early-timer"]

    def test_a_run_is_not_stopped_for_a_timer_that_a_skip_explains(self):
        def stops(story):
            checker = PrefixChecker(model_of(Lock)())
            events = list(story.lines)
            for op in story.operations:
                request = {"process": op.process, "f": op.f, "key": 0, "time_ns": op.call_ns + 10**10}
                events.append({**request, "type": "invoke", "value": dict(op.value)})
                events.append({**request, "type": "ok", "result": op.result})
            for event in events:
                checker.event(event)
            return checker.check_now() is not None

        assert stops(gone(acquired(3600), 2))
        assert not stops(gone(acquired(3600).skip(11, 3600), 2))
        assert not stops(held(acquired(), 9))  # requests about other objects may show a disturbance


class TestLate:
    def test_it_names_the_deadline(self):
        (anomaly,) = check(held(acquired(), 1, 3, 4.5)).anomalies
        assert anomaly.name == "late-timer"
        assert anomaly.because[0] == "token 7 had not expired after 4.5 s; expected at most 4 s."

    def test_time_counts_from_the_answer_to_the_call_that_shows_it(self):
        assert names(acquired(end_s=0.9).call(4.8, "read", result=7, end_s=5.5)) == []

    def test_without_late_there_is_no_deadline(self):
        assert names(held(acquired(), 100), NoDeadline) == []

    def test_a_cancelled_timer_never_runs(self):
        assert names(gone(acquired().call(1, "release"), 9)) == []

    def test_a_lost_command_may_take_effect_long_after_its_timeout(self):
        story = gone(Story().call(0, "acquire", {"ttl": 2}, is_lost=True), 1)
        assert names(held(story, 30, 33)) == []
        assert names(held(story, 35)) == ["late-timer"]

    @pytest.mark.parametrize(
        "disturb",
        [
            lambda story: story.fault(1, 3),
            lambda story: story.leader(3, "n2"),
            lambda story: story.leader(1, None).leader(3, "n2"),
            lambda story: story.line(3, "leader", leader="n2", group="g1"),
            lambda story: story.line(3, "stood-still", for_s=1),
            lambda story: story.call(3, "release", is_lost=True, key=1),
            lambda story: story.call(3, "read", outcome="fail", key=1),
            lambda story: story.skip(3, 0.1, landed=False),
        ],
    )
    def test_a_disturbance_starts_the_wait_again_once_the_object_is_served(self, disturb):
        assert names(held(disturb(acquired()), 3.5, 7.4)) == []
        assert names(held(disturb(acquired()), 3.5, 7.6)) == ["late-timer"]

    def test_a_local_query_does_not_show_that_the_object_is_served(self):
        assert names(held(acquired().fault(1, 3).call(3.5, "peek", result=7), 20)) == []

    @pytest.mark.parametrize(
        "disturb",
        [
            lambda story: story.fault(1, None),
            lambda story: story.leader(1, None),
            lambda story: story.line(1, "crash", node="n1"),
            lambda story: story.line(1, "phase", phase="survival"),
            lambda story: story.fault(-4, -3, "clock-jump"),
        ],
    )
    def test_some_disturbances_never_end(self, disturb):
        assert names(held(disturb(acquired()), 3.5, 100)) == []

    def test_a_monotonic_timer_has_a_deadline_after_a_wall_clock_was_shifted(self):
        assert names(held(acquired().fault(-7, -6, "clock-jump"), 5), Monotonic) == ["late-timer"]

    def test_a_follower_that_refuses_and_a_later_fault_disturb_nothing(self):
        story = acquired().call(3, "read", outcome="fail", meta={"not_leader": True}).fault(6, 7)
        assert names(held(story, 5)) == ["late-timer"]

    def test_a_history_that_was_cut_off_has_no_deadlines(self):
        history = replace(held(acquired(), 5).history(), truncated=True)
        assert check_linearizable(history, model_of(Lock)()).valid is True

    def test_after_a_slow_request_the_server_may_be_late_again(self):
        assert names(held(acquired().call(2, "read", end_s=3.5, key=1), 5.4)) == []
        assert names(held(acquired().call(2, "read", end_s=3.5, key=1), 5.6)) == ["late-timer"]
        assert names(held(acquired().call(2.6, "read", end_s=3.5, key=1), 4.1)) == ["late-timer"]

    def test_after_a_skip_the_server_may_be_late_again(self):
        assert names(held(acquired(3600).skip(1, 9000), 1.5, 3.4)) == []
        assert names(held(acquired(3600).skip(1, 9000), 1.5, 3.6)) == ["late-timer"]
        assert names(held(acquired(3600).skip(1, 3590), 1.5, 11.9)) == []
        assert names(held(acquired(3600).skip(1, 3590), 1.5, 12.1)) == ["late-timer"]
        assert names(held(acquired(3600).skip(-1, 9000), 1.5, 20)) == []

    def test_without_statuses_a_skip_may_have_hidden_an_election(self):
        story = Story().call(0, "acquire", {"ttl": 3600}, 7).skip(1, 9000)
        assert names(held(story, 1.5, 20)) == []


class TestEvidence:
    def test_a_timer_counts_as_seen_if_an_answer_needs_it(self):
        verdict = check(gone(acquired(), 3))
        assert verdict.figures["timers"] == {"started": 1, "seen": 1}
        assert lack_of_timers(verdict) is None

    def test_a_timer_that_only_its_deadline_demands_is_no_evidence(self):
        verdict = check(gone(acquired().call(9, "release"), 10))
        assert verdict.figures["timers"] == {"started": 1, "seen": 0}
        assert lack_of_timers(verdict).valid == "unknown"

    def test_a_history_without_timers_lacks_none(self):
        assert lack_of_timers(check(gone(Story(), 1))) is None


def test_an_answer_that_no_timer_explains_gets_the_usual_explanation():
    story = gone(acquired(), 3).call(4, "acquire", {"ttl": 2}, 5)
    model = model_of(Lock)()
    (anomaly,) = explained(check(story), story.history(), model).anomalies
    assert anomaly.name == "not-linearizable"
    assert "5 is too small" in anomaly.because[0]
    assert {op.f for op in anomaly.operations} <= {"acquire", "read"}


class Ticker(Spec):
    def __init__(self):
        self.ticks = None

    @command
    def start(self):
        if self.ticks is None:
            self.tick()

    def tick(self):
        self.ticks = (self.ticks or 0) + 1
        self.after(10, self.tick, late=1)

    @query
    def read(self):
        return self.ticks


@pytest.mark.parametrize(
    ("ticks", "expected"), [pytest.param(1, ["late-timer"], marks=pytest.mark.slow), (4, []), (5, ["early-timer"])]
)
def test_a_timer_may_start_the_next_one(ticks, expected):
    assert names(Story().call(0, "start").call(35, "read", result=ticks), Ticker) == expected


def test_each_timer_of_a_chain_may_round():
    assert names(Story().call(0, "start").call(29.95, "read", result=4), Ticker) == []


@pytest.mark.parametrize(
    ("statement", "message"),
    [
        (lambda self: self.after(-1, self.end), "seconds is -1"),
        (lambda self: self.after(1, self.end, late="2"), "late is '2'"),
        (lambda self: self.after(1, print), "needs a method of the class"),
        (lambda self: self.after(1, self.end, 5), "a timer raised TypeError"),
        (lambda self: self.emit(object()), "expected JSON values"),
    ],
)
def test_an_error_is_reported_before_any_run(statement, message):
    class Wrong(Spec):
        @command
        def begin(self):
            statement(self)

        def end(self):
            pass

        @query
        def read(self):
            return 0

    with pytest.raises(SpecError, match=message):
        model_of(Wrong)()


@pytest.mark.parametrize(("where", "name"), list(itertools.product(["__init__", "read"], ["after", "emit"])))
def test_only_a_command_has_timers_and_events(where, name):
    def method(self):
        self.after(1, self.expire) if name == "after" else self.emit(1)

    with pytest.raises(SpecError, match=f"only a command or a timer can call {name}"):
        model_of(type("Wrong", (Lock,), {where: method}))()


def test_a_class_keeps_its_own_methods_of_these_names():
    class Log:
        def emit(self, line):
            self.last = line

    class Own(Spec, Log):
        last = None

        @command(line=["a"])
        def after(self, line):
            self.emit(line)

        @query
        def watch(self):
            return self.last

    assert names(Story().call(0, "after", {"line": "a"}).call(1, "watch", result="a"), Own) == []
    assert names(Story().call(0, "after", {"line": "a"}).call(1, "watch", result="b"), Own) == ["not-linearizable"]
