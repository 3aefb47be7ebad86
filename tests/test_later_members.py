"""A member that a release adds to a public base class does not collide with one of an older subclass."""

import inspect
from pathlib import Path

import pytest
from fake_cluster import World, cluster_of
from retry import expect_verdict

from capsize.adapter import Client, System
from capsize.checker.linearizability import check_linearizable
from capsize.checker.models import Model, Register
from capsize.cluster.hook_table import HOOK_TABLE
from capsize.config import RunConfig
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.nemesis import Fault
from capsize.run.plan.planner import CreatedCluster
from capsize.run.runner import run
from capsize.spec import Spec
from capsize.workloads import Invocation, Workload
from capsize.workloads.framework.loading import LATER_MEMBERS, make

RELEASED = {
    Workload: """
        built_on_map checkers clients_per_node confirmed draws final_reads fit hammers is_patient isolation judges
        lacks model name needs on_map only_reads ops_per_key optional other_writers reader_requests reads requests
        settles_s share_of_reads takes_rollbacks watched_keys
    """,
    Model: """
        aliases anonymous describe describe_state init name observes partition refuse_unanswered refuse_unknown step
        step_cost unknown words
    """,
    System: """
        add_member alarms arm backup capabilities client client_routes command container default_faults direct_ports
        deduplicates_requests
        downgrades drawn dump_log durable election_log election_s failpoints first_node force_alone forgets group_of
        has has_own_client if_ended image install isolation known_bugs lacks learners left_out library lock_lease_s
        main_group members moments moves_votes name node_count node_names nodes one_founder only_on options
        own_client planned_hooks prepare provenance refuses rejoin_s release remove_member replica restore
        restores_online revisions roles same_ports set_up_cluster shape_messages snapshot start_timeout_s states
        status stop_grace_s survives_partial_partitions survives_stalled_disks synced_files time_may_jump
        traces transfer_leadership unchecked unfair workloads
    """,
    Client: """
        close invoke keeps_s open reuses_program start_s timeout_s
    """,
    Fault: """
        beside_s claims does draw drawn during examples exclusive heal heal_probe heal_within_s hits hooks impairs
        inject is_outage known last least_nodes listed needs needs_status phase picks_leader plan probe says short
        shortened stretch target to_json trigger when word
    """,
    Spec: """
        after cancel_timer choose emit new_id
    """,
}
"""Add a name here only if capsize never reads that member of a user's subclass, or guards each use itself."""
GUARDED = {Workload: {*LATER_MEMBERS}, System: {name for name, row in HOOK_TABLE.items() if not row.name_reserved}}


@pytest.mark.parametrize("base", RELEASED, ids=lambda base: base.__name__)
def test_each_new_member_is_private_or_guarded(base):
    ours = [cls for cls in base.__mro__ if cls.__module__.startswith("capsize")]
    names = {name for cls in ours for name in (*vars(cls), *inspect.get_annotations(cls)) if name[0] != "_"}
    new = names - {*RELEASED[base].split()} - GUARDED.get(base, set())
    assert not new, "begin these names with _, or guard them: see capsize/later_members.py"


class Base(Workload):
    model = Register

    def requests(self, thread):
        for rng, key, number in self.draws(thread):
            yield Invocation("write", key, number) if rng.random() < 0.5 else Invocation("read", key)


class Values(Base):
    def __init__(self, seed, threads):
        super().__init__(seed, threads)
        vars(self).update(dict.fromkeys(LATER_MEMBERS, (0, 1)))

    def requests(self, thread):
        for request in super().requests(thread):
            assert {getattr(self, name) for name in LATER_MEMBERS} == {(0, 1)}
            yield request


Methods = type("Methods", (Base,), dict.fromkeys(LATER_MEMBERS, lambda self, *, own: own))


class Hooks(Base):
    kept_keys = (0, 1)
    answers_refusals = True

    def on_answer(self, thread, *rest):
        self.seen = thread, self.kept_keys


def test_members_that_fit_are_used_beside_one_that_collides():
    workload = make(f"{__file__}:Hooks", 1, 1)
    workload.on_answer(3, Invocation("read", 0), "ok", None)
    assert (workload.seen, workload.kept_keys, workload.answers_refusals) == ((3, (0, 1)), None, True)


@pytest.mark.parametrize("name", ["Values", "Methods"])
def test_capsize_keeps_its_own_members(name, caplog):
    workload = make(f"{__file__}:{name}", 1, 1)
    workload.skip_operations("write")
    requests = workload.load_requests(0)
    assert {next(requests).f for _ in range(20)} == {"read"}
    assert ("on_answer" in caplog.text) == (name == "Methods")


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize("name", ["Values", "Methods"])
def test_a_workload_that_uses_every_later_name_runs(name, tmp_path: Path):
    def open_backend(plan, label):
        return CreatedCluster(cluster_of(World(), plan.system, ("processes",)), "fake")

    workload = f"{__file__}:{name}"
    config = RunConfig(seed=7, system="fake_cluster:FakeSystem", workload=workload, time_limit_s=1.0, faults=())
    verdict = run(config, tmp_path, open_backend=open_backend).verdict
    expect_verdict(verdict.valid, True, verdict.axes)


def test_a_model_may_have_a_step_cost_of_its_own():
    class Priced(Register):
        step_cost = {"write": 2}  # noqa: RUF012

        def step(self, state, op):
            assert self.step_cost == {"write": 2}
            return super().step(state, op)

    history = History.of([Operation(0, "write", 0, 1, 0, 1, "ok", None), Operation(0, "read", 0, None, 2, 3, "ok", 1)])
    assert check_linearizable(history, Priced()).valid is True
