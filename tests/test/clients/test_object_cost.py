import pytest

from capsize.test.clients.object_cost import EXPENSIVE_EVERY_S, ObjectCost


@pytest.mark.parametrize(
    ("first_s", "later_s", "pause_s"), [(0.2, 0.01, EXPENSIVE_EVERY_S), (0.2, 0.1, 0), (0.002, 0, 0)]
)
def test_only_objects_that_are_slow_to_create_are_rationed(first_s, later_s, pause_s):
    cost = ObjectCost()
    for key in range(10):
        cost.note(key, first_s)
        cost.note(key, later_s)
    assert [cost.reserve(100.0) for _ in range(3)] == pytest.approx([0, pause_s, 2 * pause_s])
