"""`bench/sound_systems.py` continues after an interruption, and counts each verdict."""

import importlib
import json
from pathlib import Path
from types import SimpleNamespace

from virtual_time import VirtualWaiter

ROOT = Path(__file__).resolve().parents[2]


def test_only_the_missing_runs_are_made_and_all_are_counted(monkeypatch, tmp_path, capsys):
    monkeypatch.syspath_prepend(ROOT / "bench")
    bench = importlib.import_module("sound_systems")
    verdicts = {102: "unknown", 103: False}
    monkeypatch.setattr(bench, "SYSTEMS", {"reference": bench.SYSTEMS["reference"]})
    monkeypatch.setattr(bench, "SEEDS", (101, *verdicts))
    monkeypatch.setattr(bench, "make_run", lambda config, *_: {"seed": config.seed, "valid": verdicts[config.seed]})
    figures = tmp_path / "figures.jsonl"
    figures.write_text(json.dumps({"system": "reference", "seed": 101, "valid": True, "seconds": 40.0}) + "\n")
    monkeypatch.setattr("sys.argv", ["sound_systems.py", "--figures", str(figures)])
    assert bench.main() == 0
    assert [run["seed"] for run in bench.recorded(figures)] == [101, 102, 103]
    assert capsys.readouterr().out.splitlines()[-1].startswith("| reference | 1 | 1 | 1 |")


def test_two_versions_are_compared_on_the_seeds_that_both_pass(monkeypatch, tmp_path):
    monkeypatch.syspath_prepend(ROOT / "bench")
    bench, clock = importlib.import_module("sound_systems"), VirtualWaiter()

    def make_run(config, name, store, python):
        is_other = Path(python).is_relative_to(tmp_path)
        clock.advance(100 if is_other else 20 * config.seed)
        return {"valid": is_other or config.seed > 1}

    monkeypatch.setattr(bench, "make_run", make_run)
    monkeypatch.setattr(bench, "time", SimpleNamespace(monotonic=clock.now_s))
    *runs, ratio = bench.compare(tmp_path, tmp_path, "reference", (1, 2, 3))
    assert (len(runs), ratio) == (6, "reference: 50.0 s against 100.0 s, mean of 2; ratio 0.50")
