"""Stalls of a server without `write`, in whole runs on a cluster in this process."""

import pytest
from by_hand import load_lasts_until
from fake_cluster import FakeClient, FakeSystem, World, cluster_of
from retry import expect_verdict

from capsize.checker.liveness import limits
from capsize.config import RunConfig
from capsize.errors import DefiniteError
from capsize.test.liveness import write_probes
from capsize.test.liveness.last_requests import LastRequests
from capsize.test.plan.planner import CreatedCluster
from capsize.test.runner import run

pytestmark = [pytest.mark.realtime, pytest.mark.slow]
SERVED_FIRST = 300
NO, SILENCE = DefiniteError("no"), TimeoutError()


def long(*values):
    return pytest.param(*values, marks=pytest.mark.long)


@pytest.fixture
def execute(tmp_path, monkeypatch):
    """Return a function that makes a run. `refusal(node, op)` returns the error of a late request, if it has one."""
    monkeypatch.setattr(limits, "MIN_LIMIT_S", 1.2)
    monkeypatch.setattr(write_probes, "VITALS_PAUSE_S", 0.2)
    monkeypatch.setattr(FakeSystem, "election_s", 0.1, raising=False)

    def execute(workload, refusal, *, only_in_the_end=False):
        invoke, send, served, ended = FakeClient.invoke, LastRequests.send, [], []

        def refusing(client, op):
            is_late = ended if only_in_the_end else len(served) >= SERVED_FIRST
            if is_late and op.f != "sold" and (error := refusal(client.name, op)):
                raise error
            served.append(op)
            return invoke(client, op)

        monkeypatch.setattr(FakeClient, "invoke", refusing)
        monkeypatch.setattr(LastRequests, "send", lambda *given, **how: ended.append(True) or send(*given, **how))
        config = RunConfig(
            seed=7, system="tickets:TicketSystem", workload=f"tickets:{workload}", nodes=3, faults=(), concurrency=3,
            time_limit_s=1, recovery_timeout_s=1.5, rate=500.0,
        )  # fmt: skip

        def has_seen_enough(session):
            if only_in_the_end:
                return len(served) >= SERVED_FIRST
            return any(line["f"] == "liveness-mode" for line in session.recorder.nemesis_lines)

        with load_lasts_until(has_seen_enough):
            finished = run(
                config, tmp_path, open_backend=lambda plan, _: CreatedCluster(cluster_of(World(3), plan.system), "fake")
            )
        return finished.verdict

    return execute


def names(verdict):
    return {anomaly.name for anomaly in verdict.anomalies}


@pytest.mark.parametrize(
    ("workload", "error"),
    [("Tickets", NO), long("SpareConcert", NO), long("OneAnsweredConcert", NO), long("OneConcert", SILENCE)],
)
def test_a_cluster_that_takes_no_change_has_stalled(execute, workload, error):
    verdict = execute(workload, lambda node, op: error)
    expect_verdict(verdict.valid, False, verdict.axes)
    assert "majority-stalled" in names(verdict)


@pytest.mark.long
@pytest.mark.parametrize("workload", ["Tickets", "SpareConcert", "OneAnsweredConcert"])
def test_a_node_that_takes_no_change_has_stalled(execute, workload):
    verdict = execute(workload, lambda node, op: node == "n2" and NO)
    expect_verdict(verdict.valid, False, verdict.axes)
    assert names(verdict) == {"node-stalled"}


@pytest.mark.long
def test_the_only_object_may_be_sold_out(execute):
    verdict = execute("OneConcert", lambda node, op: NO)
    assert verdict.valid == "unknown"


def test_refused_last_changes_of_the_only_object_give_a_note(execute):
    verdict = execute("OneConcert", lambda node, op: NO, only_in_the_end=True)
    expect_verdict(verdict.valid, True, verdict.axes)
    assert list(verdict.figures["progress"]["unchecked"]) == ["stalls of writes, and that members catch up"]


def test_the_model_sees_the_probes_of_the_only_object(execute, monkeypatch):
    monkeypatch.setattr(limits.Limits, "cluster_s", 600.0)
    monkeypatch.setattr(limits.Limits, "node_s", 600.0)
    send, probed = write_probes.Probes._send, []

    def send_probe(probes, request, *more):
        probed.append(request.op)
        return send(probes, request, *more)

    def refusal(node, op):
        """Refuse every change until the seventh probe or a later one has been served."""
        served.extend(each for each in probed[6:] if each is op)
        return not served and NO

    served = []
    monkeypatch.setattr(write_probes.Probes, "_send", send_probe)
    verdict = execute("OneAnsweredConcert", refusal)
    expect_verdict(verdict.valid, True, verdict.axes)
    assert served


@pytest.mark.parametrize(
    ("workload", "key", "error", "expected"),
    [
        ("Tickets", None, NO, {"operation-stalled"}),
        long("OneAnsweredConcert", None, NO, {"operation-stalled"}),
        ("SpareConcert", 1, NO, {"key-stalled"}),
        long("Tickets", 1, SILENCE, {"key-stalled"}),
        long("Tickets", 1, NO, set()),
        long("Tickets", 1, RuntimeError("HTTP 404"), set()),
    ],
)
def test_one_kind_may_stall_everywhere_or_on_an_old_object(execute, workload, key, error, expected):
    verdict = execute(
        workload, lambda node, op: op.f == "refund" and key in (None, op.key) and error, only_in_the_end=True
    )
    expect_verdict(verdict.valid, not expected, verdict.axes)
    assert names(verdict) == expected
