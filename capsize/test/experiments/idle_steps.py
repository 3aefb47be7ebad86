"""The steps that must not change the state of an idle cluster. They are made of the session's faults and steps.

Checkers excuse much during a fault, and nothing may be excused here. So these faults get no lines of their own: the
line of the step has their probes.
"""

import contextlib
from collections.abc import Callable, Generator, Mapping, Sequence
from typing import Any

from capsize.checker.survival.stages import SurvivalStep
from capsize.cluster.node import Node
from capsize.errors import BackendError, Declined, Refused, in_words
from capsize.history.json_object import JsonObject
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults.admin_requests import TakeSnapshot, TransferLeadership
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.faults.upgrade import Upgrade
from capsize.test.scenarios.compaction import HOOK_S
from capsize.test.scenarios.manual_nemesis import NotLanded
from capsize.test.scenarios.node_watch import NodeWatch
from capsize.test.scenarios.session import Session

LEADER_S = 2.0
"""How long to wait for a leader. The cluster has just answered, so waiting longer would not help."""
SNAPSHOT_S = 1.0
"""How long a snapshot gets if nothing shows when it is done."""
FAULTS = {
    SurvivalStep.LEADER_CHANGE: TransferLeadership.word,
    SurvivalStep.RESTART: Kill.word,
    SurvivalStep.SNAPSHOT: TakeSnapshot.word,
    SurvivalStep.SNAPSHOT_RESTART: Kill.word,
    SurvivalStep.UPGRADE: Upgrade.word,
}
"""For each step, the name with which --skip-faults leaves it out."""


class Steps:
    """Each step returns the facts for its line.

    It raises Declined if it is impossible, and BackendError if it may have happened only in part.
    """

    def __init__(self, session: Session) -> None:
        self._session, self._cluster = session, session.test.cluster

    def voters(self) -> list[str]:
        """Return the nodes that can lead."""
        return [node.name for node in self._session.voters()]

    def change_leader(self, heirs: Sequence[str], before: Callable[[], object] = bool) -> dict[str, Any]:
        """Let another node lead, one of `heirs` if possible. A kill would mix this step with a restart."""
        session = self._session
        with self._taking(SurvivalStep.LEADER_CHANGE) as facts:
            if not session.has("status"):
                raise Declined("the adapter has no `status`")
            old = session.leader(within_s=LEADER_S)
            others = sorted(session.others(old), key=lambda node: (node.name not in heirs, node.name < old.name))
            session.require(others, f"no node took over from {old.name}")
            before()
            new = session.leadership.replace(old, others[0])
            return facts | {"nodes": [new.name], "old_leader": old.name}

    def snapshot(self, *, may_send: bool) -> dict[str, Any]:
        """Let all nodes take a snapshot: by the hook, or else by filling the log if the step `may_send` commands."""
        session = self._session
        with self._taking(SurvivalStep.SNAPSHOT):
            watches = {node: NodeWatch(session, node) for node in session.nodes}
            if session.has("snapshot"):
                return {"nodes": self._request_snapshots(watches)}
            if not may_send:
                raise Declined("the adapter has no `snapshot`, and further commands would hide an earlier change")
            return {"nodes": self._fill_log(watches)}

    def restart(self, step: SurvivalStep = SurvivalStep.RESTART, before: Callable[[], object] = bool) -> dict[str, Any]:
        """Kill all nodes at once, so that none can hand its memory to the others, and start them again."""
        with self._taking(step) as facts:
            self._require_kept_state()
            before()
            self._restart_by(Kill(self._session.names), "restarted")
            return facts | {"nodes": list(self._session.names)}

    def upgrade(self, wait_for_service: Callable[[Node], object]) -> dict[str, Any]:
        """Upgrade the remaining nodes, one at a time."""
        with self._taking(SurvivalStep.UPGRADE) as facts:
            self._require_kept_state()
            pending = [node for node in self._session.nodes if node.name not in self._cluster.upgraded]
            for node in pending:
                self._restart_by(Upgrade((node.name,)), "upgraded")
                wait_for_service(node)
            return facts | {"nodes": [node.name for node in pending]}

    @contextlib.contextmanager
    def _taking(self, step: SurvivalStep) -> Generator[dict[str, Any]]:
        """Yield facts that get the probes of the step's faults."""
        test, probes = self._session.test, list[dict[str, Any]]()
        if FAULTS[step] in test.config.skipped_faults:
            raise Declined(f"--skip-faults names {FAULTS[step]}")

        def keep_probe(fault: str, line: Mapping[str, Any]) -> None:
            if line["phase"] == "probe":
                probes.append({"fault": fault, "landed": line["landed"], "detail": line["detail"]})
                test.poller.detect_crashes()  # the heal of an upgrade starts its node again

        test.poller.detect_crashes()  # a restart would hide them
        try:
            with self._session.playing(None, test.nemesis.next_number(), test.waiter, keep_probe):
                yield {"probes": probes}
        except (NotLanded, Refused) as reason:
            raise Declined(str(reason)) from None

    def _request_snapshots(self, watches: Mapping[Node, NodeWatch]) -> list[str]:
        """Ask all nodes for a snapshot through the hook; return the nodes that accepted.

        Unlike `Session.snapshot`, this never sends a command, because the answers before and after it are compared.
        """
        session = self._session
        results = self._cluster.at_once(lambda node: session.test.active.admin.snapshot(node.name))
        refusals = {name: result for name, result in results.items() if isinstance(result, Exception)}
        accepted = {node.name: watch for node, watch in watches.items() if node.name not in refusals}
        if not accepted:
            raise Declined(f"the system refused it: {in_words(next(iter(refusals.values())))}")
        if all(watch.can_tell for watch in accepted.values()):
            session.until(lambda: all(watch.evidence() for watch in accepted.values()), HOOK_S, "a snapshot")
        else:
            session.sleep(SNAPSHOT_S)
        return list(accepted)

    def _fill_log(self, watches: Mapping[Node, NodeWatch]) -> list[str]:
        """Fill the log until the nodes take snapshots; return the nodes that took one.

        All nodes get the same entries, so most take their snapshot at the same time as the first node.
        """
        session, taken = self._session, list[str]()
        for node, watch in watches.items():
            try:
                if not watch.can_tell:
                    raise Refused("no snapshot would show: add base_index to the status, or use --disk fuse")
                if not (taken and watch.evidence()) and session.compaction.snapshot(node) is None:
                    raise NotLanded(session.compaction.why_none or f"{node.name} showed no snapshot")
                taken.append(node.name)
            except NotLanded, Refused:
                if not taken:
                    raise
        return taken

    def _require_kept_state(self) -> None:
        cluster, system = self._cluster, self._cluster.system
        reasons = [
            system.unfair.get("restarts"),
            system.unfair.get("processes"),
            system.refuses(cluster.backend.name).get("processes"),
            *cluster.at_once(system.forgets).values(),
        ]
        for reason in reasons:
            if isinstance(reason, str) and reason:
                raise Declined(reason)

    def _restart_by(self, fault: Fault, done: str) -> None:
        """Restart nodes by injecting and healing `fault`.

        If a node starts and then exits by itself, the restart has worked. That is a crash of the server, not a
        BackendError.
        """
        nemesis = self._session.nemesis
        injected = nemesis.begin(fault)
        try:
            nemesis.heal(nemesis.confirm(injected))
        except NotLanded as reason:
            if "intend" not in injected.phases or self._session.waiter.is_cancelled:
                raise
            errors = JsonObject.of(injected.phases.get("heal")).child("detail").child("errors")
            if not injected.landed or errors or not self._session.test.poller.detect_crashes():
                why = "; ".join(f"{node}: {error}" for node, error in errors.items()) or reason
                raise BackendError(f"the nodes could not be {done}: {why}") from None
