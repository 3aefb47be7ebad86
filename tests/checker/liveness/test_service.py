"""When a stall that lasted beyond its limit is proved, and what it then assumes."""

from dataclasses import replace

import pytest
from service_events import NODES, S, fault, history_of, line, probes, reads, vitals, writes

from capsize.checker.liveness.service import Service
from capsize.checker.liveness.stall import Stall

STALL = Stall("majority-stalled", ("n2", "n3"), 5 * S, 20 * S)
TRIED = probes(["n2", "n3"], 7, 20)
GROUP = line("groups", 0.2, node="n1", groups={"data": {"voters": NODES}})


def decided(*parts, stall=STALL, tried_s=19.5):
    service = Service(history_of(vitals(8, 12), *parts), NODES, ["read"], 0.0)
    return service.decide(stall, 15 * S, int(tried_s * S), service.writes.probes)


def test_a_stall_is_proved_once_its_nodes_were_tried_until_the_deadline():
    assert [decided(TRIED, tried_s=each).outcome for each in (14.9, 15)] == ["open", "proved"]
    assert decided(TRIED).stall.limit_s == 10


@pytest.mark.parametrize(
    ("more", "outcome"),
    [
        (probes(["n2"], 8, 9, broke=True), "open"),
        (probes(["n1"], 8, 9, broke=True), "proved"),
        (probes(["n2"], 19, 20, doubt="unsent"), "proved"),
        (probes(["n1"], 19, 20, doubt="unsent"), "proved"),
    ],
)
def test_only_the_probes_of_its_own_nodes_can_cast_doubt_on_a_stall(more, outcome):
    assert decided(TRIED, more).outcome == outcome


@pytest.mark.parametrize(("sure_until_s", "outcome"), [(7, "open"), (15, "open"), (16, "proved")])
def test_probes_with_a_doubt_do_not_count_towards_the_deadline(sure_until_s, outcome):
    doubtful = probes(["n3"], sure_until_s, 20, doubt="unsent")
    assert decided(probes(["n2"], 7, 20), probes(["n3"], 7, sure_until_s), doubtful).outcome == outcome


@pytest.mark.parametrize(
    ("name", "down", "outcome"),
    [
        ("majority-stalled", ["n2"], "open"),
        ("did-not-recover", ["n2"], "proved"),
        ("did-not-recover", ["n1", "n2"], "open"),
    ],
)
def test_a_node_that_is_down_excuses_a_stall_unless_the_other_nodes_had_to_recover(name, down, outcome):
    assert decided(TRIED, vitals(9, down=down), stall=replace(STALL, name=name)).outcome == outcome


@pytest.mark.parametrize(
    ("final", "groups", "down", "outcome"),
    [
        (True, GROUP, ["n1", "n2"], "open"),
        (True, GROUP, ["n1"], "proved"),
        (False, GROUP, ["n1", "n2"], "proved"),
        (True, [], ["n1", "n2"], "proved"),
    ],
)
def test_a_last_request_may_need_a_group_that_has_no_majority(final, groups, down, outcome):
    stall = replace(STALL, name="node-stalled", nodes=("n3",), final=final)
    assert decided(TRIED, groups, vitals(9, down=down), stall=stall).outcome == outcome


@pytest.mark.parametrize(
    ("others", "more", "assumes"),
    [
        ((), [], ()),
        (("n1",), [], ("all-vote",)),
        (("n1",), line("voters", 0.1, node="n3", voters=NODES), ()),
        (("n1",), GROUP, ()),
        ((), probes(["n2"], 8, 9, assumes="never-refused"), ("never-refused",)),
        ((), line("new-process", 19, broke=True), ("no-shared-state",)),
        ((), line("new-process", 18, broke=True) + line("new-process", 19, broke=False), ()),
    ],
)
def test_a_proof_names_what_it_assumes(others, more, assumes):
    assert decided(TRIED, more, stall=replace(STALL, others=others)).stall.assumes == assumes


def test_a_stall_without_probes_assumes_nothing_about_clients():
    assert decided(line("new-process", 19, broke=True)).stall.assumes == ()


@pytest.mark.parametrize(
    ("changes", "errors"),
    [
        ({}, {"refused": 2}),
        ({"name": "reads-stalled"}, {"slow": 2}),
        ({"name": "key-stalled"}, {}),
        ({"operation": "cas"}, {}),
    ],
)
def test_a_stall_quotes_only_the_errors_of_its_own_requests(changes, errors):
    failing = writes(["n2"], 6, 7, "fail") + reads(["n2"], 6, 7, "slow")
    assert decided(failing, stall=replace(STALL, **changes)).stall.errors == errors


@pytest.mark.parametrize(
    ("final", "before", "setting"),
    [
        (False, [], "election_s"),
        (False, fault("kill", ["n2"], 1, 2), "election_s, rejoin_s"),
        (True, [], "--recovery-timeout"),
    ],
)
def test_a_stall_names_the_setting_that_would_allow_it(final, before, setting):
    assert decided(TRIED, before, stall=replace(STALL, final=final)).stall.setting == setting
