"""The service of each Raft group that holds keys of the workload, counted and probed like that of a whole cluster."""

import threading
from collections.abc import Callable

from capsize.history.operation import Invocation, Outcome
from capsize.history.recorder import Recorder
from capsize.test.clients.group_load import GroupLoad
from capsize.test.liveness.write_probes import Probes
from capsize.test.monitors.key_groups import KeyGroups
from capsize.workloads.framework.kept_keys import KeptKeys


class GroupProbes:
    """`whole` are the probes of the cluster; `make` returns new ones for a group."""

    def __init__(self, whole: Probes, recorder: Recorder, make: Callable[[str], Probes]) -> None:
        self.whole = whole
        self.keys = KeyGroups(whole.cluster, recorder, self._forget)
        self._make = make
        self._probes: dict[str, tuple[Probes, set[str]]] = {}
        """For each group its probes, and all voters that it has had since they were made."""
        self._lock = threading.Lock()
        kept = KeptKeys()
        self._load = GroupLoad(whole.cluster.groups, recorder, kept)
        if whole.cluster.groups.are_named:
            if whole.clients is not None:
                whole.clients.workload.kept_keys = kept
            recorder.listeners.append(self._count)
            self.keys.start()

    def current(self) -> list[Probes]:
        """Return the probes of each group in use, then those of the whole cluster."""
        with self._lock:
            known = list(self._probes.items())
        current: list[Probes] = []
        for group, (probes, earlier_voters) in known:
            voters = set(self.whole.cluster.groups.voters(group))
            if voters and earlier_voters - voters:
                self._forget(group)
                continue
            earlier_voters.update(voters)
            probes.choice.key = self.keys.probe_keys.get(group, probes.choice.key)
            current.append(probes)
        return [*current, self.whole]

    def look_up_again(self, probes: Probes) -> None:
        """Have the keys of these probes looked up: they may fail because a key has moved to a group without quorum."""
        if probes.group is not None:
            spare = probes.choice.key
            if spare is not None and (change := probes.cluster.probe_requests.change(1, spare)):
                self.keys.look_up(change.key)
            if probes.reads.last_request is not None:
                self.keys.look_up(probes.reads.last_request.key)

    def close(self) -> None:
        """Record nothing more."""
        self.keys.stop()
        for probes in self.current():
            probes.close()

    def _count(self, op: Invocation, node: str, outcome: Outcome, error: str, not_leader: bool) -> None:
        group = self.keys.group_of(op.key)
        if group is None:
            return
        with self._lock:
            if group not in self._probes:
                self._probes[group] = self._make(group), set()
                self._probes[group][0].numbers = self.whole.numbers
            probes, _ = self._probes[group]
        probes.count(op, node, outcome, error, not_leader)
        if not probes.duties.is_read(op):
            self._load.note_change(op.key, group, probes.clock.now_ns())

    def _forget(self, group: str) -> None:
        """Begin anew with a group that has lost a key or a voter: it need not serve again what it has served."""
        with self._lock:
            forgotten = self._probes.pop(group, None)
        if forgotten is not None:
            forgotten[0].close()
