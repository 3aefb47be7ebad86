"""A default campaign schedules every family of faults that a system supports, and its table says what landed."""

from dataclasses import replace
from pathlib import Path

import pytest
from fake_cluster import FakeSystem, World, cluster_of
from variants import long_except

from capsize.cli.campaign_text import table
from capsize.cluster.backends.backend import CAPABILITIES
from capsize.config import DEFAULT, DEFAULT_RUNS, RunConfig
from capsize.history.verdict import Verdict
from capsize.nemesis.families import TYPICAL_FAULTS, family_of
from capsize.nemesis.faults import FAULTS
from capsize.run.campaign import CampaignFile, matrix
from capsize.run.family_table import count_families
from capsize.test.plan.planner import plan_for_backend, plan_test
from capsize.test.plan.possible_faults import explain_families
from capsize.test.runner import Finished

BACKEND = cluster_of(World(), FakeSystem(), tuple(CAPABILITIES)).backend


def test_every_fault_has_a_family_and_typical_faults_belong_to_theirs() -> None:
    assert {family_of(name) for name in FAULTS} == set(TYPICAL_FAULTS)
    assert all(family_of(name) == family for family, names in TYPICAL_FAULTS.items() for name in names)


@pytest.mark.slow
@pytest.mark.parametrize("system", long_except(["raft", "etcd", "nats", "zookeeper"], ("raft", "nats")))
def test_a_default_campaign_schedules_every_supported_family_but_damaged_files(system: str) -> None:
    runs = len(DEFAULT_RUNS)
    configs = matrix(RunConfig(seed=1), systems=[system], workloads=["register"], faults=[(DEFAULT,)], runs=runs)
    plans = [plan_for_backend(plan_test(config), BACKEND) for config in configs]
    supported = {family for family, why in explain_families(plans[0]).items() if why is None}
    steps = [step for plan in plans for step in plan.schedule.steps]
    # No step at a crash point is required, because a server may write no file.
    scheduled = {family_of(step.kind) for step in steps if not step.optional or step.is_at_crash_point}
    assert supported - scheduled == {"damaged files"}


def test_the_table_sums_what_landed_and_says_what_the_rest_needs(tmp_path: Path) -> None:
    config = RunConfig(seed=1, system="fake_cluster:FakeSystem")
    families = explain_families(replace(plan_test(config).on(BACKEND), refused={"clock": "it is linked statically"}))
    landed = {"kill-leader": 2, "kill-again": 1, "kill:long": 1, "partition": 0}
    faults = {name: {"intended": 2, "landed": times, "skipped": 0, "failed": 0} for name, times in landed.items()}
    verdict = Verdict("run", {}, figures={"health": {"faults": faults}})
    run = Finished(config, tmp_path / "register" / "1", verdict, None, families=families)
    rows = {row.family: row for row in count_families([run, run])}
    assert {family: row.landed for family, row in rows.items() if row.needs is None} == {"kills": 6, "long outages": 2}
    assert "did not land" in rows["partitions"].needs
    assert "--faults pause-process" in rows["pauses"].needs
    assert "remove_member" in rows["membership changes"].needs
    families = count_families([run])
    page = CampaignFile(tmp_path, 1, ["capsize"], 1).add({"folder": "register/1", "exit_code": 2}, families).read_text()
    for text in (page, "\n".join(table(families, []))):
        assert any("clocks" in line and "linked statically" in line for line in text.splitlines())
    assert count_families([Finished(config, tmp_path, verdict, None)]) == []
