"""The cluster's addresses are added to what the user has exempted from a web proxy."""

import pytest

from capsize.cluster.agent.no_proxy import no_proxy_for


@pytest.mark.parametrize(
    ("environment", "exempt"),
    [
        ({"http_proxy": ""}, None),
        ({"http_proxy": "proxy:1"}, "localhost,127.0.0.1,n1"),
        ({"ALL_PROXY": "proxy:1", "no_proxy": "a, n1", "NO_PROXY": "b"}, "a,n1,b,localhost,127.0.0.1"),
        ({"HTTPS_PROXY": "proxy:1", "NO_PROXY": "*"}, "*"),
    ],
)
def test_both_spellings_name_all_hosts(environment, exempt):
    variables = no_proxy_for(["n1"], environment)
    assert variables.get("no_proxy") == variables.get("NO_PROXY") == exempt
