"""A benchmark records the machine's other work, and stores nothing if there was too much."""

import importlib
import json
import os
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

ME, NODE, EDITOR = os.getpid(), -1, -2


@pytest.fixture
def other_load(monkeypatch):
    """In place of the idle machine of conftest.py."""
    monkeypatch.syspath_prepend(Path(__file__).resolve().parents[2] / "bench")
    return importlib.import_module("other_load")


@pytest.fixture
def machine(other_load, monkeypatch):
    """Two cores. `then` lets time pass, and replaces the processes: each is the arguments of a Process."""
    state = SimpleNamespace(now_s=0.0, stolen_s=0.0, processes=[])

    def then(seconds, *processes):
        state.now_s += seconds
        state.processes = [other_load.Process(*each) for each in [(ME, 1, "python", state.now_s), *processes]]

    state.then = then
    then(0)
    monkeypatch.setattr(other_load, "list_processes", lambda: state.processes)
    monkeypatch.setattr(other_load, "stolen_seconds", lambda: state.stolen_s)
    monkeypatch.setattr(other_load, "time", SimpleNamespace(monotonic=lambda: state.now_s))
    monkeypatch.setattr(other_load, "SAMPLE_S", 3600)
    monkeypatch.setattr(os, "cpu_count", lambda: 2)
    return state


@pytest.mark.parametrize(
    ("processes", "cores"),
    [
        ([(EDITOR, 1, "editor", 20)], 0.2),
        ([(EDITOR, 1, "make", 0, 150)], 1.5),
        ([(NODE, ME, "node", 50), (-3, NODE, "client", 50, 9)], 0),
        ([(2, 0, "kthreadd", 0), (-3, 2, "kworker", 50)], 0),
        ([(-3, 1, "containerd-shim", 1), (NODE, -3, "etcd", 90)], 0),
        ([(1, 0, "init", 1, 80)], 0.01),
    ],
    ids=["another program", "its short children", "our nodes", "the kernel", "containers", "reaped orphans"],
)
def test_only_the_work_of_others_counts(other_load, machine, processes, cores):
    load = other_load.OtherLoad()
    machine.then(100, *processes)
    assert load.cores() == cores


def test_time_that_the_hypervisor_took_counts_and_earlier_work_does_not(other_load, machine):
    machine.then(0, (EDITOR, 1, "editor", 500))
    load = other_load.OtherLoad()
    machine.then(100, (EDITOR, 1, "editor", 500))
    machine.stolen_s = 40
    assert load.cores() == 0.4


def test_a_node_stays_ours_without_its_parent_and_a_program_that_ends_takes_nothing_back(other_load, machine):
    load = other_load.OtherLoad()
    machine.then(50, (NODE, ME, "node", 1), (EDITOR, 1, "editor", 10))
    assert load.cores() == 0.2
    machine.then(50, (NODE, 1, "node", 90), (-3, 1, "compiler", 5))
    assert load.cores() == 0.15


def test_a_child_that_ends_is_counted_once(other_load, machine):
    load = other_load.OtherLoad()
    machine.then(50, (EDITOR, 1, "make", 0), (-3, EDITOR, "compiler", 10))
    assert load.cores() == 0.2
    machine.then(50, (EDITOR, 1, "make", 0, 12))
    assert load.cores() == 0.12


def test_a_short_burst_in_a_short_measurement_is_no_busy_machine(other_load, machine):
    load = other_load.OtherLoad()
    machine.then(0.1, (EDITOR, 1, "editor", 0.1))
    assert load.stamp({}) == {"other_load": 0.02}


def test_a_benchmark_stores_the_load_and_stops_at_the_first_figure_of_a_busy_machine(
    other_load, machine, monkeypatch, tmp_path
):
    bench, used_s = importlib.import_module("sound_systems"), iter([30, 30 + 31])

    def make_run(config, *_):
        machine.then(100, (EDITOR, 1, "editor", next(used_s)))
        return {"seed": config.seed, "valid": True}

    monkeypatch.setattr(bench, "make_run", make_run)
    figures = tmp_path / "figures.jsonl"
    with pytest.raises(other_load.Busy, match=r'used 0\.31 cores.*Not stored: .*"seed": 2'):
        bench.measure(figures, tmp_path, ["reference"], [1, 2, 3])
    assert [(row["seed"], row["other_load"]) for row in map(json.loads, figures.read_text().splitlines())] == [(1, 0.3)]


def test_a_row_without_its_load_is_not_stored(other_load, tmp_path):
    with pytest.raises(ValueError, match="without its other load"):
        other_load.add_row(tmp_path / "figures.jsonl", {"found": 1})
    assert list(tmp_path.iterdir()) == []


def test_the_real_processes_have_their_parents_and_their_times(other_load):
    with subprocess.Popen([sys.executable, "-c", "import sys; sys.stdin.read()"], stdin=subprocess.PIPE) as child:
        processes = other_load.list_processes()
    assert child.pid in other_load.descendants(processes, [ME])
    assert next(each.cpu_s for each in processes if each.pid == ME) > 0
