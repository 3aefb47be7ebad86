"""The clients that ask for the status do not outlive their run, and questions need no program of their own."""

import sys
import threading
from types import SimpleNamespace

import pytest
from fake_cluster import FakeSystem

from capsize.cluster.loading import requested_hooks
from capsize.cluster.loading.declarations import REQUESTS
from capsize.cluster.protocols.json_lines import ProgramClient
from capsize.cluster.protocols.program_pool import PooledClient, ProgramPool

PROGRAM = """
import json, os, sys
for line in sys.stdin:
    request, timeout = json.loads(line), os.environ["CAPSIZE_TIMEOUT_S"]
    is_late = request["f"] == "members" and float(timeout) < float(sys.argv[1])
    print(json.dumps({"id": request["id"], "type": "info" if is_late else "ok", "result": [timeout]}), flush=True)
"""


@pytest.mark.parametrize(("needs_s", "answered_with"), [("0", "4"), ("5", "8")])
def test_a_question_goes_to_an_idle_program_and_then_to_a_more_patient_one(needs_s, answered_with, request):
    pool = ProgramPool()
    request.addfinalizer(pool.close_idle)

    def connect(node):
        return PooledClient(pool, ProgramClient([sys.executable, "-IS", "-c", PROGRAM, needs_s]))

    idle = connect(None)
    idle.timeout_s = 4.0
    idle.open()
    idle.close()
    requests = requested_hooks.HookRequests(FakeSystem(), connect)
    assert requests.call(REQUESTS["members"], (SimpleNamespace(name="n1"),)) == (answered_with,)


def test_an_idle_status_client_is_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(requested_hooks, "IDLE_S", 0.01)
    closed = threading.Event()
    client = SimpleNamespace(open=lambda: None, request=lambda *_: {"role": "leader"}, close=closed.set)
    requests = requested_hooks.HookRequests(FakeSystem(), lambda node: client)
    for name in ("n1", "n2"):
        assert requests._status(SimpleNamespace(name=name)).role == "leader"
        assert closed.wait(60)
        closed.clear()
