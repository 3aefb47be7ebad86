"""`bench/planted_cores.py` counts only what the unchanged library passes, and continues where it stopped."""

import importlib
import json
from collections import Counter
from dataclasses import replace
from itertools import islice
from pathlib import Path
from typing import Any

import pytest

from capsize.run.testbeds.simulated import SimulatedCore, simulated_testbed

ROOT = Path(__file__).resolve().parents[2]
MAX_TRIALS = 30


@pytest.fixture
def bench(monkeypatch: pytest.MonkeyPatch) -> Any:
    monkeypatch.syspath_prepend(ROOT / "bench")
    return importlib.import_module("planted_cores")


class Planted(SimulatedCore):
    """The reference Raft with a bug that its trials do not name, like an edited library."""

    def start(self, trial: Any, *, record: bool = False) -> Any:
        options = {**trial.options["options"], "mutant": "quorum.minority"}
        return super().start(replace(trial, options={**trial.options, "options": options}), record=record)


def test_the_working_set_has_four_bugs_of_each_library_from_its_half_of_the_history() -> None:
    counts = Counter[str]()
    for path in (ROOT / "bench" / "planted" / "cores").glob("*.json"):
        for bug in json.loads(path.read_text())["mistakes"]:
            if bug.get("set") == "working":
                assert int(bug["repair"], 16) % 2 == 0
                assert bug["test"]
                counts[path.stem] += 1
    assert counts == {"etcd-raft": 4, "raft-rs": 4, "hashicorp-raft": 4}


def test_a_series_resumes_with_its_own_commit_and_a_higher_limit(bench: Any, tmp_path: Path) -> None:
    path = tmp_path / "figures.jsonl"
    first = bench.Measurement("first", "a", 1, "old", 60.0)
    for state in (first, replace(first, bug="b"), replace(first, trials=9, cpu_s=60.1)):
        bench.record(state, path)
    assert len(path.read_text().splitlines()) == 2
    later = replace(first, commit="new", limit_s=600.0)
    assert bench.resume(later, path) == replace(first, trials=9, cpu_s=60.1, limit_s=600.0)
    assert bench.resume(replace(later, series="other"), path).trials == 0


@pytest.mark.slow
def test_a_find_needs_a_valid_control_and_does_not_depend_on_interruptions(bench: Any) -> None:
    sound = simulated_testbed("raft", faults=["partition"], nodes=3, operations=100)
    broken = Planted(sound.core, sound.hello, sound.words, nodes=3, operations=100)
    new = bench.Measurement(None, "a", 1, "", 600.0)
    *_, before, found = new, *islice(bench.search(broken, sound, [], new), MAX_TRIALS)
    assert found.found is not None
    assert next(bench.search(broken, sound, [], before)).by == found.by
    for control, known in ((broken, []), (sound, [found.found])):
        state = next(bench.search(broken, control, known, before))
        assert (state.found, state.not_counted) == (None, {found.found: 1})
    assert next(bench.search(broken, sound, [], replace(found, found=None))).by != found.by
    assert list(bench.search(broken, sound, [], replace(new, cpu_s=600.0))) == []
