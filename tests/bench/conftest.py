"""The tests run beside each other, so the benchmarks are shown a machine without other work."""

import importlib
from pathlib import Path

import pytest


@pytest.fixture(autouse=True)
def other_load(monkeypatch):
    monkeypatch.syspath_prepend(Path(__file__).resolve().parents[2] / "bench")
    module = importlib.import_module("other_load")
    monkeypatch.setattr(module, "list_processes", list)
    monkeypatch.setattr(module, "stolen_seconds", lambda: 0.0)
    return module
