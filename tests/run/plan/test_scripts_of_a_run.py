from types import SimpleNamespace

import pytest

from capsize.config import RunConfig
from capsize.errors import UsageError
from capsize.run.plan.planner import plan_run
from capsize.run.plan.scripts import script_clients


def scripts(*, has_groups=False, **options):
    plan = plan_run(RunConfig(seed=1, **{"faults": ("partition",), **options}))
    return script_clients(plan, SimpleNamespace(groups=SimpleNamespace(are_named=has_groups)))


@pytest.mark.parametrize(
    "options", [{}, {"faults": ("kill-leader",)}, {"faults": (), "aim": "collision,restart:cas#2.1"}]
)
def test_registers_have_scripts(options):
    assert scripts(**options) > 0


@pytest.mark.parametrize(
    "options",
    [
        {"aim": "none"},
        {"faults": ("snapshot",)},
        {"faults": ("kill",), "nodes": 1},
        {"concurrency": 2},
        {"has_groups": True},
        {"workload": "large"},
        {"workload": "set", "aim": "none"},
    ],
)
def test_a_run_has_no_scripts(options):
    assert scripts(**options) == 0


@pytest.mark.parametrize("options", [{"aim": "restart:renew"}, {"aim": "restart", "workload": "set"}])
def test_an_impossible_aim_is_refused(options):
    with pytest.raises(UsageError, match="--aim"):
        scripts(**options)
