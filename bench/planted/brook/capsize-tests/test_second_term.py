import os

import pytest

OPTIONS = {"bug": os.environ.get("BUG", "none")}


@pytest.mark.capsize(system="system.toml", workload="spec.py:Stream", options=OPTIONS)
def test_a_leader_knows_what_it_has_missed(capsize):
    first = capsize.leader()
    client = capsize.client(first)
    client.ask("append", 1, {"subject": "eu", "data": "old"})
    client.ask("latest", 1, {"subject": "eu"})

    capsize.lead(capsize.follower())
    capsize.client(capsize.leader()).ask("append", 1, {"subject": "eu", "data": "new"}, within_s=5)

    capsize.lead(first)
    client.ask("latest", 1, {"subject": "eu"}, within_s=5)  # the class judges the answer
