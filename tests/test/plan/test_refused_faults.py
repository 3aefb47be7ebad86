"""What an adapter's `refuses` rules out."""

import pytest
from fake_cluster import World, cluster_of

from capsize.config import RunConfig
from capsize.errors import Refused
from capsize.test.plan.planner import check_backend, plan_test
from capsize.test.plan.why_not import why_not


def test_a_system_that_refuses_power_gets_a_failing_fsync_only_by_name():
    def planned(fault):
        plan = plan_test(RunConfig(seed=1, system="fake_cluster:FakeSystem", faults=(fault,)))
        plan.system.refuses = lambda backend: {"power": "no battery"}
        return plan, cluster_of(World(), plan.system, ("processes", "disks", "power", "fuse")).backend

    check_backend(*planned("fail-fsync"))
    plan, backend = planned("fail-fsync")
    assert "no battery" in why_not("fail-fsync", plan.on(backend))
    with pytest.raises(Refused, match="no battery"):
        check_backend(*planned("power-loss"))
