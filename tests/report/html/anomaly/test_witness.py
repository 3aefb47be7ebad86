"""The table of an anomaly's events."""

from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly
from capsize.report.html.anomaly.witness import Bar, shown_anomalies
from capsize.trace.seeking_reader import Traces


def test_a_proof_shows_every_argument_of_a_call():
    arguments = {"room": "the large hall", "day": 17, "guest": "somebody else"}
    op = Operation(
        process=1, f="book", key=1, value=arguments, result=True, outcome="ok", call=0, ret=1, call_ns=0, return_ns=1
    )
    assert Bar(1, 1, op).short == 'book(room="the large hall", day=17, guest="somebody else") → true'


def test_the_names_of_a_users_queries_and_fields_are_shown_unchanged():
    text = "local_copy(stream_name='orders') → state.first_seq: 23"
    anomaly = Anomaly("state-diverged", (), events=({"node": "n1", "ev": text, "at_s": 1.0, "shown_as": "wrong"},))
    (shown,) = shown_anomalies([anomaly], History.of([]), Traces({}, None))
    assert [event.what for event in shown.events] == [text]
