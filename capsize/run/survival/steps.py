"""The steps that must not change the state of an idle cluster. They are no faults: no schedule has them."""

from __future__ import annotations

import contextlib
import signal
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from capsize.checker.survival.stages import Step
from capsize.cluster.cluster import Cluster
from capsize.cluster.node import Node
from capsize.errors import BackendError, Declined, in_words
from capsize.nemesis.faults.admin_requests import REPORTED_WITHIN_S, TakeSnapshot, TransferLeadership
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.faults.upgrade import Downgrade, Upgrade
from capsize.run.plan.planner import RunPlan
from capsize.waiter import Waiter

POLL_S = 0.1
SNAPSHOT_S = 1.0
"""How long a snapshot gets if no status shows when it is done."""
FAULTS = {
    Step.LEADER_CHANGE: TransferLeadership.word,
    Step.RESTART: Kill.word,
    Step.SNAPSHOT: TakeSnapshot.word,
    Step.SNAPSHOT_RESTART: Kill.word,
    Step.UPGRADE: Upgrade.word,
}
"""For each step, the name with which --skip-faults leaves it out."""


def with_upgrade_postponed(plan: RunPlan) -> RunPlan:
    """Return a plan that upgrades only one node during the load, if some query has no model.

    Nothing checks the answers to such a query under load, so the other nodes are upgraded when the cluster is idle.
    """
    steps = plan.schedule.steps
    if all(rule.is_checked_under_load for rule in plan.workload.query_rules.values()) or plan.config.schedule:
        return plan
    if any(isinstance(step.fault, Downgrade) for step in steps):
        return plan
    kept = tuple(step for step in steps if not isinstance(step.fault, Upgrade) or step.nth == 0)
    return replace(plan, schedule=replace(plan.schedule, steps=kept))


class Steps:
    """Takes the steps on one cluster. `wait_for_service` returns when the cluster answers, or has had its time."""

    def __init__(
        self, plan: RunPlan, cluster: Cluster, waiter: Waiter, wait_for_service: Callable[[Node], object]
    ) -> None:
        self._config, self._cluster, self._waiter = plan.config, cluster, waiter
        self._hooks = cluster.system.capabilities()
        self._wait_for_service = wait_for_service

    def take(self, step: Step, before_restart: Callable[[], object] = bool) -> dict[str, Any]:
        """Take a step, and return the facts for its line. Raises Declined, with the reason, if it is impossible."""
        if FAULTS[step] in self._config.skipped_faults:
            raise Declined(f"--skip-faults names {FAULTS[step]}")
        if step is Step.LEADER_CHANGE:
            return self._change_leader()
        if step is Step.SNAPSHOT:
            return self._snapshot()
        self._require_kept_state()
        if step is Step.UPGRADE:
            return self._upgrade()
        before_restart()
        return self._restart()

    def leader(self, without: tuple[str, ...] = ()) -> Node | None:
        """Return the leader, if the nodes report one."""
        return self._cluster.leader(without=without)[0] if "status" in self._hooks else None

    def _wait(self, holds: Callable[[], object], timeout_s: float, reason: str) -> None:
        self._waiter.until(holds, timeout_s, reason, every_s=POLL_S)

    def _change_leader(self) -> dict[str, Any]:
        """Ask for a transfer, or else pause the leader. A kill would mix this step with a restart."""
        cluster, old = self._cluster, self.leader()
        if old is None:
            raise Declined(
                "no node reported that it leads" if "status" in self._hooks else "the adapter has no `status`"
            )
        heirs = [name for name in cluster.groups.voters(cluster.main_group) if name != old.name]
        if heirs and "transfer_leadership" in self._hooks:
            heir = next((name for name in heirs if name > old.name), heirs[0])
            with contextlib.suppress(Exception):  # the adapter may raise anything; a pause does it, too
                cluster.system_of(old).transfer_leadership(old, cluster.node(heir))
                self._wait(lambda: self.leader((old.name,)), REPORTED_WITHIN_S, "a new leader")
        if len(heirs) > 1 and self.leader((old.name,)) is None:
            old.signal(signal.SIGSTOP)
            try:
                self._wait(lambda: self.leader((old.name,)), self._config.recovery_timeout_s, "a new leader")
            finally:
                old.signal(signal.SIGCONT)
        new = self.leader((old.name,))
        if new is None:
            raise Declined(f"no node took over from {old.name}")
        return {"nodes": [new.name], "old_leader": old.name}

    def _snapshot(self) -> dict[str, Any]:
        cluster = self._cluster
        if "snapshot" not in self._hooks:
            raise Declined("the adapter has no `snapshot`")
        before = self._bases()
        results = cluster.at_once(lambda node: cluster.system_of(node).snapshot(node))
        errors = {name: result for name, result in results.items() if isinstance(result, Exception)}
        nodes = [name for name in results if name not in errors]
        if not nodes:
            raise Declined(f"the system refused it: {in_words(next(iter(errors.values())))}")
        if before:
            self._wait(lambda: not self._bases().items() & before.items(), REPORTED_WITHIN_S, "a snapshot")
        else:
            self._waiter.sleep(SNAPSHOT_S, "a snapshot")
        return {"nodes": nodes}

    def _bases(self) -> dict[str, int]:
        statuses = filter(None, self._cluster.statuses().values()) if "status" in self._hooks else ()
        return {status.node: status.base_index for status in statuses if status.base_index is not None}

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

    def _restart(self) -> dict[str, Any]:
        """Kill all nodes at once, so that none can hand its memory to the others."""
        actions: list[Callable[[Node], object]] = [lambda node: node.kill(), self._cluster.restart]
        for action in actions:
            for name, result in self._cluster.at_once(action).items():
                if isinstance(result, Exception):
                    raise BackendError(f"{name} could not be restarted: {in_words(result)}")
        return {"nodes": [node.name for node in self._cluster.nodes]}

    def _upgrade(self) -> dict[str, Any]:
        cluster = self._cluster
        pending = [node for node in cluster.nodes if node.name not in cluster.upgraded]
        for node in pending:
            self._stop(node)
            cluster.switch(node, upgraded=True)
            cluster.restart(node)
            self._wait_for_service(node)
        return {"nodes": [node.name for node in pending]}

    def _stop(self, node: Node) -> None:
        node.signal(signal.SIGTERM)
        self._wait(lambda: not node.process().alive, Upgrade.grace_s, "a node to stop")
