"""The forks of the agent, and requests to them."""

import os
import sys

import pytest

from capsize.cluster.agent.launch import Helper, fork, wait_for
from capsize.cluster.agent.protocol import RequestError

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only on Linux does a process with threads fork")


def test_a_request_to_a_helper_that_is_being_ended_is_an_ordinary_error():
    helper = Helper("the helper", lambda: len(os.read(0, 1)))
    helper.end(60.0)
    assert helper.code == 0
    with pytest.raises(RequestError, match="has ended"):
        helper.remote.sync()


def test_a_fork_has_only_the_files_that_it_was_given_and_never_returns_to_its_caller(tmp_path):
    def main():
        os.write(1, " ".join(sorted(os.listdir("/dev/fd"))).encode())  # noqa: PTH208
        raise KeyError("oops")

    with (tmp_path / "out").open("wb") as out, (tmp_path / "err").open("wb") as err:
        assert wait_for(fork(main, [0, out.fileno(), err.fileno()])) == 1
    assert (tmp_path / "out").read_text() == "0 1 2 3"  # the last one is the listing's own
    assert "KeyError: 'oops'" in (tmp_path / "err").read_text()
