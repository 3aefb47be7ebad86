"""What generated tests differ in, and what stays as the user chose it."""

import json
from dataclasses import replace
from itertools import islice
from pathlib import Path

import pytest
from generated_tests import space_of, swarm

from capsize.api.run_config import run_config
from capsize.cluster.backends.choose import backend_for_run
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.loading.find import load
from capsize.config import RunConfig, SchedulePattern
from capsize.errors import Refused, UsageError
from capsize.hunt.session import Hunt
from capsize.hunt.supply import Limits, run_hunt
from capsize.run.campaign import matrix
from capsize.run.generator.space import Space
from capsize.run.generator.turns import TestGenerator
from capsize.test.plan.planner import plan_test


@pytest.mark.slow
def test_what_was_asked_for_is_kept_and_the_rest_varies() -> None:
    space = space_of(faults=("kill", "halves", "time-rate", "clock-jump"), nodes=3)
    tests = swarm(space, 40)
    assert tests == swarm(space, 40)
    assert {test.config.nodes for test in tests} == {3}
    assert len({test.config.workload for test in tests}) > 5
    assert len({len(test.schedule.steps) for test in tests}) > 3
    for test in tests:
        kinds = {step.kind for step in test.schedule.steps}
        assert kinds <= set(space.faults)
        assert not {"time-rate", "clock-jump"} <= kinds
    assert swarm(space_of(faults=()), 1)[0].schedule.steps == ()


def test_settings_of_the_system_are_drawn_where_none_are_asked_for() -> None:
    space = space_of("openbao", options={"trailing_logs": "70"}, workload="register,kv", faults=("kill",))
    configs = [test.config for test in swarm(space, 40)]
    assert all(config.options["trailing_logs"] == "70" for config in configs)
    stores = {(config.workload, config.options.get("store")) for config in configs}  # users know no `put`
    assert stores == {("register", None), ("register", "users"), ("kv", None)}


@pytest.mark.slow
def test_nobody_is_asked_for_what_its_clients_lack() -> None:
    assert "txn-append" in space_of("raft", faults=("kill",)).workloads
    assert "txn-append" not in space_of("nats", faults=("kill",)).workloads
    assert space_of("rabbitmq", faults=("kill",)).workloads == ("queue",)


IN_MEMORY = {"maelstrom": {"bin": "echo"}, "pysyncobj": {"journal": "off"}}


@pytest.mark.slow
@pytest.mark.parametrize("system", IN_MEMORY)
def test_a_system_that_keeps_its_state_in_memory_is_not_started_anew_unless_that_is_named(system: str) -> None:
    space = space_of(system, options=IN_MEMORY[system])
    steps = [step for test in swarm(space, 40) for step in test.schedule.steps]
    assert steps
    assert not [step.kind for step in steps if "restarts" in (step.fault.does or ())]
    (why,) = [line for line in space.left_out if line.startswith("kill, ")]
    assert "in memory" in why
    named = space_of(system, options=IN_MEMORY[system], faults=("kill",))
    assert {step.kind for test in swarm(named, 9) for step in test.schedule.steps} == {"kill"}


@pytest.mark.slow
def test_a_maelstrom_program_is_asked_only_for_the_workload_that_is_named_and_suffers_only_what_maelstrom_does():
    space = space_of("maelstrom")
    assert space.workloads == ("register",)
    assert space_of("maelstrom", workload="g-set,lin-kv").workloads == ("g-set", "lin-kv")
    steps = [step for test in swarm(space, 120) for step in test.schedule.steps]
    assert {"partition", "loss", "messages", "pause-process"} <= {step.kind for step in steps}
    assert not [step for step in steps if getattr(step.fault, "duplicate", 0) or "clock" in step.fault.needs]


@pytest.mark.slow
def test_a_longer_run_keeps_to_its_workload_its_quorum_and_the_adapters_list_of_faults(monkeypatch) -> None:
    monkeypatch.setattr(load("raft"), "default_faults", [("partition",)])
    config = RunConfig(seed=1, backend="local", pattern=SchedulePattern(mix="storm", quorum="keep"))
    backend = LocalBackend("test-generator")
    tests = list(islice(TestGenerator(Space.of_run(config, backend), backend).tests(1), 16))
    steps = [step for test in tests if test.name.startswith("random") for step in test.schedule.steps]
    assert {test.config.workload for test in tests} == {"register"}
    assert {step.quorum for step in steps} == {"keep"}
    assert not [step.kind for step in steps if "restarts" in (step.fault.does or ())]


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
        plan_test(replace(base, nodes=5))
    (run, other) = matrix(
        replace(base, nodes=5), systems=(described, "raft"), workloads=("register",), faults=((),), runs=1,
    )  # fmt: skip
    assert (run.nodes, other.nodes) == (4, 5)


@pytest.mark.slow
@pytest.mark.docker
def test_a_hunt_on_containers_draws_no_other_number_of_nodes(containers: RunConfig) -> None:
    assert Space.of(containers, backend_for_run(containers, "test-generator")[0]).sizes == (4,)


def test_a_system_with_failpoints_of_its_own_is_not_struck_at_others() -> None:
    faults = space_of("pysyncobj").faults
    assert "kill-leader" in faults
    assert "crash-before-reply" not in faults


def test_what_cannot_be_had_is_refused_before_anything_starts() -> None:
    with pytest.raises(UsageError, match="did you mean 'vote"):
        space_of(options={"mutant": "vote.twic"})
    with pytest.raises(Refused, match="crash-before-reply needs"):
        space_of("etcd", faults=("kill", "crash-before-reply"), nodes=3)


NODE = Path(__file__).resolve().parents[2] / "fakes" / "maelstrom_node.py"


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
    backend = LocalBackend("test-generator")
    made = Hunt(root / "hunt", None, seed=1, asked={}, generator=TestGenerator(Space.of(base, backend), backend))
    run_hunt(made, Limits(600, runs=3))
    return made
