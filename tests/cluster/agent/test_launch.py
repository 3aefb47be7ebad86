"""Requests to the programs that the agent starts."""

import pytest

from capsize.cluster.agent.launch import Helper
from capsize.cluster.agent.protocol import RequestError


def test_a_request_to_a_helper_that_is_being_ended_is_an_ordinary_error():
    helper = Helper("the helper", ["cat"])
    with helper.process:
        helper.process.stdin.close()
        with pytest.raises(RequestError, match="has ended"):
            helper.remote.sync()
