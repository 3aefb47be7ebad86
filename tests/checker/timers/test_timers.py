"""When a timer may run, and how a broken promise reads."""

import itertools
from dataclasses import replace

import pytest
from timed_histories import Story

from capsize.checker.explain.explanation import explained
from capsize.checker.linearizability import check_linearizable
from capsize.checker.models.model import SpecError
from capsize.checker.spec.model import model_of
from capsize.checker.timers.coverage import lack_of_timers
from capsize.history.cluster.timeline import Timeline
from capsize.history.verdict import Axis
from capsize.spec import Spec, command, query
from tests.checker.eager_prefixes import EagerPrefixes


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
            checker = EagerPrefixes(model_of(Lock)())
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


def of_run(story):
    return story.line(-9, "liveness").line(-9, "time-check", follows_skips=True).line(-1, "phase", phase="deadlines")


def lack(story, cls=Lock):
    verdict = lack_of_timers(check(story, cls), Timeline.of(story.history()))
    return None if verdict is None else verdict.axes[Axis.COVERAGE].because[0]


def test_a_test_that_leaves_the_deadlines_to_another_one_lacks_nothing():
    story = of_run(Story().call(0, "acquire", {"ttl": 2}, 7))
    assert lack(story) is not None
    assert lack_of_timers(check(story), Timeline.of(story.history()), is_owed=False) is None


def kinds(story):
    return {kind["seconds"]: kind["tested"] for kind in check(story).figures["timers"]["kinds"]}


class TestCoverage:
    def test_a_timer_counts_as_seen_if_an_answer_needs_it(self):
        story = of_run(gone(acquired(), 3))
        assert check(story).figures["timers"]["kinds"] == [
            {"method": "expire", "seconds": 2, "late": 2, "started": 1, "seen": 1, "in_time": 1, "overdue": 0,
             "tested": True}
        ]  # fmt: skip
        assert lack(story) is None

    def test_a_timer_that_only_its_deadline_demands_is_no_evidence(self):
        assert "none of 1 timer was seen" in lack(gone(acquired().call(9, "release"), 10))

    def test_a_history_without_timers_lacks_none(self):
        assert lack(gone(Story(), 1)) is None

    def test_a_run_must_ask_soon_after_a_deadline(self):
        assert "no deadline" in lack(of_run(gone(acquired(), 20)))
        assert lack(of_run(gone(held(acquired().fault(1, 16), 17), 20))) is None
        assert lack(of_run(gone(acquired(), 20)), NoDeadline) is None
        assert lack(gone(acquired(), 20)) is None

    def test_a_skip_far_beyond_a_deadline_does_not_test_it(self):
        assert kinds(gone(acquired(3600).skip(1, 3610), 2)) == {3600: True}
        assert kinds(gone(acquired(3600).skip(1, 10_800), 2)) == {3600: False}

    def test_a_gap_alone_changes_no_verdict(self):
        story = of_run(gone(acquired(), 3).call(4, "acquire", {"ttl": 3600}, 8))
        assert (kinds(story), lack(story)) == ({2: True, 3600: False}, None)

    def test_one_timer_in_time_does_not_vouch_for_an_overdue_one(self):
        def story():
            works = acquired().call(0, "acquire", {"ttl": 2}, 1, key=1).call(3, "read", key=1)
            return held(works.fault(3.5, None), 50)

        assert "expire after 2 s was overdue" in lack(story())
        assert "was overdue" in lack(of_run(story()))
        assert lack(story().line(-9, "time-check").line(60, "phase", phase="deadlines")) is None  # abandoned
        assert kinds(story()) == {2: False}

    @pytest.mark.parametrize(("held_s", "experiment_s", "overdue"), [(9, 9, 1), (9, 10, 0), (3, 1, 0), (None, 1, 0)])
    def test_a_timer_is_overdue_only_if_the_experiment_saw_it_wait_too_long(self, held_s, experiment_s, overdue):
        class Counting(Lock):
            @query
            def count(self):
                return 1

        story = acquired().fault(1, None).line(-9, "time-check").line(experiment_s, "phase", phase="deadlines")
        if held_s is not None:
            held(story, held_s)
        (kind,) = check(story.call(20, "count", result=1), Counting).figures["timers"]["kinds"]
        assert kind["overdue"] == overdue

    @pytest.mark.parametrize(("at_s", "is_tested"), [(5.1, True), (5.3, False)])
    def test_a_fault_without_an_end_leaves_only_the_usual_time_to_ask(self, at_s, is_tested):
        assert kinds(gone(acquired().fault(1, None), at_s)) == {2: is_tested}

    @pytest.mark.parametrize(("at_s", "is_tested"), [(22, True), (22.1, False)])
    def test_a_deadline_that_a_fault_has_moved_is_tested_for_a_second(self, at_s, is_tested):
        assert kinds(gone(held(acquired().fault(1, 16), 17), at_s)) == {2: is_tested}

    @pytest.mark.parametrize(("story", "is_tested"), [(gone(acquired(), 20), True), (held(acquired(), 20), False)])
    def test_a_timer_without_a_deadline_only_has_to_be_seen(self, story, is_tested):
        (kind,) = check(story, NoDeadline).figures["timers"]["kinds"]
        assert (kind["tested"], kind["in_time"]) == (is_tested, 0)

    def test_a_renewal_counts_as_a_further_timer(self):
        assert check(gone(acquired().call(1, "renew", {"ttl": 2}), 4)).figures["timers"]["started"] == 2

    def test_the_advice_depends_on_whether_the_experiment_took_place(self):
        assert "the run ended before" in lack(gone(acquired(), 20).line(-9, "time-check"))
        assert "add a timer" in lack(of_run(gone(acquired(), 20)))


def refuse(story, node, *times_s, **fields):
    for at_s in times_s:
        story.call(at_s, "read", outcome="fail", node=node, **fields)
    return story


def shifted(story, start_s, end_s, name, **plan):
    story.fault(start_s, end_s, name)
    story.lines[-1]["value"]["fault"].update(plan)
    return story


class TestWhatExtendsADeadline:
    def test_not_a_follower_that_refuses_in_its_own_words(self):
        assert names(held(refuse(acquired(), "n2", 1, 3, 4.5), 2, 4, 5)) == ["late-timer"]

    def test_a_node_that_begins_to_serve(self):
        assert names(held(refuse(acquired(), "n2", 1).call(3, "read", result=7, node="n2"), 5)) == []

    def test_a_node_that_stops_serving(self):
        assert names(held(refuse(acquired().call(1, "read", result=7, node="n2"), "n2", 3), 5)) == []

    def test_without_statuses_a_leader_that_says_that_it_is_none(self):
        def story(node):
            begun = held(Story().call(0, "acquire", {"ttl": 2}, 7), 1)
            return refuse(begun, node, 2, meta={"not_leader": True}).call(5, "read", result=7, node="n3")

        is_doubted = ["late_unless_elected" in check(story(node)).figures["timers"] for node in ("n1", "n2")]
        assert is_doubted == [False, True]

    @pytest.mark.parametrize(("phase", "expected"), [("scenario", ["late-timer"]), ("step", [])])
    def test_not_a_scenario_but_its_steps(self, phase, expected):
        story = acquired().line(-1, "no-fault", id=1, step=phase, phase="intend")
        assert names(held(story.line(9, "no-fault", id=1, step=phase, phase="heal-probe"), 5)) == expected

    @pytest.mark.parametrize(
        ("story", "takes_s", "expected"),
        [
            pytest.param(Story(), 0.2, [], id="a file"),
            pytest.param(Story(), 0.05, ["late-timer"], id="too short for an election"),
            pytest.param(Story().leader(-9, "n1"), 0.2, ["late-timer"], id="statuses show no election"),
            pytest.param(Story().line(-9, "liveness").line(-9, "time-check"), 0.2, ["late-timer"], id="a single node"),
        ],
    )
    def test_without_statuses_a_request_that_was_held_up(self, story, takes_s, expected):
        story.call(0, "acquire", {"ttl": 2}, 7).call(1.5, "read", result=7, end_s=1.5 + takes_s)
        assert names(gone(held(story, 1, 2, 5), 5.5)) == expected

    def test_not_a_setting_that_the_copy_of_a_container_lacks(self):
        assert names(held(acquired().line(-9, "copy-lacks", differences=["no sysctls"]), 5)) == ["late-timer"]

    def test_the_restarts_at_the_end_until_the_experiment_begins(self):
        story = held(acquired().line(1, "phase", phase="survival").line(9, "phase", phase="deadlines"), 8, 10, 13.9)
        assert (names(story), names(held(story, 14.1))) == ([], ["late-timer"])

    @pytest.mark.parametrize(
        ("name", "plan"),
        [("clock-skew", {"offset_s": 5}), ("clock-jump", {"offset_s": 10}), ("clock-rate", {"rate": 11})],
    )
    def test_a_clock_fault_by_its_own_offset(self, name, plan):
        assert names(held(shifted(acquired(), -2, -1, name, **plan), 13.9)) == []
        assert names(held(shifted(acquired(), -2, -1, name, **plan), 14.1)) == ["late-timer"]
        assert names(held(shifted(acquired(), -22, -21, name, **plan), 4.1)) == ["late-timer"]
        assert names(gone(shifted(acquired(3600), 1, 2, name, **plan), 3591)) == []
        assert names(gone(shifted(acquired(3600), 1, 2, name, **plan), 3589)) == ["early-timer"]

    def test_the_timers_that_a_skip_makes_due_at_once(self):
        story = acquired(3600).skip(11, 3603)
        for key in range(1, 11):
            story.call(key, "acquire", {"ttl": 3600}, 7, key=key)
        assert names(held(story, 11.5, 22.9)) == []
        assert names(held(of_run(story), 23.1)) == ["late-timer"]

    def test_a_skip_that_no_trial_has_proved(self):
        story = held(acquired(3600).skip(1, 3603).line(-2, "time-check", follows_skips=False), 2, 9)
        assert (names(story), names(story.line(-1, "time-check", follows_skips=True))) == ([], ["late-timer"])


class TestWithoutStatuses:
    def story(self, nodes=("n1", "n2")):
        story = Story().call(-5, "read", node=nodes[-1]).call(0, "acquire", {"ttl": 2}, 7)
        return gone(held(story, 5), 6)

    def doubts(self, story):
        history = story.history()
        lack = lack_of_timers(check(story), Timeline.of(history))
        return [] if lack is None else lack.axes[Axis.COVERAGE].because

    def test_an_unseen_election_may_have_started_a_late_timer_again(self):
        assert names(self.story()) == []
        (doubt,) = self.doubts(self.story())
        assert "token 7 had not expired after 5.0 s" in doubt
        assert "`status`" in doubt

    def test_a_timer_in_time_leaves_no_doubt(self):
        story = gone(held(Story().call(-5, "read", node="n2").call(0, "acquire", {"ttl": 2}, 7), 1), 3)
        assert (names(story), self.doubts(story)) == ([], [])

    def test_statuses_or_a_single_node_rule_an_election_out(self):
        assert names(self.story().leader(-9, "n1")) == names(self.story(["n1"])) == ["late-timer"]

    def test_another_anomaly_still_counts(self):
        assert names(self.story().call(7, "read", result=8)) == ["not-linearizable"]
        assert names(gone(self.story().call(7, "acquire", {"ttl": 2}, 8), 7.5)) == ["early-timer"]


def test_a_node_that_has_lost_a_lease_which_another_one_still_has_shows_no_early_timer():
    story = acquired(3600)
    for at_s in range(1, 20):
        gone(story, at_s, node="n2")
    assert names(story) == ["early-timer"]
    assert names(held(story, 30)) == ["not-linearizable"]


class TestLostCommand:
    def story(self):
        lost = Story().leader(-9, "n1").call(0, "acquire", {"ttl": 2}, is_lost=True)
        return gone(held(gone(lost, 5), 5.05), 5.1)

    def test_its_timer_starts_when_it_takes_effect(self):
        assert names(self.story()) == ["early-timer"]

    @pytest.mark.parametrize(
        "hold_up",
        [
            lambda story: story.fault(0, 4),
            lambda story: story.skip(1, 0.1),
            lambda story: story.call(1, "release", is_lost=True, key=1),
            lambda story: story.call(1, "read", end_s=3, key=1),
        ],
    )
    def test_a_command_that_was_held_up_may_carry_an_old_time(self, hold_up):
        assert names(hold_up(self.story())) == []

    def test_trouble_before_or_after_it_does_not_hold_it_up(self):
        assert names(self.story().call(-3, "release", is_lost=True, key=1).fault(8, 9)) == ["early-timer"]

    def test_without_statuses_it_may_always_have_been_held_up(self):
        story = self.story()
        story.lines.clear()
        assert names(story) == []

    def test_it_may_precede_a_query_that_also_fits_without_it(self):
        class Counting(Lock):
            ended = 0

            def expire(self):
                self.holder, self.ended = None, 1

            @query
            def count(self):
                return self.ended

        lost = Story().leader(-9, "n1").call(0, "acquire", {"ttl": 2}, is_lost=True)
        assert names(gone(lost, 5).call(5.1, "count", result=1), Counting) == []


def test_an_increasing_id_may_have_leading_zeros():
    story = Story().call(0, "acquire", {"ttl": 2}, "009").call(1, "read", result="009")
    assert names(story.call(3, "acquire", {"ttl": 2}, "010")) == []
    assert names(story.call(6, "acquire", {"ttl": 2}, "008")) == ["not-linearizable"]


def test_equal_records_of_the_state_have_a_timer_each():
    class Jobs(Spec):
        def __init__(self):
            self.jobs = {}

        @command(name=["a", "b"])
        def claim(self, name):
            self.after(1, self.expire, self.jobs.setdefault(name, {"live": True}), late=1)

        def expire(self, job):
            job["live"] = False

        @query
        def read(self):
            return sum(job["live"] for job in self.jobs.values())

    story = Story().call(0, "claim", {"name": "a"}).call(0.1, "claim", {"name": "b"})
    assert names(story.call(5, "read", result=0), Jobs) == []
    renewed = Story().call(0, "claim", {"name": "a"}).call(0.5, "claim", {"name": "a"})
    assert names(renewed.call(1.2, "read", result=0), Jobs) == ["early-timer"]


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


@pytest.mark.parametrize(("ticks", "expected"), [(2, []), (4, []), (5, ["early-timer"])])
def test_a_chain_gains_a_skip_once_and_may_catch_up(ticks, expected):
    assert names(Story().call(0, "start").skip(1, 30).call(2, "read", result=ticks), Ticker) == expected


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
