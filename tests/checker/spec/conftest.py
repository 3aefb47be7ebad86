import pytest

from capsize.checker.spec import rehearsal


@pytest.fixture(autouse=True)
def short_rehearsal(monkeypatch):
    """No verdict may rest on the rehearsal, and a whole one for each small class would take most of the time."""
    monkeypatch.setattr(rehearsal, "WALKS", 1)
    monkeypatch.setattr(rehearsal, "STEPS", 40)
    monkeypatch.setattr(rehearsal, "REPEATS", 12)
