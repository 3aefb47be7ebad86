"""Faults that strike when a node reaches a rare state."""

from typing import Any

from fake_cluster import FakeSystem

from capsize.cluster.system import RareState
from capsize.config import RunConfig, SchedulePattern
from capsize.nemesis.faults import choose
from capsize.nemesis.schedule import Schedule, generate_schedule, parse
from capsize.nemesis.trigger import LogMatches
from capsize.test.plan.planner import plan_test
from capsize.test.plan.triggered_faults import add_triggered_faults


class Talkative(FakeSystem):
    """Its log names rare states."""

    states = {"no follower installed a snapshot": RareState("installed")}  # noqa: RUF012
    moments = ("became leader", "compacted")


class Traced(Talkative):
    def traces(self, node: Any) -> tuple[str, ...]:
        return ("trace.jsonl",)


def drawn(*words: str, seed: int = 1) -> Schedule:
    return generate_schedule(seed, choose(words), 30.0)


def test_drawn_faults_stay_and_further_ones_wait_for_rare_states() -> None:
    plain = drawn("hand-over", "partition")
    schedule = add_triggered_faults(plain, Talkative())
    assert tuple(step for step in schedule.steps if not step.optional) == plain.steps
    strikes = [step for step in schedule.steps if step.optional]
    assert len(strikes) >= 3
    assert {(step.fault.word, step.fault.target) for step in strikes} == {("kill", "same")}
    patterns = [step.when.pattern for step in strikes if isinstance(step.when, LogMatches)]
    assert patterns[::2] == ["installed"] * len(patterns[::2]), "the rarest state is watched all the time"
    assert add_triggered_faults(plain, Talkative()) == schedule, "the same seed gives the same schedule"


def test_the_strikes_harm_nodes_as_the_drawn_faults_do() -> None:
    for word in ("kill-all", "power-loss", "pause-process"):
        strikes = [step for step in add_triggered_faults(drawn(word), Talkative()).steps if step.optional]
        assert {step.fault.word for step in strikes} == {"kill" if word == "kill-all" else word}
    assert add_triggered_faults(drawn("partition"), Talkative()) == drawn("partition")


def test_systems_whose_logs_show_no_state_keep_their_schedules() -> None:
    assert add_triggered_faults(drawn("kill"), FakeSystem()) == drawn("kill")
    steps = [step for seed in range(9) for step in add_triggered_faults(drawn("kill", seed=seed), Traced()).steps]
    patterns = {step.when.pattern for step in steps if isinstance(step.when, LogMatches)}
    assert patterns == {"became leader", "compacted"}, "its state shows in a trace, which triggers do not read"


def test_strikes_survive_a_stored_schedule() -> None:
    schedule = add_triggered_faults(drawn("kill"), Talkative())
    assert parse(schedule.to_text(), where="schedule.json") == schedule


def test_patterns_that_promise_times_without_faults_have_no_strikes() -> None:
    def optional(**pattern: Any) -> bool:
        config = RunConfig(seed=1, system=f"{__name__}:Talkative", faults=("kill",), pattern=SchedulePattern(**pattern))
        return any(step.optional for step in plan_test(config).schedule.steps)

    assert optional()
    assert not optional(mix="turns")
    assert not optional(quiet_period=3.0)
