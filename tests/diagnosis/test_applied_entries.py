"""Entries that had no effect on some node."""

from types import SimpleNamespace
from typing import Any

from capsize.diagnosis.traces.apply import Applied, _Applications, _skipped
from capsize.trace.events import Entry


def applied(client: str, *, changed: bool, index: int = 7) -> Applied:
    entry = Entry(index, 1, client, cid=client, seq=1)
    return Applied(index, entry, "0x1", changed)


def skipped(*entries: Applied) -> str:
    traces: Any = SimpleNamespace(files=["n1"], whole_run=lambda kinds: [])
    applications: Any = _Applications(traces)
    applications.of = lambda node: entries
    return _skipped(applications)


def test_an_entry_that_changed_the_same_data_at_another_time_was_skipped() -> None:
    assert skipped(applied("c1", changed=True), applied("c1", changed=False))


def test_another_entry_at_the_same_index_after_a_restore_was_not_skipped() -> None:
    assert not skipped(applied("c1", changed=True), applied("c2", changed=False))


def test_a_request_that_had_taken_effect_before_was_not_skipped() -> None:
    first = applied("c1", changed=True, index=5)
    assert not skipped(first, applied("c1", changed=True), applied("c1", changed=False))
