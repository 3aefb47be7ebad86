"""The names of generated scenarios, and what follows from their parts."""

import pickle

import pytest

from capsize.errors import UsageError
from capsize.nemesis.faults import FAULTS, fault_from_json, find
from capsize.nemesis.parts import PARTS, Combination, fair_combinations
from capsize.nemesis.scenario import NEEDS
from capsize.test.scenarios.generated.away import AWAY, TAIL
from capsize.test.scenarios.generated.meanwhile import MEANWHILE
from capsize.test.scenarios.generated.then import THEN
from capsize.test.scenarios.generated.who import WHO


def test_each_value_has_a_function_and_a_fair_combination():
    functions = {"who": WHO, "away": AWAY, "meanwhile": MEANWHILE, "size": TAIL, "then": THEN}
    assert {part: set(values) for part, values in functions.items()} == {part: set(PARTS[part]) for part in functions}
    for position, values in enumerate(PARTS.values()):
        assert {each[position] for each in fair_combinations()} == set(values)


def test_a_scenario_needs_what_its_faults_need():
    assert {name: set(needs) for name, needs in NEEDS.items()} == {name: FAULTS[name].needs for name in NEEDS}
    kind = find("joined/paused/members/few/crash/votes")
    assert (kind.needs, kind.nodes, kind.takes_quorum) == ({"processes", "network", "fuse"}, 4, True)
    assert kind.hooks == {"status", "members", "add_member", "remove_member"}


def test_a_generated_scenario_survives_a_schedule_and_a_worker():
    scenario = find("leader/killed/election/one/failed-sync/leads")("n2")
    assert fault_from_json(scenario.to_json()) == pickle.loads(pickle.dumps(scenario)) == scenario
    assert scenario.parts == Combination("leader", "killed", "election", "one", "failed-sync", "leads")


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("leader/paused", "has 2 parts; expected WHO/AWAY/MEANWHILE/SIZE/RETURN/THEN"),
        ("leader/pasued/commands/few/plain/votes", "did you mean 'paused'"),
        ("leader/removed/members/few/plain/votes", "one member at a time"),
    ],
)
def test_a_wrong_name_is_refused_with_its_part(name, message):
    with pytest.raises(UsageError, match=message):
        find(name)
