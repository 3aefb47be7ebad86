"""A node's roles when it has no trace."""

import json

import pytest

from capsize.history.formats import read_history
from capsize.trace.node_timeline import polled_timeline


def line(at_ms, f, **value):
    return {"time_ns": at_ms * 1_000_000, "process": "nemesis", "type": "info", "f": f, "value": value}


@pytest.mark.parametrize(("role", "term", "shown_term"), [("leader", 2, 2), ("follower", 3, -1)])
def test_a_node_leads_from_the_step_that_saw_its_election(role, term, shown_term, tmp_path):
    step = {"id": 1, "step": "step", "targets": ["n1"]}
    lines = [
        {"capsize": "history", "version": 1},
        line(100, "status", node="n1", role="candidate", term=2),
        line(110, "election", phase="intend", **step),
        line(150, "election", phase="probe", landed=True, detail={"leader": "n1"}, **step),
        line(350, "status", node="n1", role=role, term=term),
        line(400, "phase", phase="done"),
    ]
    path = tmp_path / "history.jsonl"
    path.write_text("".join(f"{json.dumps(each)}\n" for each in lines))
    spans = polled_timeline("n1", read_history(path)).spans
    assert [(span.role, span.term) for span in spans if span.start_us <= 200_000 < span.end_us] == [
        ("leader", shown_term)
    ]
