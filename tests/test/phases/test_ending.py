"""The order of the last steps, in whole runs on a cluster in this process. The server logs every request."""

import json
from collections import Counter
from dataclasses import replace

import pytest
from by_hand import load_lasts_until
from fake_cluster import FakeClient, FakeSystem, World, cluster_of
from retry import expect_verdict

from capsize.analysis.ignoring import Ignored
from capsize.checker.liveness import limits
from capsize.cluster.probe_requests import READY_KEY
from capsize.config import RunConfig
from capsize.history.operation import freeze, thaw
from capsize.spec import Spec, command, query, unique
from capsize.test.plan.planner import CreatedCluster
from capsize.test.runner import run
from capsize.test.running import RunningTest
from capsize.workloads.framework.spec_requests import SPARE_KEYS

pytestmark = [pytest.mark.realtime, pytest.mark.slow]
SERVED_FIRST = 200


class Jobs(Spec):
    def __init__(self):
        self.jobs = []

    @command(job=unique("job {}"))
    def submit(self, job):
        self.jobs.append(job)

    @command(weight=0.2)
    def purge(self):
        self.jobs.clear()

    @query
    def waiting(self):
        return len(self.jobs)


class OneQueue(Jobs, one_state=True):
    pass


class ExpiringJobs(Jobs):
    @command(job=unique("job {}"))
    def submit(self, job):
        self.jobs.append(job)
        self.after(3600, self.expire)

    def expire(self):
        self.jobs.clear()


class JobClient(FakeClient):
    def _apply(self, op):
        jobs = self.world.values.setdefault(op.key, Jobs())
        return freeze(getattr(jobs, op.f)(**thaw(op.value)))


class JobServer(FakeSystem):
    def client(self, node, process):
        return JobClient(self.world, node.name)


@pytest.fixture
def execute(tmp_path, monkeypatch):
    """Return a function that makes a run, and returns its verdict, its history and what the server was asked."""
    monkeypatch.setattr(limits, "MIN_LIMIT_S", 1.2)
    monkeypatch.setattr(FakeSystem, "election_s", 0.1, raising=False)

    def execute(system, workload, hangs=lambda op, world, asked: False, **options):
        invoke, asked, world = FakeClient.invoke, [], World(3)

        def logging(client, op):
            asked.append(op)
            if hangs(op, world, asked):
                raise TimeoutError
            return invoke(client, op)

        monkeypatch.setattr(FakeClient, "invoke", logging)
        config = RunConfig(
            seed=7, system=system, workload=workload, nodes=3, faults=(), time_limit_s=1, recovery_timeout_s=1.5,
            rate=500.0, **options,
        )  # fmt: skip
        with load_lasts_until(lambda session: len(asked) >= SERVED_FIRST):
            finished = run(
                config,
                tmp_path,
                open_backend=lambda plan, _: CreatedCluster(cluster_of(world, plan.system), "fake"),
            )
        lines = map(json.loads, (finished.folder / "history.jsonl").read_text().splitlines()[1:])
        return finished.verdict, list(lines), asked

    return execute


def counted(requests):
    return Counter(json.dumps(request, sort_keys=True) for request in requests)


def first(lines, holds):
    return next(number for number, line in enumerate(lines) if holds(line))


def is_command(line):
    return line["type"] == "invoke" and line["f"] != "waiting"


@pytest.mark.parametrize("workload", ["Jobs", "OneQueue"])
def test_every_command_of_a_class_is_an_operation_and_none_disturbs_the_comparison(execute, workload):
    verdict, lines, asked = execute(f"{__name__}:JobServer", f"{__name__}:{workload}")
    expect_verdict(verdict.valid, True, verdict.axes)
    tested = [op for op in asked if op.f != "waiting" and op.key < SPARE_KEYS]
    recorded = [(line["f"], line["key"], line["value"]) for line in lines if is_command(line)]
    assert counted((op.f, op.key, thaw(op.value)) for op in tested) == counted(recorded)
    jobs = [thaw(op.value)["job"] for op in asked if op.f == "submit"]
    assert len(jobs) == len(set(jobs))
    final_reads = first(lines, lambda line: line.get("final"))
    survival = first(lines, lambda line: line["f"] == "phase" and line["value"]["phase"] == "survival")
    assert not any(map(is_command, lines[final_reads:survival]))
    *_, last_duties = (number for number, line in enumerate(lines) if line["f"] == "duties")
    assert last_duties > survival
    assert lines[last_duties]["value"]["owed"] >= 2


def test_a_kind_that_hangs_until_a_restart_is_reported_before_the_restart(execute):
    def hangs(op, world, asked):
        return op.f == "purge" and len(asked) > SERVED_FIRST / 2 and "kill n1" not in world.orders

    verdict, _, _ = execute(f"{__name__}:JobServer", f"{__name__}:Jobs", hangs)
    expect_verdict(verdict.valid, False, verdict.axes)
    assert {anomaly.name for anomaly in verdict.anomalies} <= {"operation-stalled", "key-stalled", "node-stalled"}


def test_a_member_that_is_stuck_is_not_restarted_before_its_stacks_are_taken(execute, monkeypatch):
    status, orders_before = FakeSystem.status, []

    def with_indexes(system, node):
        index = 1 if node.name == "n3" else 2 + len(node.world.values)
        return replace(status(system, node), commit_index=index, applied_index=index)

    monkeypatch.setattr(FakeSystem, "status", with_indexes)
    monkeypatch.setattr("capsize.checker.liveness.after_heal.STILL_S", 0.5)
    monkeypatch.setattr(
        "capsize.test.phases.ending.collect_at_end",
        lambda cluster, _: orders_before.append([*cluster.nodes[0].world.orders]),
    )
    monkeypatch.setattr("capsize.test.phases.ending.Ending._has_proved_stall", lambda _: True)
    execute(f"{__name__}:JobServer", f"{__name__}:Jobs")
    assert [order for order in orders_before[0] if order.startswith("kill")] == []


@pytest.mark.parametrize("ignores_anomalies", [False, True])
def test_after_a_stall_only_a_test_that_may_ignore_it_goes_on(execute, monkeypatch, ignores_anomalies):
    healed, quiesce = [], RunningTest.quiesce
    monkeypatch.setattr(RunningTest, "quiesce", lambda test: (healed.append(True), quiesce(test)))
    monkeypatch.setattr("capsize.test.phases.load_phase.LoadPhase._random_s", lambda _: 60.0)

    def hangs(op, world, asked):
        return len(asked) > SERVED_FIRST and not healed

    verdict, lines, _ = execute("fake_cluster:FakeSystem", "register", hangs, ignores_anomalies=ignores_anomalies)
    expect_verdict(verdict.valid, False, verdict.axes)
    assert [anomaly.name for anomaly in verdict.anomalies] == ["majority-stalled"]
    assert any(line.get("final") for line in lines) is ignores_anomalies
    assert Ignored.of(verdict, ["majority-stalled"]).exit_code == (0 if ignores_anomalies else 2)


def test_a_wrong_answer_is_read_again_after_one_more_commit(execute, monkeypatch):
    apply = FakeClient._apply

    def wrong_once(client, op):
        result = apply(client, op)
        return -1 if op.f == "read" and result is not None and op.key != READY_KEY else result

    monkeypatch.setattr(FakeClient, "_apply", wrong_once)
    _, lines, _ = execute("fake_cluster:FakeSystem", "register", stop_at_anomaly=True)
    stopped = first(lines, lambda line: line["f"] == "phase" and line["value"]["phase"] == "stopped")
    assert any(line["f"] == "write-probe" for line in lines[stopped : first(lines, lambda line: line.get("final"))])


@pytest.mark.parametrize("stalls", [False, True])
def test_timers_are_awaited_unless_the_last_requests_have_failed(execute, monkeypatch, stalls):
    waits, recoveries = [], []
    monkeypatch.setattr(
        "capsize.test.experiments.time_steps.TimeSteps.test_deadlines", lambda steps: waits.append(steps)
    )
    monkeypatch.setattr("capsize.test.phases.ending.Ending._recover", lambda ending: recoveries.append(ending))
    execute(f"{__name__}:JobServer", f"{__name__}:ExpiringJobs", lambda *_: stalls and recoveries)
    assert bool(waits) is not stalls


@pytest.mark.parametrize("ignores_anomalies", [False, True])
def test_no_timer_is_awaited_once_the_verdict_is_certain(execute, monkeypatch, ignores_anomalies):
    waits = []
    monkeypatch.setattr(
        "capsize.test.experiments.time_steps.TimeSteps.test_deadlines", lambda steps: waits.append(steps)
    )
    monkeypatch.setattr(JobClient, "_apply", lambda client, op: -1 if op.f == "waiting" else None)
    verdict, _, _ = execute(f"{__name__}:JobServer", f"{__name__}:ExpiringJobs", ignores_anomalies=ignores_anomalies)
    assert verdict.valid is False
    assert bool(waits) is ignores_anomalies


@pytest.mark.parametrize("ignores_anomalies", [False, True])
def test_the_state_is_compared_after_a_crash_only_if_anomalies_may_be_ignored(execute, ignores_anomalies):
    def crashes(op, world, asked):
        if len(asked) >= SERVED_FIRST / 2 and world.code is None:
            world.code, world.alive["n3"] = 70, False

    verdict, _, _ = execute(f"{__name__}:JobServer", f"{__name__}:Jobs", crashes, ignores_anomalies=ignores_anomalies)
    assert [anomaly.name for anomaly in verdict.anomalies] == ["crashed"]
    expect_verdict(Ignored.of(verdict, ["crashed"]).exit_code, 0 if ignores_anomalies else 2, verdict.axes)
    assert ("restart" in verdict.figures.get("survival", {}).get("survived", ())) is ignores_anomalies


def test_repeated_changes_of_another_workload_are_lines_of_the_history(execute):
    verdict, lines, asked = execute("fake_cluster:FakeSystem", "register")
    expect_verdict(verdict.valid, True, verdict.axes)
    repeated = [line["value"]["request"] for line in lines if line["f"] == "repeated"]
    changes = [line for line in lines if line["type"] == "invoke" and line["f"] != "read"]
    tested = [(op.f, op.key, thaw(op.value)) for op in asked if op.f != "read" and op.key != READY_KEY]
    assert repeated
    assert counted(tested) == counted((each["f"], each["key"], each["value"]) for each in (*changes, *repeated))
