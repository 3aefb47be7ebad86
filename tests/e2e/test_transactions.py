"""Transactions on real nodes: what a right system does is valid, and half a transaction is seen."""

import json
from pathlib import Path

import pytest
from retry import expect_exit

from capsize.cli import invoke
from capsize.cluster.agent.polling import wait_until
from capsize.test.phases.load_phase import LoadPhase

pytestmark = pytest.mark.realtime
RUN = ["run", "--backend", "local", "--nodes", "3", "--faults", "none", "--time-limit", "1", "--quiet"]


@pytest.fixture(autouse=True)
def enough_transactions(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the time limit count from the 500th answer, so that a busy machine has no less to show."""

    def wait(phase: LoadPhase) -> None:
        wait_until(lambda: phase._test.recorder.path.read_bytes().count(b'"type":"ok"') >= 500, 60.0, 0.1)

    monkeypatch.setattr(LoadPhase, "_wait_for_first_write", wait)


@pytest.mark.slow
def test_a_right_system_has_the_level_that_it_claims(tmp_path: Path) -> None:
    expect_exit(invoke([*RUN, "--workload", "txn-append", "--seed", "1", "--store", str(tmp_path)]), 0)
    (run,) = tmp_path.glob("txn-append/2*")
    verdict = json.loads((run / "verdict.json").read_text())
    assert verdict["figures"]["transactions"]["levels"]["strict-serializable"] is True
    assert invoke(["check", str(run / "history.jsonl")]) == 0  # by what run.json says that the system claims


@pytest.mark.slow
def test_half_a_transaction_is_seen(tmp_path: Path) -> None:
    mutant = ["--opt", "mutant=txn.two_halves"]
    expect_exit(invoke([*RUN, *mutant, "--workload", "txn-register", "--seed", "1", "--store", str(tmp_path)]), 1)
