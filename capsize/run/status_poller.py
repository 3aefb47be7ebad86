"""Poll every node a few times a second for its role and its process, and record every change in the history.

A `leader` line names the current leader. A `status` line has the answer of one node. The first two equal answers are
recorded: a node may read its role and its term at two different moments, but two equal answers prove that both were
true together. `checker/cluster/polled_status.py` checks them. A status with new `observations` is always recorded, with
only those. A `crash` line reports a process that ended without a fault.
"""

from __future__ import annotations

import contextlib
import logging
import threading
from collections.abc import Mapping
from dataclasses import asdict, replace
from typing import Any

from capsize.cluster.agent.results import ProcessState
from capsize.cluster.cluster import Cluster, Poll, leading
from capsize.cluster.system import NodeStatus
from capsize.errors import StoreError
from capsize.history.recorder import Recorder
from capsize.nemesis.active import ActiveFaults

log = logging.getLogger(__name__)

Leader = tuple[str | None, int | None]
Polls = Mapping[str, Poll | None]

POLL_S = 0.25
CRASH_EVERY = 4
"""Processes are checked only in every fourth round."""
MAX_SEEN = 2
"""How often an unchanged answer of a node is recorded."""


class StatusPoller:
    """A thread that polls the cluster. `current` is the last known leader with its term.

    `origin_ns` is the start of the run on the machine's monotonic clock.
    """

    def __init__(self, cluster: Cluster, active: ActiveFaults, recorder: Recorder, *, origin_ns: int) -> None:
        self.current: Leader = (None, None)
        self._cluster = cluster
        self._active = active
        self._recorder = recorder
        self._origin_ns = origin_ns
        self._last: dict[str, Poll] = {}
        self._times: dict[str, int] = {}
        self._crashed: set[tuple[str, int | None]] = set()
        self._ending = threading.Event()
        self._thread = threading.Thread(target=self._poll, name="status-poller", daemon=True)

    def start(self) -> None:
        """Start polling."""
        self._thread.start()

    def stop(self) -> None:
        """Stop polling, and record the last answer of every node. Waits up to 5 s for the poll that is under way."""
        if self._ending.is_set():
            return
        self._ending.set()
        if self._thread.ident is not None:
            self._thread.join(5.0)
        with contextlib.suppress(StoreError):  # kept in the recorder
            for name, poll in self._last.items():
                if self._times[name] > MAX_SEEN:
                    self._record(poll, {})

    def _poll(self) -> None:
        rounds = 0
        while not self._ending.wait(POLL_S):
            rounds += 1
            try:
                self.hear(self._cluster.polls())
                self._active.admin.elections.note(*self.current)  # for the trigger `leader`
                if rounds % CRASH_EVERY == 0:
                    self.detect_crashes()
            except Exception as error:  # faults may keep the cluster from answering; polling continues
                log.debug("the poll failed: %s", error)

    def hear(self, polls: Polls) -> None:
        """Record what changed in one round of answers."""
        for node, poll in polls.items():
            if poll is not None:
                self._note(poll)
            elif node in self._times:  # record its next answer: it shows when a restarted node is back
                self._times[node] = 0
        name, term = leading({name: None if poll is None else poll.status for name, poll in polls.items()})
        if (name, term) != self.current:
            self.current = name, term
            self._recorder.nemesis("leader", {"leader": name, "term": term})

    def detect_crashes(self) -> list[str]:
        """Record and return the nodes whose process ended by itself since the last look, not because of a fault."""
        gone = self._find_ended()
        if not gone:
            return []
        again = self._find_ended()  # a fault may have started or ended between the two looks
        crashed: list[str] = []
        for name, state in gone.items():
            if name in again and (name, state.pid) not in self._crashed:
                self._crashed.add((name, state.pid))
                node = self._cluster.node(name)
                words, lines = self._cluster.crash_output(node), self._cluster.last_lines(node)
                value = {"node": name, "pid": state.pid, "code": state.code, "last_words": words, "last_lines": lines}
                self._recorder.nemesis("crash", value)
                log.info("the process of %s ended by itself (code %s): %s", name, state.code, words)
                crashed.append(name)
        return crashed

    def _find_ended(self) -> dict[str, ProcessState]:
        free = {name for name in self._active.names if not self._active.may_have_ended(name)}
        free -= self._cluster.emptied  # capsize ended them, and they stay down until they are members again
        states = self._cluster.at_once(lambda node: node.process())
        return {
            name: state
            for name, state in states.items()
            if not isinstance(state, Exception)
            and not state.alive
            and name in free
            and not self._active.may_have_ended(name)
        }

    def _note(self, poll: Poll) -> None:
        """Record the answer of a node, unless the last two were equal and its indexes only grew."""
        name = poll.status.node
        before = self._last.get(name)
        self._last[name] = poll
        shrank = {} if before is None else _find_shrunk_indexes(before.status, poll.status)
        again = before is not None and _same_state(before.status, poll.status) and not shrank
        self._times[name] = self._times.get(name, 0) + 1 if again else 1
        known = () if before is None else before.status.observations
        observations = [dict(observation) for observation in poll.status.observations if observation not in known]
        if self._times[name] <= MAX_SEEN or poll.status.wrong or observations:
            more: dict[str, Any] = {"before": shrank} if shrank else {}
            if before is not None:
                more["last_call_ns"] = before.call_ns - self._origin_ns
            if observations:
                more["observations"] = observations
            self._record(poll, more)

    def _record(self, poll: Poll, more: Mapping[str, Any]) -> None:
        fields = asdict(replace(poll.status, observations=()))
        known = {name: value for name, value in fields.items() if value is not None and value is not False}
        del known["observations"]
        if not poll.status.wrong:
            del known["wrong"]
        times = {"call_ns": poll.call_ns - self._origin_ns, "return_ns": poll.return_ns - self._origin_ns}
        self._recorder.nemesis("status", {**known, "seen": self._times[poll.status.node], **times, **more})


def _same_state(before: NodeStatus, after: NodeStatus) -> bool:
    return (before.role, before.term, before.vote, before.leader) == (after.role, after.term, after.vote, after.leader)


def _find_shrunk_indexes(before: NodeStatus, after: NodeStatus) -> dict[str, int]:
    """Return the old values of indexes that shrank but must not. The last index may shrink: logs are truncated."""
    pairs = {
        "commit_index": (before.commit_index, after.commit_index),
        "applied_index": (before.applied_index, after.applied_index),
    }
    return {name: old for name, (old, new) in pairs.items() if old is not None and new is not None and new < old}
