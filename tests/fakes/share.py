"""A pytest plugin that runs a share of the selected tests: `--share SEED` orders them, and `--share-minutes` ends it.

CI gives its commit as the seed, so different commits run different `long` tests, and a failure can be repeated.
"""

import hashlib
import time

import pytest

BEGAN_S = pytest.StashKey[float]()


def pytest_addoption(parser):
    parser.addoption("--share", metavar="SEED", help="run tests in an order that this text decides, until time is up")
    parser.addoption("--share-minutes", type=float, default=1.0, help="with --share: start no test after this time")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    if seed := config.getoption("share"):
        items.sort(key=lambda item: hashlib.sha256(f"{seed} {item.nodeid}".encode()).digest())


@pytest.hookimpl(wrapper=True)
def pytest_runtestloop(session):
    session.stash[BEGAN_S] = time.monotonic()
    return (yield)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item):
    """Pass over a test once the time is up. The first test always runs."""
    if not item.config.getoption("share") or item is item.session.items[0]:
        return None
    elapsed_s = time.monotonic() - item.session.stash[BEGAN_S]
    return True if elapsed_s >= 60 * item.config.getoption("share_minutes") else None
