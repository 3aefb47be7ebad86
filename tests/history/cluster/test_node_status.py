"""The roles that polled answers prove."""

import pytest

from capsize.history.cluster.node_status import Role, Status, proven_roles


def answer(time_ns, role="leader", term=2, **more):
    return Status.of({"node": "n1", "role": role, "term": term, "call_ns": time_ns - 1, **more}, time_ns)


def test_missing_and_damaged_fields_get_the_value_that_proves_least():
    line = {"node": "n1", "role": 7, "term": True, "seen": "two"}
    assert Status.of(line, 9) == Status("n1", 0, 9, 0, None, None, 1, line)


@pytest.mark.parametrize(
    ("answers", "roles"),
    [
        ([answer(10), answer(20)], [Role("L", 2, 10, 19)]),
        ([answer(10), answer(30, term=3, last_call_ns=25)], [Role("L", 2, 10, 25), Role("L", 3, 30, 0)]),
        ([answer(10, term=None), answer(20, term=None)], []),
        ([answer(10, term_lags=True), answer(20, term_lags=True)], []),
    ],
)
def test_a_role_lasts_from_its_first_answer_to_the_last_poll_that_showed_it(answers, roles):
    assert proven_roles(answers) == {"n1": roles}
