"""A verdict keeps its stored format."""

import json

from capsize.history.operation import Operation, freeze, thaw
from capsize.history.verdict import Anomaly, Verdict


def test_an_object_is_stored_as_pairs_and_read_as_an_object():
    op = Operation(0, "stats", 1, None, 0, 1, "ok", freeze({"waiting": 2}))
    stored = json.loads(json.dumps(Verdict("test", {}, (Anomaly("wrong", (), (op,)),)).to_json()))
    assert stored["anomalies"][0]["operations"][0]["result"] == [["waiting", 2]]
    assert thaw(Verdict.from_json(stored).anomalies[0].operations[0].result) == {"waiting": 2}
