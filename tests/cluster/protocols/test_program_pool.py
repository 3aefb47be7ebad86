"""A program that reconnects by itself serves one client after the other, and never gives one the answer of another."""

import sys
import threading
from collections.abc import Iterator
from types import SimpleNamespace

import psutil
import pytest

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.protocols import program_pool
from capsize.cluster.protocols.json_lines import NotKnown, ProgramClient
from capsize.cluster.protocols.program_pool import PooledClient, ProgramPool

PROGRAM = """
import json, os, sys
late = ""
for line in sys.stdin:
    request = json.loads(line)
    answer = {"id": request["id"], "type": "info" if request["f"] == "unknown" else "ok", "result": os.getpid()}
    if request["f"] == "exit":
        break
    if request["f"] == "late":
        late = json.dumps({**answer, "result": "late"}) + "\\n"
    else:
        print(late + json.dumps(answer), flush=True)
        late = ""
"""


@pytest.fixture
def pool() -> Iterator[ProgramPool]:
    """A pool whose idle programs end with the test."""
    made = ProgramPool()
    yield made
    made.close_idle()


def opened(pool: ProgramPool, timeout_s: float = 60.0) -> PooledClient:
    client = PooledClient(pool, ProgramClient([sys.executable, "-IS", "-c", PROGRAM]))
    client.timeout_s = timeout_s
    client.open()
    return client


@pytest.mark.parametrize(("request_sent", "error"), [("unknown", NotKnown), ("late", TimeoutError)])
def test_the_next_client_gets_the_program_after_an_unknown_outcome(
    pool: ProgramPool, request_sent: str, error: type[Exception]
) -> None:
    first = opened(pool, 0.5)
    first.timeout_s = 60.0
    pid = first.request("pid")
    if error is TimeoutError:
        first.timeout_s = 0.5  # only the request that gets no answer has a short timeout
    with pytest.raises(error):
        first.request(request_sent)
    first.close()
    second = opened(pool, 0.5)
    second.timeout_s = 60.0
    assert second.request("pid") == pid
    second.close()


def test_a_program_with_a_longer_timeout_serves_a_client_until_it_is_late(pool: ProgramPool) -> None:
    patient = opened(pool)
    pid = patient.request("pid")
    patient.close()
    hasty = opened(pool, 30.0)
    assert hasty.request("pid") == pid
    hasty.timeout_s = 0.1
    with pytest.raises(TimeoutError):
        hasty.request("late")
    assert not psutil.pid_exists(pid)


def test_a_program_serves_one_client_at_a_time_and_none_that_waits_longer(pool: ProgramPool) -> None:
    first, second = opened(pool), opened(pool)
    pids = {first.request("pid"), second.request("pid")}
    first.close()
    second.close()
    patient = opened(pool, 90.0)
    assert len({*pids, patient.request("pid")}) == 3
    patient.close()


def test_an_idle_program_stays_while_the_pool_is_in_use(pool: ProgramPool, monkeypatch: pytest.MonkeyPatch) -> None:
    now_s, looks = [0.0], threading.Semaphore(0)

    def sleep(_: float) -> None:
        looks.release()
        threading.Event().wait(0.01)

    monkeypatch.setattr(program_pool, "time", SimpleNamespace(monotonic=lambda: now_s[0], sleep=sleep))
    client = opened(pool)
    pid = client.request("pid")
    client.close()
    for _ in range(3):
        now_s[0] += 0.9 * program_pool.IDLE_S
        assert pool.take("another key", 1.0) is None
    while looks.acquire(blocking=False):
        pass
    assert all(looks.acquire(timeout=20) for _ in range(2))
    assert psutil.pid_exists(pid)
    now_s[0] += program_pool.IDLE_S
    assert wait_until(lambda: not psutil.pid_exists(pid), 20.0, 0.02)


def test_a_program_that_has_ended_is_replaced_and_an_idle_one_is_ended(
    pool: ProgramPool, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = opened(pool)
    with pytest.raises(ConnectionResetError):
        first.request("exit")
    first.close()
    second = opened(pool)
    pid = second.request("pid")
    monkeypatch.setattr(program_pool, "IDLE_S", 0.0)
    second.close()
    assert wait_until(lambda: not psutil.pid_exists(pid), 20.0, 0.02)


def test_the_end_of_a_cluster_ends_the_idle_programs_at_once(pool: ProgramPool) -> None:
    clients = [opened(pool), opened(pool)]
    pids = [client.request("pid") for client in clients]
    for client in clients:
        client.close()
    pool.close_idle()
    assert not any(map(psutil.pid_exists, pids))
