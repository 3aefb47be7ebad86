"""Entries that had no effect on some node."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

from capsize.diagnosis.traces.apply import Applied, _skipped
from capsize.trace.events import Entry


def applied(client: str, *, changed: bool) -> Applied:
    entry = Entry(7, 1, client, cid=client, seq=1)
    return Applied(7, entry, "0x1", changed)


def skipped(*entries: Applied) -> str:
    traces = SimpleNamespace(files=["n1"])
    applications: Any = SimpleNamespace(everywhere=entries, traces=traces, of=lambda node: entries)
    return _skipped(applications)


def test_an_entry_that_changed_the_same_data_at_another_time_was_skipped() -> None:
    assert skipped(applied("c1", changed=True), applied("c1", changed=False))


def test_another_entry_at_the_same_index_after_a_restore_was_not_skipped() -> None:
    assert not skipped(applied("c1", changed=True), applied("c2", changed=False))
