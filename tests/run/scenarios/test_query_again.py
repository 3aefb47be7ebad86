"""A query that seems wrong is repeated after one more commit, before a command overwrites its key."""

from unittest.mock import MagicMock

import pytest

from capsize.config import RunConfig
from capsize.run.clients.lanes import Answer
from capsize.run.plan.planner import plan_run
from capsize.run.scenarios.objects import Objects
from capsize.workloads.framework.objects import source_of


@pytest.mark.parametrize("is_stale", [False, True])
def test_only_a_query_that_seems_wrong_is_repeated(is_stale):
    source, session, sent, values = source_of(plan_run(RunConfig(seed=1, faults=())).workload), MagicMock(), [], []

    def send(op, via):
        sent.append(op.f)
        if op.f == "read":
            return MagicMock(Answer, outcome="ok", result=None if is_stale else values[-1])
        values.append(op.value)
        return MagicMock(Answer, outcome="ok", result=None)

    session.send, session.append_entry = send, lambda leader: sent.append("commit")
    objects = Objects(session, source, source.new_keys(1), MagicMock()).fill()
    sent.clear()
    objects.query()
    objects.drain()
    assert sent[:-1] == (["read", "commit", "read"] if is_stale else ["read"])
