"""What takes minutes is announced, with the time that it has taken so far."""

import logging
import re
import threading
import time

import pytest

from capsize.cluster.fetch import announce
from capsize.cluster.fetch.announce import announced


def test_work_is_announced_and_repeated_while_it_lasts(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(announce, "AGAIN_S", 0.01)
    again = threading.Event()
    caplog.set_level(logging.INFO, "capsize.cluster.fetch.announce")
    caplog.handler.addFilter(lambda record: again.set() or True if "so far" in record.getMessage() else True)
    began = time.monotonic()
    with announced("building a server"):
        assert again.wait(60)
    assert caplog.messages[0] == "building a server"
    so_far = re.fullmatch(r"building a server: (\d+) s so far", caplog.messages[1])
    assert so_far is not None
    assert int(so_far[1]) <= round(time.monotonic() - began)


def test_short_work_is_not_announced_if_it_is_usual(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO, "capsize.cluster.fetch.announce")
    with announced("running `build`", after_s=60):
        pass
    assert caplog.messages == []
