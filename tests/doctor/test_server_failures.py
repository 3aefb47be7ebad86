"""The doctor blames a server's own failure on the server."""

from types import SimpleNamespace

import pytest

from capsize.doctor import examination, sequences
from capsize.doctor.check_result import bad, good
from capsize.doctor.server_failures import with_crash_first
from capsize.history.operation import Operation
from capsize.workloads.framework.spec_workload import workload_of

from .test_workloads import Refunds

PANIC = "http: panic serving 127.0.0.1:4: nil map\ngoroutine 7 [running]:\npanic({0x6, 0x7})\n\tpanic.go:770\n"


def session_with(output="", *, alive=True, code=2):
    node = SimpleNamespace(name="n1", process=lambda: SimpleNamespace(pid=5, alive=alive, code=code))
    return SimpleNamespace(
        cluster=SimpleNamespace(
            nodes=[node], recent_output=lambda _: output, crash_output=lambda _: output, heal=bool, stopped_pids=()
        ),
        new_workload=lambda: workload_of(Refunds)(1, 1),
        query_until_served=bool,
        restart_all=bool,
    )


def breaks(cluster):
    raise OSError("connection reset")


@pytest.mark.parametrize("check", [lambda cluster: [good("model", "they agree")], breaks])
def test_a_crash_replaces_the_results_of_a_check(check):
    (result,) = examination._unless_crashed(session_with("panic: nil map", alive=False), "model", check)
    assert (result.verdict, "crashed on n1 (code 2): panic: nil map" in result.message) == ("bad", True)


def test_without_a_crash_a_check_keeps_its_error():
    with pytest.raises(OSError, match="reset"):
        examination._unless_crashed(session_with(), "model", breaks)


@pytest.mark.parametrize(("output", "blamed"), [(PANIC, "n1 logged: http: panic serving"), ("", "the client must")])
def test_an_operation_that_never_succeeds_leaves_no_good_model(output, blamed, monkeypatch):
    operations = [
        Operation(0, "buy", 0, {}, 1, 2, "ok", result="t1"),
        Operation(1, "refund", 0, {}, 3, None, "info", error="EOF"),
    ]
    monkeypatch.setattr(sequences, "WorkloadSession", SimpleNamespace)
    monkeypatch.setattr(sequences, "_explore", lambda *_: operations)
    results = list(sequences.model(session_with(output)))
    (problem,) = (each.message for each in results if each.verdict != "note")
    assert blamed in problem


@pytest.mark.parametrize(("code", "first"), [(2, "the server crashed on n1 (code 2): panic: gap"), (-9, "no write")])
def test_any_problem_begins_with_the_crash_unless_the_doctor_has_killed_the_node(code, first):
    result = with_crash_first(session_with("panic: gap", alive=False, code=code).cluster, bad("restart", "no write"))
    assert (result.message, [result.message, *result.lines][-1]) == (first, "no write")
