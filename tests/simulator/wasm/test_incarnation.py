"""A Go program in WebAssembly lives in virtual time, with its files on the simulated disk."""

import os
import shutil
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from capsize.cli.scaffold.driver import TEMPLATES
from capsize.simulator.disk import Disk
from capsize.simulator.drivers.core import CoreDied, Driver
from capsize.simulator.drivers.wasm.compiled import BUILD

pytestmark = [pytest.mark.slow, pytest.mark.long, pytest.mark.program("go")]


@pytest.fixture(scope="module")
def module(tmp_path_factory):
    folder = tmp_path_factory.mktemp("goroutines") / "driver"
    shutil.copytree(TEMPLATES / "goroutines", folder)
    shutil.copy(Path(__file__).parents[2] / "fakes" / "goroutines.go", folder / "main.go")
    subprocess.run(BUILD, shell=True, cwd=folder, check=True, timeout=250, env=os.environ | {"GOFLAGS": "-trimpath"})
    return folder / "driver.wasm"


@pytest.fixture
def core(module):
    with closing(Driver(str(module))) as driver:
        boot(driver)
        yield driver


def boot(core, seed=1, disk=None):
    core.exchange([(1, 0, "boot", {"name": 1, "members": [1], "seed": seed, "disk": disk or {}, "settings": {}})])


def ask(core, f):
    return core.exchange([(1, 1000, "request", "r", f, "", None)])[0]


def result(answer):
    return answer["do"][-1][3]


def test_a_sleep_is_the_next_wake_and_takes_virtual_time(core):
    assert ask(core, "sleep") == {"do": [], "wake": 51_000}
    assert result(core.exchange([(1, 70_000, "tick")])[0]) == 69


def test_a_boot_forgets_all_variables_and_its_seed_decides_what_is_random(core):
    first = result(ask(core, "draw"))
    boot(core)
    assert result(ask(core, "draw")) == first
    boot(core, seed=2)
    other = result(ask(core, "draw"))
    assert other[0] == first[0] == 1
    assert other[1] != first[1]


def test_what_files_do_stands_between_the_other_steps(core):
    steps = ask(core, "save")["do"]
    assert [step[0] for step in steps] == ["send", "write", "write", "sync", "write", "send", "reply"]
    assert steps[3] == ["sync", None, "file 1 "]


def test_a_power_loss_can_take_the_name_of_a_synced_file_and_what_was_not_synced(core):
    steps, seen = ask(core, "save")["do"], set()
    for seed in range(20):
        disk = Disk(str(seed))
        for step in steps:
            if step[0] == "write":
                disk.write(step[1])
            elif step[0] == "sync":
                disk.order(step[2])
                disk.sync(disk.written, everything=False)
        disk.lose(reordered=True)
        boot(core, disk=disk.data)
        seen.add(tuple(result(ask(core, "load"))[:2]))
    assert seen == {("", True), ("durable", False), ("durable or not", False)}


@pytest.mark.parametrize(("word", "succeeded"), [("synced", True), ("failed", False)])
def test_a_sync_of_keys_waits_for_its_event_and_leaves_files_alone(core, word, succeeded):
    write, sync = ask(core, "write")["do"]
    assert sync == ["sync", 1, "key "]
    assert result(core.exchange([(1, 2000, word, 1)])[0]) is succeeded
    boot(core, disk=write[1])
    assert result(ask(core, "load"))[2] == "1"


def test_file_calls_answer_as_an_operating_system_does(core):
    assert result(ask(core, "files")) == [
        "<nil> <nil>",
        "world<nil> <nil> <nil>",
        "<nil> <nil>",
        '"hell\\x00\\x00" <nil>',
        '"" open a/b/one: No such file or directory',
        '"" open a/two/below: Not a directory',
        "301 false",
        "open a/two: File exists",
        "400 true <nil>",
        "[d a/]",
    ]


def test_the_clock_does_not_go_back_after_a_package_slept_while_it_started(core):
    assert result(ask(core, "uptime")) == 1


def test_a_library_may_wait_for_signals_and_gets_none(core):
    assert ask(core, "signals") == {"do": [], "wake": 2000}
    assert result(core.exchange([(1, 2000, "tick")])[0]) == 0


def test_temporary_files_and_folders_can_be_made(core):
    assert result(ask(core, "temporary")) == "<nil> <nil> 2"


def test_deleting_files_while_their_folder_is_listed_skips_none(core):
    assert result(ask(core, "sweep")) == 0


def test_a_panic_ends_one_node_with_its_stack(core):
    words = ask(core, "panic")["died"]
    assert words.startswith("panic: broken")
    assert "main.go" in words
    boot(core)
    assert "stopped" in ask(core, "exit")


def test_what_a_node_prints_has_its_time_and_name(core, capsys):
    core.shows_messages = True
    ask(core, "panic")
    core.show_messages()
    assert "  0.001 s n1: noise\n" in capsys.readouterr().err


@pytest.mark.realtime
def test_a_loop_that_never_waits_is_named(core):
    with pytest.raises(CoreDied, match=r"A goroutine loops without waiting, in main\.spin"):
        ask(core, "spin")
