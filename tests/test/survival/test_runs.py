"""Whole runs of a class without bodies."""

from dataclasses import replace

import pytest
from retry import expect_verdict

from capsize.analysis.analyze import check_stored_run
from capsize.cluster.client import Client
from capsize.cluster.systems.raft import ReferenceRaft
from capsize.config import RunConfig
from capsize.history.operation import Invocation, Reply, freeze
from capsize.spec import Spec, command, query
from capsize.test.plan.planner import plan_test
from capsize.test.plan.postponed_upgrade import with_upgrade_postponed
from capsize.test.runner import FIRST_FOLDER, run


class Tickets(Spec):
    @command
    def buy(self): ...

    @query
    def count(self): ...


class Booth(ReferenceRaft):
    """Counts tickets with the reference Raft, whose traces must stay valid across the steps."""

    def client(self, node, process):
        inner, system = super().client(node, process), self

        class Buyer(Client):
            open, close = inner.open, inner.close

            def invoke(self, op):
                if op.f == "buy":
                    return inner.invoke(Invocation("incr", op.key, 1))
                return Reply(
                    freeze({"sold": system.shown(node, op.key, inner.invoke(Invocation("get", op.key)).result or 0)})
                )

        return Buyer()

    def shown(self, node, key, sold):
        return sold


class Miscounts(Booth):
    def shown(self, node, key, sold):
        return 2 * sold if node.name == "n2" else sold


class LosesFirstObject(Booth):
    """No clone shows this bug."""

    starts = 0

    def command(self, node):
        self.starts += node.name == "n1" and self.starts > 0
        return super().command(node)

    def shown(self, node, key, sold):
        self.starts = self.starts or 1
        return 0 if key == 0 and self.starts > 1 else sold


def config(system="Booth", **more):
    names = {"system": f"{__name__}:{system}", "workload": f"{__name__}:Tickets"}
    return RunConfig(**{**names, "seed": 1, "nodes": 3, "backend": "local", "faults": (), "time_limit_s": 2.0, **more})


@pytest.mark.slow
@pytest.mark.realtime
def test_the_state_of_a_sound_server_survives_every_step(tmp_path):
    verdict = run(config(), tmp_path).verdict
    expect_verdict(verdict.valid, True, verdict.axes)
    assert {"load", "restart", "snapshot-restart"} <= {*verdict.figures["survival"]["survived"]}
    assert verdict.figures["survival"]["nodes"] > 1


@pytest.mark.slow
@pytest.mark.realtime
def test_nodes_that_differ_are_reported_from_the_stored_files_without_the_class(tmp_path):
    finished = run(config("Miscounts"), tmp_path)
    expect_verdict(finished.verdict.valid, False, finished.verdict.axes)
    (anomaly,) = check_stored_run(finished.folder).anomalies
    assert (anomaly.name, anomaly.details["fields"], anomaly.facts.nodes) == ("state-diverged", ["count.sold"], ("n2",))
    for name in ("issue.md", "report.html"):
        assert "sold in count()" in (finished.folder / name).read_text()


@pytest.mark.slow
@pytest.mark.realtime
def test_a_change_that_no_clone_repeats_is_proved_on_a_second_cluster(tmp_path, monkeypatch):
    monkeypatch.setattr("capsize.checker.survival.control.PERIODIC_S", 1.0)
    finished = run(config("LosesFirstObject", skip_faults="snapshot,transfer-leader", rate=30.0), tmp_path)
    expect_verdict(finished.verdict.valid, False, finished.verdict.axes)
    assert [anomaly.name for anomaly in check_stored_run(finished.folder).anomalies] == ["state-changed"]
    assert check_stored_run(finished.folder / FIRST_FOLDER).valid == "unknown"


@pytest.mark.parametrize(("workload", "upgrades"), [(f"{__name__}:Tickets", 1), ("register", 3)])
def test_without_a_model_only_one_node_is_upgraded_during_the_load(workload, upgrades):
    option, (_, other, *_) = next(iter(Booth.drawn.items()))
    plan = plan_test(config(workload=workload, faults=("upgrade",), then={option: other}, time_limit_s=20.0))
    assert sum(not step.optional for step in with_upgrade_postponed(plan).schedule.steps) == upgrades


@pytest.mark.parametrize(
    ("faults", "schedule"), [(("upgrade", "downgrade"), ""), (("upgrade",), "mine.json"), (("kill",), "")]
)
def test_other_faults_and_upgrades_that_the_user_has_arranged_are_not_postponed(faults, schedule):
    option, (_, other, *_) = next(iter(Booth.drawn.items()))
    then = {option: other} if "upgrade" in faults else {}
    plan = plan_test(config(workload=f"{__name__}:Tickets", faults=faults, then=then, time_limit_s=40.0))
    plan = replace(plan, config=replace(plan.config, schedule=schedule))
    assert with_upgrade_postponed(plan).schedule.steps == plan.schedule.steps
