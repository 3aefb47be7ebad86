"""If the client routes its requests itself, no node is blamed for an answer."""

import json
import re

import pytest

from capsize.analysis.analyze import check_stored_run
from capsize.config import RunConfig
from capsize.history.clock import MonotonicClock
from capsize.history.operation import Invocation
from capsize.history.recorder import Recorder
from capsize.report.text import render


@pytest.mark.parametrize("routes", [False, True])
def test_a_stale_read_names_its_node_only_if_the_client_is_pinned(routes, tmp_path):
    run = {
        "config": RunConfig(seed=1, faults=()).to_json(),
        "nodes": ["n1", "n2"],
        "attributes": {"client_routes": routes},
    }
    (tmp_path / "run.json").write_text(json.dumps(run))
    recorder = Recorder(tmp_path / "history.jsonl", MonotonicClock())
    operations = [("write", 1, "n1", None), ("write", 2, "n1", None), ("read", None, "n2", 1), ("read", None, "n1", 2)]
    for process, (f, value, node, result) in enumerate(operations):
        recorder.invoke(process, Invocation(f, 0, value), node)
        recorder.complete(process, Invocation(f, 0, value), node, "ok", result=result)
    recorder.close()
    verdict = check_stored_run(tmp_path)
    text = render(verdict, workload="register", seed=1, report=None, repeat="", folder=tmp_path, run=run)
    assert [anomaly.name for anomaly in verdict.anomalies] == ["stale-read"]
    assert bool(re.search(r"\bn2\b", f"{text} {verdict.anomalies[0].because} {verdict.diagnosis}")) is not routes
