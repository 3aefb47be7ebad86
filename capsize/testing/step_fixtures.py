"""The fixtures `cluster`, `client`, `nemesis` and `history`: the parts of the fixture `capsize`.

They are an extra plugin, because they would hide other fixtures of these common names. Enable them with

    pytest_plugins = ["capsize.testing.step_fixtures"]      # in conftest.py

or `pytest -p capsize.testing.step_fixtures`.
"""

from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from capsize.testing import ClusterUnderTest, LiveHistory, ManualNemesis, RecordedClient


@pytest.fixture
def capsize_cluster(capsize: ClusterUnderTest) -> ClusterUnderTest:
    """The same as the fixture `capsize`: a running cluster of the system under test."""
    return capsize


@pytest.fixture
def capsize_client(capsize: ClusterUnderTest) -> RecordedClient:
    """One client, pinned to the first node that takes clients; `cluster.client(node)` makes more."""
    return capsize.client(capsize.session.cluster.client_nodes[0])


@pytest.fixture
def capsize_nemesis(capsize: ClusterUnderTest) -> ManualNemesis:
    """Injects faults: `with nemesis("kill-leader"): …`."""
    return capsize.nemesis


@pytest.fixture
def capsize_history(capsize: ClusterUnderTest) -> LiveHistory:
    """The operations recorded so far."""
    return capsize.history


@pytest.fixture
def cluster(capsize_cluster: ClusterUnderTest) -> ClusterUnderTest:
    """The same as `capsize_cluster`."""
    return capsize_cluster


@pytest.fixture
def client(capsize_client: RecordedClient) -> RecordedClient:
    """The same as `capsize_client`."""
    return capsize_client


@pytest.fixture
def nemesis(capsize_nemesis: ManualNemesis) -> ManualNemesis:
    """The same as `capsize_nemesis`."""
    return capsize_nemesis


@pytest.fixture
def history(capsize_history: LiveHistory) -> LiveHistory:
    """The same as `capsize_history`."""
    return capsize_history
