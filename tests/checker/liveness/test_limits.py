"""The limits are read back as the run has fixed them."""

from service_events import line

from capsize.checker.liveness.limits import STALLED_DISK, Limits
from capsize.history.cluster.timeline import Timeline


def test_limits_survive_their_line():
    limits = Limits(4.0, True, 11.0, 12.0, 13.0, 14.0, frozenset({STALLED_DISK}))
    assert Limits.of(Timeline(line("liveness", 0, **limits.to_json())), 99.0) == limits


def test_a_run_without_the_line_has_the_defaults_and_the_start_timeout_of_its_adapter():
    assert Limits.of(Timeline()) == Limits()
    assert Limits.of(Timeline(), 99.0) == Limits(start_timeout_s=99.0)


def test_a_declared_election_time_replaces_the_generous_limits():
    declared, plain = (Limits(is_declared=each, unknown_election_s=30.0) for each in (True, False))
    assert [(each.suspect_s, each.node_s, each.cluster_s) for each in (declared, plain)] == [(3, 9, 9), (3, 30, 90)]


def test_the_optional_limits_are_stored_only_if_the_adapter_sets_them():
    limits = Limits(rejoin_s=7.0, without_clients=frozenset({"n3"}))
    assert Limits.of(Timeline(line("liveness", 0, **limits.to_json()))) == limits
    assert limits.with_clients(["n1", "n3"]) == ["n1"]
    assert not {"rejoin_s", "without_clients"} & Limits().to_json().keys()


def test_a_node_has_less_time_than_a_cluster_unless_its_requests_go_to_several_groups():
    limits = Limits(unknown_election_s=30.0, rejoin_s=7.0)
    assert (limits.after_heal_s(of_cluster=False), limits.after_heal_s(of_cluster=True)) == (30, 90)
    assert limits.silence_s == 37
    assert Limits(unknown_election_s=30.0, spans_groups=True).node_s == 90
