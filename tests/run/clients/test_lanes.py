"""A borrowed client keeps its connection until its node restarts."""

import itertools
from unittest.mock import Mock

from capsize.history.clock import MonotonicClock
from capsize.history.operation import Invocation, Reply
from capsize.history.recorder import Recorder
from capsize.run.clients.lanes import Lanes
from capsize.run.clients.worker import Worker
from capsize.waiter import Waiter


def test_no_request_is_lost_on_a_connection_to_a_process_that_has_ended(tmp_path):
    pids, connected_to, clock = {"n1": 100}, [], MonotonicClock()
    recorder = Recorder(tmp_path / "history.jsonl", clock)

    def connect(node, process):
        connected_to.append(pid := pids[node])

        def invoke(op):
            if pid != pids[node]:
                raise ConnectionResetError
            return Reply(None)

        return Mock(invoke=invoke, start_s=0.0, keeps_s=0.0)

    def new_worker(node, make):
        return Worker(
            node, processes=itertools.count(), make=make, recorder=recorder, reads=(), timeout_s=60.0, clock=clock
        )

    lanes, outcomes = Lanes(["n1"], 1, connect, new_worker, pids), []
    for value, pid in enumerate((100, 100, 200, 200)):
        pids["n1"] = pid
        outcomes.append(lanes.perform(Invocation("write", 0, value), "n1", Waiter()).outcome)
    recorder.close()
    assert outcomes == ["ok"] * 4
    assert connected_to == [100, 200]
