"""The measurements that decide whether a stall counts."""

import logging
from types import SimpleNamespace

import pytest
from fake_cluster import FakeClient, FakeNode, FakeSystem, World, cluster_of

from capsize.checker.liveness.duty import Duty
from capsize.cluster.agent.polling import wait_until
from capsize.errors import DefiniteError
from capsize.history.clock import MonotonicClock
from capsize.history.recorder import Recorder
from capsize.test.clients.worker import clients_of
from capsize.test.liveness.attempts import Attempts
from capsize.test.liveness.write_probes import Probes, choose_limits


@pytest.fixture
def recorder(tmp_path):
    recorder = Recorder(tmp_path / "history.jsonl", MonotonicClock())
    yield recorder
    recorder.close()


@pytest.fixture
def probes(recorder):
    world, system = World(3), FakeSystem()
    world.alive.update(n1=True, n2=True, n3=False)
    return Probes(
        cluster_of(world, system), recorder, MonotonicClock(), choose_limits(system, 30, 1), reads=(), timeout_s=1
    )


def measured(probes, recorder):
    probes.measure(["n1", "n2"])
    assert wait_until(lambda: recorder.nemesis_lines[-1]["f"] == "vitals", 30.0)
    return recorder.nemesis_lines[-1]["value"]


def test_a_measurement_has_the_load_of_the_machine_and_the_nodes_that_are_down(probes, recorder):
    vitals = measured(probes, recorder)
    assert set(vitals) == {"statuses", "down", "cpus", "fsync_s"}
    assert vitals["down"] == ["n3"]


def test_held_connections_count_only_for_the_nodes_that_matter(probes, recorder, monkeypatch):
    monkeypatch.setattr(FakeNode, "held_connections", lambda node: {"n1": 1, "n2": 2, "n3": 4}[node.name])
    assert measured(probes, recorder)["held_connections"] == 3


def test_the_log_has_the_error_of_a_measurement_that_broke(probes, monkeypatch, caplog):
    caplog.set_level(logging.DEBUG, "capsize.test.liveness.write_probes")
    monkeypatch.setattr(FakeNode, "burn", lambda node, for_s: 1 / 0)
    probes.measure(["n1"])
    assert wait_until(lambda: "ZeroDivisionError" in caplog.text, 30.0)


class ServerError(Exception):
    pass


class Unreadable(Exception):
    def __str__(self):
        return self.message


@pytest.mark.parametrize(
    ("error", "broke"),
    [
        (KeyError("index"), True),
        (SystemExit(0), True),
        (Unreadable(), True),
        (TimeoutError(), False),
        (RuntimeError("HTTP 503"), False),
        (ServerError("no leader"), False),
    ],
    ids=lambda value: type(value).__name__,
)
def test_a_failed_probe_says_whether_the_client_broke(probes, recorder, monkeypatch, error, broke):
    def invoke(client, op):
        raise error

    monkeypatch.setattr(FakeClient, "invoke", invoke)
    assert probes.probe(Duty(), "n1") is not None
    recorded = recorder.nemesis_lines[-1]["value"]
    assert (recorded["outcome"], recorded.get("broke", False)) == ("info", broke)


@pytest.mark.parametrize(
    ("starts_programs", "step", "error", "doubt"),
    [
        (True, "open", TimeoutError(), "unsent"),
        (True, "open", DefiniteError("connection refused"), None),
        (True, "invoke", TimeoutError(), None),
        (False, "open", TimeoutError(), None),
    ],
)
def test_a_program_that_does_not_answer_open_has_sent_nothing(
    probes, recorder, monkeypatch, starts_programs, step, error, doubt
):
    def fail(*_):
        raise error

    probes.clients = SimpleNamespace(starts_programs=starts_programs, connect=clients_of(probes.cluster))
    monkeypatch.setattr(FakeClient, step, fail)
    probes.probe(Duty(), "n1")
    assert recorder.nemesis_lines[-1]["value"].get("doubt") == doubt


def test_the_first_probes_have_the_timeout_of_the_running_programs(probes, monkeypatch):
    timeouts = []

    def refuse(client, op):
        timeouts.append(client.timeout_s)
        raise DefiniteError("no")

    probes.clients = SimpleNamespace(starts_programs=True, connect=clients_of(probes.cluster))
    monkeypatch.setattr(FakeClient, "invoke", refuse)
    attempts = Attempts(probes, Duty(), "n1", 90, final=False)
    assert wait_until(lambda: attempts.advance(0) or attempts.has_failed(0), 60.0)
    assert timeouts[:3] == [1, 1, 90]


def test_no_single_node_owes_service_if_the_client_chooses_the_node(probes):
    assert probes.nodes_owe
    probes.cluster.system.client_routes = True
    assert not probes.nodes_owe
