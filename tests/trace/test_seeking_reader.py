"""Events from the middle of a trace, which lack the state that did not change."""

import json

import pytest

from capsize.trace.seeking_reader import Traces


@pytest.mark.parametrize(
    ("earlier", "own", "term"), [({"term": 2}, {}, 2), ({"term": 2}, {"term": 3}, 3), ({}, {}, None)]
)
def test_an_event_has_the_term_that_its_node_named_last(tmp_path, earlier, own, term):
    states = {"recover": earlier, "become_leader": {"role": "L", **own}, "term_changed": {"term": 9}}
    lines = [{"node": "n1", "inc": 1, "lc": n, "mono": n, "ev": ev, "st": states[ev]} for n, ev in enumerate(states, 1)]
    path = tmp_path / "trace.jsonl"
    path.write_text("".join(json.dumps(line) + "\n" for line in lines))
    traces = Traces({"n1": [path]}, 0)
    (event,) = traces.between(0, 9, ["become_leader"])
    assert traces.term_of(event) == term
