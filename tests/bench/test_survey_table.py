"""The docs show the survey's recorded runs."""

import importlib
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]


@pytest.mark.slow
def test_the_table_of_the_docs_is_that_of_the_figures(monkeypatch, capsys):
    monkeypatch.syspath_prepend(ROOT / "bench")
    monkeypatch.setattr("sys.argv", ["survey.py"])
    assert importlib.import_module("survey").main() == 0
    assert f"\n\n{capsys.readouterr().out}\n" in (ROOT / "examples" / "survey" / "README.md").read_text()
