"""capsize chooses skips, and wall-clock faults that are new for a server, only where a test expects them."""

from dataclasses import replace

import pytest
from fake_cluster import World, cluster_of
from generated_tests import swarm

from capsize.cluster.backends.backend import CAPABILITIES
from capsize.cluster.systems.etcd import Etcd
from capsize.cluster.systems.raft import ReferenceRaft
from capsize.config import RunConfig
from capsize.errors import Refused
from capsize.run.generator.space import Space
from capsize.test.plan.planner import plan_for_backend, plan_for_running_servers, plan_test
from capsize.test.plan.setup import Setup, Traits
from capsize.test.plan.why_not import why_not
from capsize.workloads.register import Registers


class Timed(Registers):
    def _timer_lengths_s(self):
        return (2.0, 7200.0)


class Untimed(Registers):
    pass


class MyEtcd(Etcd):
    pass


class JumpingEtcd(Etcd):
    time_may_jump = True


class MyRaft(ReferenceRaft):
    pass


def mine(cls):
    return f"{__name__}:{cls.__name__}"


def planned(system, workload="register", *, lacks=(), bugs=(), **more):
    plan = plan_test(RunConfig(seed=1, system=system, workload=workload, backend="local", **more))
    world = World()
    world.bugs.update(bugs)
    cluster = cluster_of(world, plan.system, [name for name in CAPABILITIES if name not in lacks])
    return plan_for_backend(plan, cluster.backend), cluster


def skips_of(plan):
    return [step.fault.seconds for step in plan.schedule.steps if step.kind == "skip-time"]


@pytest.mark.parametrize(
    ("system", "workload", "chosen"),
    [
        ("etcd", "register", {"skip-time", "clock-jump"}),
        ("etcd", "etcd-auth", set()),
        ("etcd", mine(Untimed), set()),
        ("etcd", mine(Timed), {"skip-time", "clock-jump"}),
        ("nats", "queue", set()),
        ("openbao", "register", {"skip-time"}),
        (mine(MyEtcd), "register", set()),
        (mine(JumpingEtcd), mine(Untimed), {"skip-time", "clock-jump"}),
        (mine(MyRaft), "register", {"clock-jump"}),
    ],
)
def test_faults_that_a_test_did_not_get_before_need_timers_or_the_adapters_word(system, workload, chosen):
    plan, _ = planned(system, workload)
    assert {name for name in ("skip-time", "clock-jump") if not why_not(name, plan)} == chosen


def test_a_default_run_skips_several_times_if_the_workload_has_timers_and_else_never():
    lengths_s = skips_of(planned("etcd", mine(Timed))[0])
    assert len(lengths_s) >= 3
    assert any(7195 < seconds < 7200 for seconds in lengths_s)
    assert not skips_of(planned("etcd")[0])


@pytest.mark.parametrize(
    ("where", "why"),
    [({"lacks": ["skip"]}, "no skip"), ({"lacks": ["fuse"]}, "files"), ({"bugs": ["erlang"]}, "Erlang")],
)
def test_a_default_run_goes_on_without_skips_that_are_unsupported_and_lists_them(where, why):
    plan = plan_for_running_servers(*planned("etcd", mine(Timed), **where))
    assert not skips_of(plan)
    assert "skip-time" not in plan.fault_names
    assert why in plan.left_out["skip-time"]


def test_a_class_with_timers_gets_few_skips():
    assert len(skips_of(planned("etcd", "etcd-expiry", faults=("default-2",))[0])) == 3


def test_a_failed_trial_or_the_option_removes_even_named_skips():
    plan, cluster = planned("etcd", mine(Timed), faults=("skip-time", "kill"))
    by_option = replace(plan, config=replace(plan.config, skip_faults="skip-time"))
    for each in (replace(plan, setup=Setup(traits=Traits(no_skips="it counts ticks"))), by_option):
        final = plan_for_running_servers(each, cluster)
        assert {step.kind for step in final.schedule.steps} == {kind.word for kind in final.faults} == {"kill"}
        assert final.left_out["skip-time"]


def test_a_named_skip_needs_no_permission_but_a_supported_runtime():
    assert skips_of(plan_for_running_servers(*planned(mine(MyEtcd), faults=("skip-time",), lacks=["fuse"])))
    with pytest.raises(Refused, match="skip-time: it runs Erlang"):
        plan_for_running_servers(*planned(mine(MyEtcd), faults=("skip-time",), bugs=["erlang"]))


@pytest.mark.parametrize(("faults", "stays"), [(("default-5",), False), (("clock-jump",), True)])
def test_a_go_program_behind_a_script_gets_a_clock_jump_only_if_it_is_named(faults, stays):
    plan, cluster = planned(mine(MyRaft), faults=faults, bugs=["go"])
    assert "clock-jump" in plan.fault_names
    assert ("clock-jump" in plan_for_running_servers(plan, cluster).fault_names) is stays


@pytest.mark.parametrize(
    ("faults", "lacks", "why"),
    [
        (("clock-jump",), ["skip"], "Go program.*no skip in a fake"),
        (("time-rate",), [], "Go program"),
        (("time-rate", "skip-time"), [], "cannot be in one run"),
    ],
)
def test_what_needs_libfaketime_is_refused_for_go(faults, lacks, why):
    with pytest.raises(Refused, match=why):
        planned("etcd", faults=faults, lacks=lacks)


def test_a_hunt_leaves_faults_of_time_out_of_the_tests_whose_workload_may_not_get_them():
    def steps(system, workload, are_named=False):
        faults = ("skip-time", "clock-jump", "kill")
        base = RunConfig(seed=1, system=system, backend="local", faults=faults if are_named else ("default",))
        return [step for test in swarm(Space(base, faults, (workload,)), 8) for step in test.schedule.steps]

    assert {step.kind for step in steps("nats", "register")} == {"skip-time", "clock-jump", "kill"}
    assert {step.kind for step in steps("nats", "queue")} == {"kill"}
    assert {step.kind for step in steps("nats", "queue", are_named=True)} == {"skip-time", "clock-jump", "kill"}
    assert {step.fault.if_preloaded for step in steps(mine(MyRaft), "register") if step.kind != "kill"} == {True}
