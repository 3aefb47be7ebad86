"""What the measurements during a stall say about the nodes and the machine."""

import pytest
from service_events import S, vitals

from capsize.checker.liveness.vitals import SLOW_FSYNC_S, Vitals
from capsize.history.cluster.timeline import Timeline


def measured(events, end_s=10):
    return Vitals(Timeline(events), 1 * S, end_s * S)


def test_only_the_statuses_of_the_span_and_of_the_node_count():
    during = measured(vitals(0.5, 1, 10, 10.5))
    assert ([time_ns for time_ns, _ in during.answers("n2")], during.answers("n1")) == ([S, 10 * S], [])


@pytest.mark.parametrize(("node", "index", "expected_ns"), [("n3", 6, 3 * S), ("n1", 6, 0), ("n3", 5, 0), ("n3", 9, 0)])
def test_a_node_catches_up_while_its_index_grows_below_that_of_another(node, index, expected_ns):
    def statuses(own):
        return {"n2": {"applied_index": 9}, "n3": {"applied_index": own}}

    during = measured(vitals(2, statuses=statuses(5)) + vitals(3, statuses=statuses(index)))
    assert during.catching_up_ns([node]) == expected_ns


@pytest.mark.parametrize(
    ("values", "end_s", "words"),
    [
        ({"cpus": 0.15}, 12, "only 0.15 of a processor"),
        ({"cpus": 0.15}, 13, None),
        ({"cpus": 0.9}, 3, None),
        ({"fsync_s": SLOW_FSYNC_S}, 13, "an fsync took"),
        ({"fsync_s": None}, 13, None),
        ({"cpus": None}, 13, "not measured"),
    ],
)
def test_a_busy_machine_excuses_a_stall_unless_it_lasts_that_much_longer(values, end_s, words):
    doubt = measured(vitals(2, **values), end_s).doubt(usual_s=6)
    assert doubt is None if words is None else words in doubt


def test_a_machine_that_was_not_measured_does_not_lengthen_the_limits():
    assert measured([]).slowdown == 1
