"""A goroutine of a library stops at an armed site, and continues unharmed."""

import os
import shutil
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from capsize.cli.scaffold.driver import TEMPLATES
from capsize.nemesis.faults.preemption import SITES
from capsize.simulator.drivers.core import Driver
from capsize.simulator.drivers.wasm.compiled import BUILD

pytestmark = [pytest.mark.slow, pytest.mark.long, pytest.mark.program("go")]


@pytest.fixture(scope="module")
def module(tmp_path_factory):
    folder = tmp_path_factory.mktemp("preempted") / "driver"
    shutil.copytree(TEMPLATES / "goroutines", folder)
    shutil.copytree(Path(__file__).parents[2] / "fakes" / "preempted", folder, dirs_exist_ok=True)
    subprocess.run(BUILD, shell=True, cwd=folder, check=True, timeout=250, env=os.environ | {"GOFLAGS": "-trimpath"})
    return folder / "driver.wasm"


@pytest.fixture
def core(module):
    with closing(Driver(str(module))) as driver:
        tell(driver, "boot", {"name": 1, "members": [1], "seed": 1, "disk": {}, "settings": {}})
        yield driver


def tell(core, *event):
    return core.exchange([(1, 1000, *event)])[0]


def ask(core, f):
    return tell(core, "request", "r", f, "", None)


def test_a_preemption_between_two_atomic_operations_loses_an_update(core):
    tell(core, "preempt", 1, 0, SITES)
    ((_, number, _, stack),) = ask(core, "increment")["do"]
    assert (number, stack[0]) == (1, "library.Increment library.go:15")
    assert stack[1].startswith("main.node.Request main.go:")
    tell(core, "preempt", 2, 0, SITES)
    answer = tell(core, "resume", 1)
    assert answer["do"][0][3][0] == "library.Increment library.go:16"
    assert "state" not in answer, "it may be half changed"
    assert ask(core, "increment")["do"] == [["reply", "r", "ok", 1]]
    answer = tell(core, "resume", 2)
    assert (answer["do"], answer["state"]) == ([["reply", "r", "ok", 1]], {"term": 1})


def test_neither_the_driver_nor_its_state_is_preempted_and_a_resume_disarms(core):
    assert tell(core, "preempt", 1, 0, SITES)["do"] == []
    answer = ask(core, "nothing")
    assert (answer["do"], answer["state"]) == ([["reply", "r", "ok", 0]], {"term": 0})
    tell(core, "resume", 1)
    assert ask(core, "increment")["do"] == [["reply", "r", "ok", 1]]


def test_each_operation_survives_a_collection_that_moves_its_stack(core):
    tell(core, "preempt", 0, 0, SITES)
    (step,), lines = ask(core, "everything")["do"], []
    while step[0] == "preempted" and len(lines) < 50:
        lines.append(step[3][0])
        ask(core, "collect")
        tell(core, "preempt", len(lines), 0, SITES)
        (step,) = tell(core, "resume", len(lines) - 1)["do"]
    assert step == ["reply", "r", "ok", 21]
    assert len(lines) == 13, lines
