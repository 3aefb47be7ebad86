"""The table of faults agrees with the faults that the nemesis and the simulator have."""

import pytest

from capsize.history.cluster.fault_table import FAULT_TABLE, FaultFacts, faults_where, imported_fault_facts
from capsize.history.cluster.timeline import Timeline
from capsize.nemesis.faults import FAULTS
from capsize.simulator.nemesis import supported
from capsize.simulator.nemesis.executor import JOIN


def recorded(name, **value):
    timeline = Timeline([{"f": name, "time_ns": 1, "value": {"id": 0, "phase": "inject", **value}}])
    return timeline.faults["0"].facts


def test_every_fault_has_a_row_and_every_row_a_fault():
    assert set(FAULT_TABLE) == {*FAULTS, *supported.FAULTS, JOIN}
    assert all(facts.layer is not None and facts.does is not None for facts in FAULT_TABLE.values())


def test_a_preset_has_the_row_of_the_fault_that_it_stands_for():
    for name, kind in FAULTS.items():
        assert {FAULT_TABLE[example.word] for example in kind.examples()} == {FAULT_TABLE[name]}, name


def test_the_rows_agree_with_what_the_faults_need():
    for name, kind in FAULTS.items():
        facts = FAULT_TABLE[name]
        assert (facts.layer == "clock") == ("clock" in kind.needs), name
        assert facts.transfers == ("transfer_leadership" in kind.hooks), name
        assert not facts.loses_unsynced or "power" in kind.needs, name
        assert not facts.kills or facts.may("restarts"), name


def test_a_step_with_a_name_of_its_own_has_the_row_of_its_fault():
    assert recorded("blackout", fault={"fault": "power-loss"}) == FAULT_TABLE["power-loss"]


def test_a_users_fault_has_a_row_with_what_its_class_declares():
    facts = recorded("kill_disk:Wipe", fault={"fault": "kill_disk:Wipe"}, does=["forgets"])
    assert facts == FaultFacts(does=frozenset({"forgets"}))
    assert facts.may("forgets")
    assert not facts.may("ends")


def test_a_users_fault_that_declares_nothing_may_do_anything():
    assert recorded("mine:Mine", fault={"fault": "mine:Mine"}).may("damages")


@pytest.mark.parametrize(
    ("name", "layer", "kills"), [("kill-node", "process", True), ("partition", "links", False), ("stop", None, False)]
)
def test_of_another_tools_fault_only_the_name_is_known(name, layer, kills):
    assert recorded(name, proof="recorded") == FaultFacts(layer, kills=kills)


def test_only_a_snapshot_is_harmless() -> None:
    assert faults_where(lambda facts: facts.is_harmless) == ("snapshot",)


def test_the_name_of_an_imported_fault_shows_its_layer_but_rules_out_no_harm() -> None:
    rows = [imported_fault_facts(name) for name in ("start-partition", "kill-primary", "other")]
    assert rows == [FaultFacts("links"), FaultFacts("process", kills=True), FaultFacts()]
