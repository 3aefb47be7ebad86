"""Poll every node a few times a second for its role and its process, and record every change in the history.

A `leader` line names the current leader. A `status` line has the answer of one node. The first two equal answers are
recorded: a node may read its role and its term at two different moments, but two equal answers prove that both were
true together. `checker/cluster/polled_status.py` checks them. A status with new `observations` is always recorded, with
only those. While a node's indexes move, or its state is behind its log, about one answer a second is recorded, too. A
`crash` line reports a process that ended without a fault.

With several Raft groups, each has its own `leader` and `status` lines, and a `groups` line has the changes of voters.
One request to each node still serves all groups.
"""

import contextlib
import logging
import re
import threading
import time
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from capsize.cluster.agent.results import ProcessState
from capsize.cluster.cluster import Cluster, Poll, leading
from capsize.cluster.loading.declarative import DescribedSystem
from capsize.cluster.node import Node
from capsize.cluster.runs_images import RunsImages
from capsize.cluster.system import GroupStatus, NodeStatus
from capsize.errors import BackendError, CapsizeError, Refused, StoreError
from capsize.history.cluster.groups import GROUPS
from capsize.history.recorder import Recorder
from capsize.nemesis.active import ActiveFaults
from capsize.supervisor import SupervisedThread
from capsize.waiter import IDLE, Waiter

log = logging.getLogger(__name__)

Leader = tuple[str | None, int | None]
Polls = Mapping[str, Poll | None]

Replica = tuple[str, str | None]
"""A node and one of its groups; None for the node's own status."""
POLL_S = 0.25
SHARED_NS = 100_000_000
"""If a wait has asked a node within this time, its answer is taken instead of a new one."""
CRASH_POLL_S = 1.0
STOP_TIMEOUT_S = 5.0
RECORDED = tuple(name for name in NodeStatus.__dataclass_fields__ if name not in ("observations", "groups"))
MAX_SEEN = 2
"""How often an unchanged answer of a node is recorded."""
INDEXES_EVERY_NS = 900_000_000
GROUPS_PER_INTERVAL = 4
"""A node with more groups has the indexes of each recorded less often."""
NOT_SUPPORTED = re.compile(r"operation not supported|\bE(?:OP)?NOTSUPP?\b", re.IGNORECASE)
"""The error of calls that no FUSE disk can serve, or even see."""


class StatusPoller:
    """Polls each node in its own thread, so a silent node delays no other.

    `current` is the last known leader with its term. `origin_ns` is the start of the test on the monotonic clock.
    """

    def __init__(self, cluster: Cluster, active: ActiveFaults, recorder: Recorder, *, origin_ns: int) -> None:
        self.current: Leader = (None, None)
        self._cluster = cluster
        self._active = active
        self._recorder = recorder
        self._origin_ns = origin_ns
        self._leaders: dict[str | None, Leader] = {}
        self._layouts: dict[str, dict[str, Any]] = {}
        """For each node, the voters and needs of its groups."""
        self._last: dict[Replica, Poll] = {}
        self._times: dict[Replica, int] = {}
        self._recorded: dict[Replica, Poll] = {}
        self._crashed: set[tuple[str, int | None]] = set()
        self._waiter = Waiter()
        self._answers: dict[str, NodeStatus] = {}
        """The statuses of the nodes that answered their last poll."""
        self._lock = threading.Lock()
        self._crash_watch: SupervisedThread | None = None

    def start(self) -> None:
        """Start polling; also after `stop`."""
        waiter = self._waiter = Waiter()
        self._answers.clear()
        self._times = dict.fromkeys(self._times, 0)
        self._crash_watch = SupervisedThread("crashes", self._watch_processes, waiter)
        self._crash_watch.start()
        for node in self._cluster.nodes:
            SupervisedThread(f"poll-{node.name}", self._poll, node.name, waiter).start()

    def stop(self) -> None:
        """Stop polling, and record the last answer of every node. Answers that are under way are dropped."""
        if self._waiter.is_cancelled:
            return
        self._waiter.cancel()
        if self._crash_watch is not None:
            self._waiter.detached().join([self._crash_watch], STOP_TIMEOUT_S, IDLE)
        with self._lock, contextlib.suppress(StoreError):  # kept in the recorder
            for replica, poll in list(self._last.items()):
                if self._times[replica] > MAX_SEEN:
                    self._record(replica, poll, {})

    def _poll(self, name: str, waiter: Waiter) -> None:
        others = [node.name for node in self._cluster.nodes if node.name != name]
        for _ in waiter.ticks(POLL_S):
            try:
                recent = self._cluster.last_polls.get(name)
                if recent is not None and recent.call_ns > time.monotonic_ns() - SHARED_NS:
                    polls: Polls = {name: recent}
                else:
                    polls = self._cluster.polls(without=others)
                with self._lock:
                    if not waiter.is_cancelled:
                        self.hear(polls)
                        self._active.admin.elections.note(*self.current)  # for the trigger `leader`
            except CapsizeError as error:  # the recorder keeps its error; polling continues
                log.debug("the poll of %s failed: %s", name, error)

    def _watch_processes(self, waiter: Waiter) -> None:
        for _ in waiter.ticks(CRASH_POLL_S):
            try:
                self.detect_crashes()
            except CapsizeError as error:  # a host may be lost; the others are still watched
                log.debug("the processes were not checked: %s", error)

    def hear(self, polls: Polls) -> None:
        """Record what these answers have changed. Other nodes keep their last answer."""
        for node, poll in polls.items():
            if poll is None:  # record its next answer: it shows when a restarted node is back
                self._times.update({replica: 0 for replica in self._times if replica[0] == node})
                self._answers.pop(node, None)
                continue
            self._answers[node] = poll.status
            self._note_layout(node, poll.status.groups or {})
            for group, status in _by_group(poll.status):
                self._note((node, group), replace(poll, status=status))
        self._note_leaders()

    def _note_leaders(self) -> None:
        statuses: dict[str | None, dict[str, NodeStatus]] = {group: {} for group in (None, *self._leaders)}
        for node, answer in self._answers.items():
            for group, status in _by_group(answer):
                statuses.setdefault(group, {})[node] = status
        for group, of_group in statuses.items():
            name, term = leading(of_group)
            if (name, term) != self._leaders.get(group, (None, None)):
                self._leaders[group] = name, term
                self._recorder.nemesis("leader", {"leader": name, "term": term, **_tag(group)})
        self.current = self._leaders.get(self._cluster.main_group if len(statuses) > 1 else None, (None, None))

    def _note_layout(self, node: str, groups: Mapping[str, GroupStatus]) -> None:
        """Record the groups that have come to a node, have changed, or have left it."""
        layout = {name: {"voters": sorted(each.voters), "needs": sorted(each.needs)} for name, each in groups.items()}
        before, self._layouts[node] = self._layouts.get(node, {}), layout
        if changes := {name: layout.get(name) for name in before | layout if layout.get(name) != before.get(name)}:
            self._recorder.nemesis(GROUPS, {"node": node, GROUPS: changes})
        for name in before.keys() - layout.keys():
            del self._last[node, name]

    def detect_crashes(self) -> list[str]:
        """Record and return the nodes whose process ended by itself since the last call, not because of a fault."""
        gone = self._find_ended()
        if not gone:
            return []
        again = self._find_ended()  # a fault may have started or ended between the two checks
        crashed: list[str] = []
        for name, state in gone.items():
            if name in again and (name, state.pid) not in self._crashed:
                self._crashed.add((name, state.pid))
                self._record_crash(name, state.pid, state.code)
                crashed.append(name)
        return crashed

    def detect_restart_loops(self) -> None:
        """After the last heal, record a crash of each server that its container restarts again and again."""
        system = self._cluster.system
        if not isinstance(system, RunsImages):
            return

        def check(node: Node) -> None:
            state = node.process()
            if state.alive and not self._active.may_have_ended(node.name) and not system.stays_up(node):
                self._record_crash(node.name, state.pid, system.last_exit_code(node))

        self._cluster.at_once(check)

    def _record_crash(self, name: str, pid: int | None, code: int | None) -> None:
        node = self._cluster.node(name)
        words, lines = self._cluster.crash_output(node), self._cluster.last_lines(node)
        value: dict[str, Any] = {"node": name, "pid": pid, "code": code, "last_words": words, "last_lines": lines}
        system = self._cluster.system_of(node)
        if isinstance(system, DescribedSystem) and (key := system.repeated_entry_key(node)):
            value["repeats"] = key
        with contextlib.suppress(BackendError, Refused):  # the disk is plain, or gone, which the supervisor reports
            if refused := node.disk.refused_calls():
                value |= {"refused_calls": list(refused), "refused_ago_s": round(min(refused.values()), 3)}
            elif "fuse" in self._cluster.backend.capabilities() and NOT_SUPPORTED.search(f"{words}\n{lines}"):
                value["refused_calls"] = ["a call that the kernel does not pass on to it, such as FIEMAP"]
        self._recorder.nemesis("crash", {**value, "watched": self._cluster.is_on_this_machine(node)})
        log.info("the process of %s ended by itself (code %s): %s", name, code, words)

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

    def _note(self, replica: Replica, poll: Poll) -> None:
        """Record the answer of a node, unless the last two were equal, and its indexes only grew and are not due."""
        before = self._last.get(replica)
        self._last[replica] = poll
        shrank = {} if before is None else _find_shrunk_indexes(before.status, poll.status)
        again = before is not None and _same_state(before.status, poll.status) and not shrank
        self._times[replica] = self._times.get(replica, 0) + 1 if again else 1
        known = () if before is None else before.status.observations
        observations = [dict(observation) for observation in poll.status.observations if observation not in known]
        if self._times[replica] <= MAX_SEEN or poll.status.wrong or observations or self._is_due(replica, poll):
            more: dict[str, Any] = {"before": shrank} if shrank else {}
            if before is not None:
                more["last_call_ns"] = before.call_ns - self._origin_ns
            if observations:
                more["observations"] = observations
            self._record(replica, poll, more)

    def _is_due(self, replica: Replica, poll: Poll) -> bool:
        """Return whether the checker needs the indexes of an answer that is like the last ones."""
        recorded, status = self._recorded[replica], poll.status
        intervals = max(1, len(self._layouts.get(replica[0], ())) // GROUPS_PER_INTERVAL)
        if poll.call_ns - recorded.call_ns < intervals * INDEXES_EVERY_NS:
            return False
        is_behind = 0 < (status.applied_index or 0) < max(status.commit_index or 0, status.base_index or 0)
        return is_behind or _indexes(status) != _indexes(recorded.status)

    def _record(self, replica: Replica, poll: Poll, more: Mapping[str, Any]) -> None:
        self._recorded[replica] = poll
        fields = {name: getattr(poll.status, name) for name in RECORDED} | {"wrong": poll.status.wrong or None}
        known = {name: value for name, value in fields.items() if value is not None and value is not False}
        times = {"call_ns": poll.call_ns - self._origin_ns, "return_ns": poll.return_ns - self._origin_ns}
        self._recorder.nemesis("status", {**known, **_tag(replica[1]), "seen": self._times[replica], **times, **more})


def _by_group(status: NodeStatus) -> list[tuple[str | None, NodeStatus]]:
    return [(None, status), *(status.groups or {}).items()]


def _tag(group: str | None) -> dict[str, str]:
    return {} if group is None else {"group": group}


def _same_state(before: NodeStatus, after: NodeStatus) -> bool:
    return (before.role, before.term, before.vote, before.leader) == (after.role, after.term, after.vote, after.leader)


def _indexes(status: NodeStatus) -> tuple[int | None, ...]:
    return status.commit_index, status.applied_index, status.last_index


def _find_shrunk_indexes(before: NodeStatus, after: NodeStatus) -> dict[str, int]:
    """Return the old values of indexes that shrank but must not. The last index may shrink: logs are truncated."""
    pairs = {
        "commit_index": (before.commit_index, after.commit_index),
        "applied_index": (before.applied_index, after.applied_index),
    }
    return {name: old for name, (old, new) in pairs.items() if old is not None and new is not None and new < old}
