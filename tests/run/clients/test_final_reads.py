"""A node that gives its old clients no final read gets a new, patient one."""

from __future__ import annotations

import itertools
import sys
import threading

import pytest

from capsize.cluster.client import Client
from capsize.cluster.protocols.json_lines import ProgramClient
from capsize.cluster.protocols.program_pool import PooledClient, ProgramPool
from capsize.history.clock import MonotonicClock
from capsize.history.operation import Reply
from capsize.history.recorder import Recorder
from capsize.run.clients import final_reads
from capsize.run.clients.load import Load
from capsize.waiter import Waiter
from capsize.workloads.register import Registers

PROGRAM = """
import json, os, sys
is_stuck = not os.path.exists(sys.argv[1])
open(sys.argv[1], "w").close()
for asked in map(json.loads, sys.stdin):
    print(json.dumps({"id": asked["id"], "type": "info" if is_stuck and asked["f"] != "open" else "ok"}), flush=True)
"""


@pytest.fixture
def count_missing(tmp_path, monkeypatch):
    monkeypatch.setattr(final_reads, "SILENT_S", 0.0)
    clock = MonotonicClock()
    recorder = Recorder(tmp_path / "history.jsonl", clock)

    def count_missing(make):
        load = Load(
            Registers(1, 1),
            ["n1"],
            make=lambda *_: make(),
            recorder=recorder,
            clock=clock,
            rate=1.0,
            timeout_s=5.0,
            processes=itertools.count(),
        )
        return load.read_finally([1, 2], timeout_s=60.0, waiter=Waiter())

    yield count_missing
    recorder.close()


def test_a_slow_node_answers_the_client_that_waits(count_missing):
    class Slow(Client):
        def invoke(self, op):
            if self.timeout_s < 20:
                raise TimeoutError
            return Reply(1)

    assert count_missing(Slow) == 0


def test_a_stuck_program_that_is_kept_running_does_not_hide_its_node(count_missing, tmp_path):
    pool, program = ProgramPool(), ProgramClient([sys.executable, "-S", "-c", PROGRAM, str(tmp_path / "started")])
    stuck = PooledClient(pool, program)
    stuck.open()
    stuck.close()
    assert count_missing(lambda: PooledClient(pool, program)) == 0


def test_a_patient_client_that_still_waits_in_the_end_is_closed(count_missing):
    waiting, closed = threading.Event(), threading.Event()

    class Late(Client):
        def invoke(self, op):
            if self.timeout_s > 5:
                waiting.set()
                closed.wait(60)
            waiting.wait(60)
            return Reply(1)

        def close(self):
            closed.set()

    assert count_missing(Late) == 0
    assert closed.wait(30)
