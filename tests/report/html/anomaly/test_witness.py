"""The table of an anomaly's events."""

from capsize.history.columns import History
from capsize.history.verdict import Anomaly
from capsize.report.html.anomaly.witness import shown_anomalies
from capsize.trace.seeking_reader import Traces


def test_the_names_of_a_users_queries_and_fields_are_shown_unchanged():
    text = "local_copy(stream_name='orders') → state.first_seq: 23"
    anomaly = Anomaly("state-diverged", (), events=({"node": "n1", "ev": text, "at_s": 1.0, "shown_as": "wrong"},))
    (shown,) = shown_anomalies([anomaly], History.of([]), Traces({}, None))
    assert [event.what for event in shown.events] == [text]
