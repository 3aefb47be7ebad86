"""When a transfer is requested, and how often."""

import math

import pytest
from virtual_time import VirtualWaiter

from capsize.nemesis.promotion import promote


@pytest.mark.parametrize(
    ("leaders", "options", "leads", "asked"),
    [
        (["n2"], {}, True, []),
        (["n1", "n2"], {}, True, ["n1"]),
        ([None, None, "n3", None, "n2"], {}, True, ["n3"]),
        (["n1", "n3"], {}, False, ["n1"]),
        (["n1", "n3", "n3", "n2"], {"tries": math.inf}, True, ["n1", "n3"]),
        (["n1"], {"is_ready": lambda: False}, False, []),
    ],
)
def test_only_a_known_leader_is_asked_and_only_for_a_node_that_is_ready(leaders, options, leads, asked):
    polls, requests = iter(leaders), []
    result = promote(
        "n2", lambda: next(polls, leaders[-1]), requests.append, VirtualWaiter(), within_s=2, every_s=0.1, **options
    )
    assert (result, requests) == (leads, asked)
