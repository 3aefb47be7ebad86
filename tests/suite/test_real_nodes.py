"""What a hunt draws for real nodes, what it calls what it finds, and the situations that a history shows."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from capsize.api.run_config import run_config
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.loading.find import installed_systems
from capsize.config import RunConfig
from capsize.errors import Refused, UsageError
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.hunt.session import Hunt
from capsize.hunt.supply import Limits, run_hunt
from capsize.run.plan.planner import plan_for_backend, plan_run
from capsize.run.plan.requirements import explain_unfair
from capsize.suite.campaign import matrix
from capsize.suite.testbeds.alarms import anomaly_names, why_unknown
from capsize.suite.testbeds.coverage_points import situations
from capsize.suite.testbeds.real_nodes import real_nodes


def fault(at_s: float, phase: str, kind: str = "kill", number: int = 1, **more: object) -> dict[str, object]:
    value = {"targets": ["n1"], "id": number, "kind": kind, "phase": phase, **more}
    return {"time_ns": int(at_s * 1e9), "process": "nemesis", "type": "info", "f": kind, "value": value}


def leader(at_s: float, name: str | None) -> dict[str, object]:
    value = {"leader": name, "term": 1}
    return {"time_ns": int(at_s * 1e9), "process": "nemesis", "type": "info", "f": "leader", "value": value}


def answer(at_s: float, outcome: str, error: str = "") -> dict[str, object]:
    return {"time_ns": int(at_s * 1e9), "process": 3, "type": outcome, "f": "read", "error": error}


def test_a_history_shows_what_struck_when_and_how_it_answered(tmp_path: Path) -> None:
    events = [
        {"capsize": "history"}, leader(0.1, "n1"), fault(2, "intend"), fault(2.1, "probe", landed=True),
        answer(2.2, "fail", "127.0.0.1:4712 refused it after 7 ms"), leader(2.3, None),
        fault(2.4, "intend", "halves", 2, targets=["n1", "n2", "n3"], detail={"cuts": {"n1": ["n2"]}}),
        answer(3, "ok"), fault(4, "heal-probe", landed=True), fault(4, "heal-probe", "halves", 2), leader(5, "n2"),
        fault(5.5, "intend", number=3), fault(6, "intend", "lead", 4, step="step"),
    ]  # fmt: skip
    path = tmp_path / "history.jsonl"
    path.write_text("".join(json.dumps(event) + "\n" for event in events) + '{"time_ns": 9')
    assert tuple(point.label for point in situations(path)) == (
        "kill of the leader while one node leads",
        "client error: … refused it after … ms",
        "halves of all while no node leads, another fault lasts",
        "after kill clients waited 0.5 to 2 s",
        "kill of others while the leader is new",
        "leaders were elected twice",
    )


def test_findings_are_called_by_rule_by_name_and_by_last_words() -> None:
    safe = Finding(True)
    assert anomaly_names(Verdict("run", dict.fromkeys(Axis, safe))) == ()
    assert anomaly_names(Verdict("run", {Axis.SAFETY: Finding("unknown")})) == ()
    assert anomaly_names(Verdict("run", {Axis.LIVENESS: Finding(False)})) == ("did-not-recover",)
    leaders = Anomaly("two-leaders", ("x",), details={"invariant": "I1"})
    panic = Anomaly("crashed", ("x",), details={"signature": "panic: runtime error: index out of range [3]"})
    seen = Verdict("run", {Axis.SAFETY: Finding(False)}, (leaders, panic, leaders, Anomaly("stale-read", ("x",))))
    assert anomaly_names(seen) == ("I1", "crashed-panic-runtime-error-index-out", "stale-read")


def test_a_run_that_proved_nothing_says_what_it_lacked() -> None:
    lacking = Finding(
        "unknown", ("no read saw a written value", "none of 9 incr operations succeeded: there is no incr")
    )
    verdict = Verdict("run", {Axis.SAFETY: Finding(True), Axis.COVERAGE: lacking, Axis.HARNESS: Finding(True)})
    assert why_unknown(verdict) == lacking.because[-1]


@pytest.mark.slow
def test_what_was_asked_for_is_kept_and_the_rest_is_drawn(tmp_path: Path) -> None:
    base = RunConfig(
        seed=1, faults=("kill", "halves", "time-rate", "clock-jump"), nodes=3, backend="local", name="hunt"
    )
    testbed, _ = real_nodes(base, {"nodes": 3}, tmp_path)
    trials = [testbed.generate(seed) for seed in range(60)]
    assert trials == [testbed.generate(seed) for seed in range(60)]
    assert all("nodes" not in trial.options for trial in trials)
    assert len({trial.options["workload"] for trial in trials}) > 5
    assert len({len(trial.schedule.steps) for trial in trials}) > 3
    for trial in trials:
        kinds = {step.kind for step in trial.schedule.steps}
        assert kinds <= set(testbed.base.faults)
        assert not {"time-rate", "clock-jump"} <= kinds
    unhurt, _ = real_nodes(replace(base, faults=()), {}, tmp_path)
    assert unhurt.generate(1).schedule.steps == ()


def test_settings_of_the_system_are_drawn_where_none_are_asked_for(tmp_path: Path) -> None:
    base = RunConfig(
        seed=1, system="openbao", options={"trailing_logs": "70"}, workload="register,kv", faults=("kill",),
        backend="local",
    )  # fmt: skip
    testbed, _ = real_nodes(base, {"workload": base.workload}, tmp_path)
    runs = [testbed.config(testbed.generate(seed), tmp_path) for seed in range(40)]
    assert all(run.options["trailing_logs"] == "70" for run in runs)
    stores = {(run.workload, run.options.get("store")) for run in runs}  # users know no `put`
    assert stores == {("register", None), ("register", "users"), ("kv", None)}


@pytest.mark.slow
def test_nobody_is_asked_for_what_its_clients_lack(tmp_path: Path) -> None:
    def workloads(system: str) -> set[str]:
        testbed, _ = real_nodes(RunConfig(seed=1, system=system, faults=("kill",), backend="local"), {}, tmp_path)
        return set(testbed.choices["workload"])

    assert "txn-append" in workloads("raft")
    assert "txn-append" not in workloads("nats")
    assert workloads("rabbitmq") == {"queue"}


@pytest.mark.slow
@pytest.mark.parametrize("system", sorted(installed_systems()))
def test_a_hunt_draws_nothing_that_a_run_refuses(system: str, tmp_path: Path) -> None:
    options = {"bin": "echo"} if system == "maelstrom" else {}
    testbed, _ = real_nodes(RunConfig(seed=1, system=system, backend="local", options=options), {}, tmp_path)
    assert testbed.faults
    backend = LocalBackend("test-hunt-and-run")
    path = tmp_path / "schedule.json"
    for seed in range(12):
        trial = testbed.generate(seed)
        path.write_text(trial.schedule.to_text())
        made = plan_run(testbed.config(trial, path))  # refuses what is impossible
        plan_for_backend(made, backend)
        assert made.schedule == trial.schedule
        assert not [step for step in trial.schedule.steps if explain_unfair(step.fault, made.system)]


IN_MEMORY = {"maelstrom": {"bin": "echo"}, "pysyncobj": {"journal": "off"}}


@pytest.mark.slow
@pytest.mark.parametrize("system", IN_MEMORY)
def test_a_system_that_keeps_its_state_in_memory_is_not_started_anew_unless_that_is_named(
    system: str, tmp_path: Path
) -> None:
    base = RunConfig(seed=1, system=system, backend="local", options=IN_MEMORY[system])
    testbed, _ = real_nodes(base, {}, tmp_path)
    steps = [step for seed in range(40) for step in testbed.generate(seed).schedule.steps]
    assert steps
    assert not [step.kind for step in steps if "restarts" in (step.fault.does or ())]
    (why,) = [line for line in testbed.left_out if line.startswith("kill, ")]
    assert "in memory" in why
    run = plan_for_backend(plan_run(base), LocalBackend("test-hunt-and-run"))
    assert not [step.kind for step in run.schedule.steps if "restarts" in (step.fault.does or ())]
    assert "in memory" in next(iter(run.left_out.values()))
    named, _ = real_nodes(replace(base, faults=("kill",)), {"faults": "kill"}, tmp_path)
    assert {step.kind for seed in range(9) for step in named.generate(seed).schedule.steps} == {"kill"}


@pytest.mark.slow
def test_a_maelstrom_program_is_asked_only_for_the_workload_that_is_named_and_suffers_only_what_maelstrom_does(
    tmp_path: Path,
) -> None:
    base = RunConfig(seed=1, system="maelstrom", backend="local", options={"bin": "echo"})
    testbed, _ = real_nodes(base, {}, tmp_path)
    assert testbed.choices["workload"] == ("register",)
    named, _ = real_nodes(replace(base, workload="g-set,lin-kv"), {"workload": "g-set,lin-kv"}, tmp_path)
    assert named.choices["workload"] == ("g-set", "lin-kv")
    steps = [step for seed in range(120) for step in testbed.generate(seed).schedule.steps]
    assert {"partition", "loss", "messages", "pause-process"} <= {step.kind for step in steps}
    assert not [step for step in steps if getattr(step.fault, "duplicate", 0) or "clock" in step.fault.needs]


@pytest.fixture
def containers(tmp_path: Path) -> RunConfig:
    """Return the run of a cluster that exists as four containers, with nothing said of its nodes."""
    described = tmp_path / "compose.toml"
    # Docker takes a name such as "a" for the beginning of the id of any container on this machine.
    names = json.dumps([f"capsize-test-no-such-container-{number}" for number in range(4)])
    described.write_text(f'name = "mine"\ncontainers = {names}\n[client]\ncommand = ["x"]\n')
    return run_config(system=str(described), options=(), seed=1, nodes=None, backend="docker")


def test_a_cluster_of_containers_has_as_many_nodes_as_there_are_containers(containers: RunConfig) -> None:
    base, described = containers, containers.system
    assert base.nodes == 4
    with pytest.raises(Refused, match=r"--nodes: .*compose.toml always has 4 nodes, not 5"):
        plan_run(replace(base, nodes=5))
    (run, other) = matrix(
        replace(base, nodes=5), systems=(described, "raft"), workloads=("register",), faults=((),), runs=1,
    )  # fmt: skip
    assert (run.nodes, other.nodes) == (4, 5)


@pytest.mark.slow
@pytest.mark.docker
def test_a_hunt_on_containers_draws_no_other_number_of_nodes(containers: RunConfig, tmp_path: Path) -> None:
    testbed, _ = real_nodes(containers, {}, tmp_path)
    assert "nodes" not in testbed.choices
    assert testbed.config(testbed.generate(1), tmp_path / "schedule.json").nodes == 4


def test_a_system_with_failpoints_of_its_own_is_not_struck_at_others(tmp_path: Path) -> None:
    testbed, _ = real_nodes(RunConfig(seed=1, system="pysyncobj", backend="local"), {}, tmp_path)
    assert "kill-leader" in testbed.faults
    assert "crash-before-reply" not in testbed.faults


def test_what_cannot_be_had_is_refused_before_anything_starts(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="did you mean 'vote"):
        real_nodes(RunConfig(seed=1, options={"mutant": "vote.twic"}, backend="local"), {}, tmp_path)
    asked = RunConfig(seed=1, system="etcd", faults=("kill", "crash-before-reply"), backend="local", nodes=3)
    with pytest.raises(Refused, match="crash-before-reply needs"):
        real_nodes(asked, {}, tmp_path)


NODE = Path(__file__).resolve().parents[1] / "fakes" / "maelstrom_node.py"


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.realtime
@pytest.mark.parametrize("workload", ["lin-kv", "g-set", "broadcast", "echo"])
def test_a_correct_program_survives_a_hunt(workload: str, tmp_path: Path) -> None:
    made = hunted(f"python3 {NODE} {workload}", workload, tmp_path)
    assert (made.findings, made.runs) == ([], 3)


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(
    ("workload", "names"),
    [("lin-kv", {"lost-write", "stale-read"}), pytest.param("g-set", {"lost-element"}, marks=pytest.mark.long)],
)
@pytest.mark.long
def test_a_planted_bug_is_found_by_a_hunt_and_comes_back(workload: str, names: set[str], tmp_path: Path) -> None:
    made = hunted(f"python3 {NODE} {workload} forgetful", workload, tmp_path)

    def came_back() -> set[str]:
        return names & {finding.name for finding in made.confirmed if finding.confirmed.came_back}

    if not came_back():  # on a busy machine a run may have too few requests to show it
        run_hunt(made, Limits(600, runs=made.runs + 3))
    assert made.exit_code == 1
    assert came_back()


def hunted(program: str, workload: str, root: Path) -> Hunt:
    """Return a hunt of three runs, drawn as `capsize hunt` draws them, on clusters that are not shaken for long."""
    asked = {"workload": workload, "time_limit_s": 5.0, "faults": "partition,loss"}
    base = run_config(
        system="raft", program=program, options=(), seed=1, nodes=None, backend="local", name="hunt", **asked
    )
    testbed, _ = real_nodes(base, asked, root)
    made = Hunt(root / "hunt", testbed, seed=1, asked={})
    run_hunt(made, Limits(600, runs=3))
    return made
