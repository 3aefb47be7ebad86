"""A verdict shows the replies that the user's client did not know, and names the client after an early failure."""

from dataclasses import replace

import pytest

from capsize.checker.failure_reasons import unknown_replies
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.history.unknown_replies import UnknownReply
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.report.client_text import early_failure_caveat
from capsize.report.text import render

RUN = {"client": {"command": "./client"}, "config": {"system": "my.toml"}}
READ = Operation(0, "read", 1, None, 10, 20, "ok")
STALE = Anomaly("stale-read", ("it is stale",), (READ,))
STALL = Anomaly("did-not-recover", ("no write",), details={"stall": {"end_ns": 20}})


def shown(valid, health):
    verdict = Verdict("run", {Axis.SAFETY: Finding(valid, ("why",))}, figures={"health": health})
    return " ".join(render(verdict, workload="register", seed=1, report=None, repeat="again", run=RUN).split())


@pytest.mark.parametrize("valid", [True, False, "unknown"])
def test_every_verdict_shows_each_unknown_reply_once(valid):
    errors = [str(UnknownReply(f"503 ask n{number}", "client.go")) for number in range(3)]
    history = History.of(Operation(at, "write", 1, at, at, None, "info", error=each) for at, each in enumerate(errors))
    text = shown(valid, {"unknown_replies": unknown_replies(history, ())})
    assert text.count("503") == 1
    assert all(part in text for part in ("MEANING 503 ask *", "client.go", "capsize doctor my.toml"))


def test_an_operation_that_never_worked_points_to_the_doctor():
    assert "capsize doctor" in shown("unknown", {"outcomes": {"write": {"fail": 9}}})
    assert "capsize doctor" not in shown("unknown", {"outcomes": {"write": {"fail": 9, "ok": 1}}})
    leaderless = {"outcomes": {"write": {"fail": 9}}, "failed_without_leader": ["write"]}
    assert "capsize doctor" not in shown("unknown", leaderless)


def test_the_client_is_no_suspect_of_a_stall_without_a_leader():
    polled = {"time_ns": 1, "process": "nemesis", "f": "status", "value": {"node": "n1", "role": "candidate"}}
    history = replace(History.of([READ]), faults=[polled])
    assert early_failure_caveat(Verdict("run", {}, (STALL,)), RUN, history) is None


@pytest.mark.parametrize(
    ("anomaly", "fault_ns", "run", "is_suspect"),
    [
        (STALE, None, RUN, True),
        (STALE, 30, RUN, True),
        (STALE, 15, RUN, False),
        (STALL, 30, RUN, True),
        (STALL, 15, RUN, False),
        (STALE, None, {}, False),
        (Anomaly("acknowledged-before-durable", ("not synced",), (READ,)), 30, RUN, False),
        (Anomaly("crashed", ("n1 crashed",)), None, RUN, False),
    ],
)
def test_the_client_is_a_suspect_only_before_the_first_fault(anomaly, fault_ns, run, is_suspect):
    fault = {"time_ns": fault_ns, "process": "nemesis", "f": "kill", "value": {"id": 1, "phase": "inject"}}
    history = replace(History.of([READ]), faults=[fault] if fault_ns else [])
    caveat = early_failure_caveat(Verdict("run", {}, (anomaly,)), run, history)
    assert ("capsize doctor" in (caveat or "")) is is_suspect
