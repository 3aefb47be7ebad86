"""Which requests count as evidence for a node and a span of time."""

import numpy as np
import pytest
from service_events import S, changed, history_of, line, probes, writes

from capsize.checker.liveness.requests import WRITE_PROBE, Probe, Requests
from capsize.checker.liveness.stall import Stall, frequent_errors
from capsize.history.cluster.timeline import Timeline


def probe(**value):
    return Probe.of(Timeline(line(WRITE_PROBE, 5, node="n1", **value)).lines(WRITE_PROBE)[0])


def requests(*parts):
    history = history_of(*parts)
    return Requests(history, np.ones(len(history), dtype=bool), WRITE_PROBE)


@pytest.mark.parametrize(
    ("value", "field", "expected"),
    [
        ({}, "call_ns", 5 * S),
        ({"call_ns": 4 * S}, "call_ns", 4 * S),
        ({"broke": True}, "broke", True),
        ({"final": True}, "final", True),
        ({}, "doubt", None),
        ({"doubt": "may-be-refused"}, "doubt", "may-be-refused"),
        ({}, "assumes", None),
        ({"assumes": "never-refused"}, "assumes", "never-refused"),
    ],
)
def test_a_probe_has_what_its_line_says(value, field, expected):
    assert getattr(probe(**value), field) == expected


def test_a_failed_probe_counts_for_its_node_if_it_lies_within_the_span():
    found = requests(probes(["n1", "n2"], 1, 6), probes(["n1"], 3, 4, outcome="ok")).failed_probes
    assert [each.call_ns // S for each in found(["n1"], 2 * S, 9 * S // 2)] == [2, 3, 4]


def test_a_failed_operation_counts_if_it_began_within_the_span():
    found = requests(writes(["n1", "n2"], 1, 6, "fail"), writes(["n3"], 1, 6)).failed_operations
    assert [op.call_ns for op in found(["n1", "n3"], 2 * S + 1, 3 * S + 1)] == [2 * S + 1, 5 * S // 2 + 1, 3 * S + 1]


@pytest.mark.parametrize(
    ("start_ns", "end_ns", "was_asked"), [(0, S, False), (S + 1, S + 1, True), (2 * S, 3 * S, False)]
)
def test_a_request_was_made_at_its_call(start_ns, end_ns, was_asked):
    assert requests(writes(["n1"], 1, 2)).was_asked(start_ns, end_ns) is was_asked


def test_the_last_service_of_a_node_may_be_its_own_probe():
    served = requests(writes(["n1"], 1, 3), probes(["n1"], 4, 5, outcome="ok"), probes(["n2"], 6, 7, outcome="ok"))
    assert served.last_served_ns(["n1", "n3"], 9 * S) == {"n1": 9 * S // 2}


@pytest.mark.parametrize(("max_pause_ns", "since_ns"), [(S, S // 2), (S - 1, 7 * S // 2)])
def test_service_is_continuous_until_a_longer_pause(max_pause_ns, since_ns):
    served = requests(probes(["n1"], 1, 4, outcome="ok"))
    assert served.serving_since_ns(["n1"], S // 2, 4 * S, max_pause_ns) == since_ns


@pytest.mark.parametrize(
    ("outcome", "error", "text"),
    [("fail", None, "refused"), ("info", None, "outcome unknown"), ("fail", "full", "full")],
)
def test_an_operation_without_an_error_is_described_by_its_outcome(outcome, error, text):
    events = writes(["n1"], 1, 2, outcome)
    assert frequent_errors(history_of(changed(events, error=error) if error else events)) == {text: 2}


def test_a_stored_stall_has_its_length_and_only_those_optional_facts_that_are_known():
    stored = Stall("node-stalled", ("n1",), 2 * S, 5 * S, key=0).to_json()
    assert (stored["seconds"], stored["key"], stored["goal"]) == (3, 0, None)
    assert not {"group", "assumes"} & stored.keys()
