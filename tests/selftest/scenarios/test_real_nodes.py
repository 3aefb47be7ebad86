"""Directed scenarios on real nodes, as far as failpoints reach: what the traces say happened, step by step."""

from pathlib import Path

import pytest
from retry import Inconclusive, expect_verdict

from capsize.analysis import raft_checks
from capsize.analysis.analyze import check_stored_run
from capsize.config import RunConfig
from capsize.history import load_history
from capsize.test.runner import Finished, run
from capsize.trace.causality import causal_order
from capsize.trace.events import Entry, TraceEvent, parse_trace
from capsize.trace.packed import open_trace

pytestmark = [pytest.mark.slow, pytest.mark.realtime]


def traced(folder: Path) -> list[TraceEvent]:
    """Return the events of a run's nodes, causes first."""
    traces: list[list[TraceEvent]] = []
    for path in sorted(folder.glob("nodes/*/trace.jsonl")):
        with open_trace(path) as lines:
            traces.append(list(parse_trace(lines, name=str(path))))
    return list(causal_order(traces))


def deaths_of_leaders(events: list[TraceEvent]) -> list[tuple[TraceEvent, Entry]]:
    """Return the restart of each node that died as leader, with the client's entry that it appended last.

    On a busy machine an election can come between arming and appending: the entry is then another leader's, or empty.
    """
    found: list[tuple[TraceEvent, Entry]] = []
    for death in (event for event in events if event.ev == "recover" and event.inc > 1):
        before = [event for event in events if event.node == death.node and event.inc == death.inc - 1]
        led = {event.state.term for event in before if event.ev == "become_leader"}
        if led and (entry := last_append(before)).term in led and entry.session is not None:
            found.append((death, entry))
    return found


@pytest.fixture(scope="module")
def crashed(tmp_path_factory: pytest.TempPathFactory) -> Finished:
    """A run in which leaders die right after appending."""
    config = RunConfig(
        seed=3, workload="kv", faults=("crash-after-append",), nodes=3, time_limit_s=6.0, backend="local", rate=60.0,
        options={"election_timeout_ms": "300-600"},
    )  # fmt: skip
    finished = run(config, tmp_path_factory.mktemp("store"))
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)  # here, so that a retry makes a new run
    events = traced(finished.folder)
    restarts = [event for event in events if event.ev == "recover" and event.inc > 1]
    assert restarts, "no node died"
    if not deaths_of_leaders(events):
        raise Inconclusive("each node that died had lost an election after its failpoint was armed")
    return finished


def test_a_leader_that_dies_after_appending_before_any_follower_responds_loses_nothing_that_was_told(
    crashed: Finished,
) -> None:
    """The entry is on the leader's disk at most, no client got an answer, and the cluster goes on.

    The core syncs before it sends: at the failpoint no AppendEntries with the entry has left.
    """
    events = traced(crashed.folder)
    for death, alone in deaths_of_leaders(events):
        held = [
            event for event in events
            if event.node != death.node and event.ev == "append" and alone in event.entries()
        ]  # fmt: skip
        after = [event for event in held if events.index(event) > events.index(death)]
        assert held == after, f"{alone} had reached {held[0].node} before {death.node} died"


def test_its_client_was_not_told_that_it_was_done(crashed: Finished) -> None:
    """Raft paper §8: the outcome is unknown, unless the command was sent again with its request id, and succeeded."""
    history = load_history(crashed.folder / "history.jsonl")
    unanswered = [each for each in history if each.outcome == "info" or (each.meta or {}).get("sent_again")]
    deaths = deaths_of_leaders(traced(crashed.folder))
    assert len(unanswered) >= len(deaths), "every leader that died held a write that a client waited for"


def last_append(events: list[TraceEvent]) -> Entry:
    """Return the last entry that a node appended before it died."""
    return next(event for event in reversed(events) if event.ev == "append").entries()[-1]


def test_long_traces_are_checked_from_their_files_and_the_verdict_is_the_same(
    crashed: Finished, monkeypatch: pytest.MonkeyPatch
) -> None:
    held = check_stored_run(crashed.folder)
    monkeypatch.setattr(raft_checks, "MAX_HELD_BYTES", 0)
    assert check_stored_run(crashed.folder).to_json() == held.to_json()
