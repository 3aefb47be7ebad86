"""`bench/quirks.py` continues a series, and counts only what it has measured."""

import importlib
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]


@pytest.mark.slow
def test_a_series_continues_and_skips_what_cannot_be_simulated(monkeypatch, tmp_path, capsys):
    monkeypatch.syspath_prepend(ROOT / "bench")
    bench = importlib.import_module("quirks")
    monkeypatch.setattr(bench, "SIMULATED_RUNS", 1)
    monkeypatch.setattr(bench, "MUTANT_RUNS", 0)
    figures = tmp_path / "figures.jsonl"
    words = ["quirks.py", "--series", "a", "--only", "simulated", "--figures", str(figures), "requests.rate_limit"]
    for more in ([], ["status.none"]):
        monkeypatch.setattr("sys.argv", [*words, *more])
        assert bench.main() == 0
    assert len(figures.read_text().splitlines()) == 2
    *_, impossible, sums = capsys.readouterr().out.splitlines()
    assert "cannot be simulated" in impossible
    assert sums == "| right verdict | 1 of 1 | not measured | 0 of 1 | not measured |"
