"""A restart policy covers the exits that a server means, and hides no crash."""

from itertools import takewhile

import pytest

from capsize.cluster.agent.image.restarts import RestartPolicy

FOREVER = 50


@pytest.mark.parametrize(("policy", "out_of_order", "code", "ran_s", "restarts"), [
    ("no", False, 1, 1, 0), ("always", False, 0, 60, FOREVER), ("unless-stopped", False, 1, 1, FOREVER),
    ("on-failure", False, 0, 1, 0), ("on-failure", False, 1, 1, FOREVER), ("on-failure:3", False, 1, 1, 3),
    ("always", False, 2, 5, 0), ("always", False, -11, 5, 0), ("always", False, 134, 5, 0), ("always", False, 2, 1, 10),
    ("always", False, 127, 1, 0),
    ("no", True, 1, 1, FOREVER), ("no", True, 1, 60, 0), ("no", True, 0, 1, 0), ("no", True, 101, 5, 0),
])  # fmt: skip
def test_how_often_a_server_is_restarted(policy, out_of_order, code, ran_s, restarts):
    deciding = RestartPolicy(policy, out_of_order=out_of_order)
    assert len(list(takewhile(bool, (deciding.delay_s(code, ran_s) for _ in range(FOREVER))))) == restarts
