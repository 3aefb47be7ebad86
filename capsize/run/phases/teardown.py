"""The steps after the last fault: wait for recovery, compare replicas, dump logs, remove the cluster."""

import contextlib
import json
import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from capsize.checker.cluster.replica_digests import STILL_S
from capsize.checker.cluster.trouble import STARVED_CPUS
from capsize.cluster.backends.backend import Backend
from capsize.cluster.cluster import Cluster
from capsize.cluster.node import Node
from capsize.errors import BackendError, CapsizeError, in_words
from capsize.history.masked_files import mask_files
from capsize.history.recorder import Recorder
from capsize.history.store import RAFT_LOG
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.faults.membership import MembershipNotes
from capsize.run.monitors.status_poller import StatusPoller
from capsize.text.progress_lines import warning
from capsize.waiter import Waiter

logger = logging.getLogger(__name__)

POLL_S = 0.1
REPLICAS_S = 10.0
REPLICAS_AGAIN_S = 0.3


def unreachable(cluster: Cluster) -> list[str]:
    """Return a sentence for each node that capsize cannot reach: its host, its agent or Docker is gone."""
    states = cluster.at_once(lambda node: node.process())
    reasons = {name: str(state) for name, state in states.items() if isinstance(state, Exception)}
    return [reason if reason.startswith(name) else f"{name}: {reason}" for name, reason in reasons.items()]


def recover(
    cluster: Cluster,
    recorder: Recorder,
    poller: StatusPoller,
    *,
    within_s: float,
    waiter: Waiter,
    log: Callable[[str], object],
    on_poll: Callable[[], object] = lambda: None,
    is_hopeless: Callable[[], bool] = bool,
) -> None:
    """Restart processes that ended by themselves, and wait until the cluster has a leader.

    If it has none after `within_s`, that is recorded. `on_poll` is called a few times a second meanwhile, and the wait
    ends as soon as it `is_hopeless`.
    """
    poller.detect_crashes()
    for name, state in cluster.at_once(lambda node: node.process()).items():
        if isinstance(state, Exception) or state.alive or name in cluster.emptied:
            continue
        log(warning(f"the process of {name} ended by itself (code {state.code}); restarting it"))
        try:
            cluster.restart(cluster.node(name))
        except CapsizeError as error:
            log(warning(f"{name} could not be restarted: {error}"))
    if "status" not in cluster.system.capabilities():
        return

    def is_decided() -> bool:
        on_poll()
        return cluster.leader()[0] is not None or is_hopeless()

    if not waiter.until(is_decided, within_s, "a leader", every_s=POLL_S) and not waiter.is_cancelled:
        recorder.phase("not-recovered", within_s=round(within_s))


def detect_starvation(cluster: Cluster, recorder: Recorder) -> None:
    """Record the first host that has hardly any free CPU: there, missing answers are not the system's fault."""
    looked: set[str] = set()
    for node in cluster.nodes:
        with contextlib.suppress(BackendError):  # `unreachable` reports lost nodes
            if node.boot in looked:  # nodes of one machine share its processors
                continue
            looked.add(node.boot)
            cpus = node.agent.limits.burn(1.0)
            if cpus < STARVED_CPUS:
                recorder.nemesis("starved", {"node": node.name, "cpus": round(cpus, 3)})
                return


def record_refused_members(active: ActiveFaults, recorder: Recorder) -> None:
    """Record the removed nodes that the system refused to take back; `checker/cluster/readmission.py` checks them."""
    refused = active.notes(MembershipNotes).refused
    if not refused:
        return
    leader, _ = active.admin.leader()
    down = [name for name in active.names if name not in refused and not is_running(active.node(name))]
    for name, answer in refused.items():
        value = {"node": name, "leader": leader, "error": answer, "tried_s": active.admin.timeout_s, "down": down}
        recorder.nemesis("member-refused", value)


def is_running(node: Node) -> bool:
    """Return whether the node's process is known to be alive."""
    try:
        return node.process().alive
    except BackendError:  # its host is lost
        return False


def compare_replicas(
    cluster: Cluster,
    recorder: Recorder,
    *,
    waiter: Waiter,
    within_s: float = REPLICAS_S,
    recovery_s: float = 0.0,
) -> None:
    """Wait until all replicas have the same index and digest, at most `within_s`, and record them as `replicas`.

    Replicas catch up and compact at different times, so only a difference that lasts counts. A replica that is behind
    and stands still has `recovery_s` to catch up, if that is longer. `checker/cluster/replica_digests.py` checks the
    line. Does nothing if the system has no replica().
    """
    if "replica" not in cluster.system.capabilities():
        return
    began = waiter.now_s()
    farthest: int | None = None
    behind: dict[str, Behind] = {}
    differences = 0
    while True:
        at = farthest
        answers = cluster.at_once(lambda node, at=at: cluster.system_of(node).replica(node, at))  # type: ignore[misc]
        if cluster.groups.are_named:  # other nodes need not have a replica of the main group
            answers = {name: answers[name] for name in cluster.groups.voters(cluster.main_group)}
        states = {name: answer for name, answer in answers.items() if not isinstance(answer, Exception)}
        failed = {name: str(answer) for name, answer in answers.items() if isinstance(answer, Exception)}
        if len(set(states.values())) > len({index for index, _ in states.values()}):
            differences += 1
        else:
            differences = 0
        alike = not failed and len(set(states.values())) == 1
        if alike and at is not None:
            behind = {}
            break
        if at is not None:
            behind = _behind(cluster, at, states, behind, waiter)
        waited_s = waiter.now_s() - began
        stuck = any(waiter.now_s() - replica.since >= STILL_S for replica in behind.values())
        limit_s = max(within_s, recovery_s) if stuck else within_s
        if differences == 1:  # ask once more
            limit_s += STILL_S
        if waited_s >= limit_s:
            break
        pause_s = 0.0 if at is None else REPLICAS_AGAIN_S  # the first answers only tell how far to compare
        if not waiter.sleep(pause_s, "the replicas to agree"):
            behind = {}
            break
        farthest = max((index for index, _ in states.values()), default=farthest)
    value: dict[str, Any] = {"states": {name: list(state) for name, state in sorted(states.items())}}
    if differences == 1:
        value["differed_once"] = True
    if failed:
        value["failed"] = failed
    if behind:
        value["farthest"], value["waited_s"] = farthest, round(waiter.now_s() - began, 1)
        value["behind"] = {
            name: {"at": replica.at, "still_s": round(waiter.now_s() - replica.since, 1)}
            for name, replica in behind.items()
        }
        detect_starvation(cluster, recorder)
    recorder.nemesis("replicas", value)


@dataclass(frozen=True, slots=True)
class Behind:
    """A replica that has not reached the farthest one: its index, and when it was first seen there."""

    at: int
    since: float


def _behind(
    cluster: Cluster, farthest: int, states: Mapping[str, tuple[int, str]], before: Mapping[str, Behind], waiter: Waiter
) -> dict[str, Behind]:
    """Return the nodes that answer with an index below `farthest`; `before` is the previous result.

    Some systems refuse a digest for an index that they have not reached, so these are asked for their newest one.
    A node that does not answer keeps its last answer.
    """

    def own(node: Node) -> int | None:
        if cluster.groups.are_named and node.name not in cluster.groups.voters(cluster.main_group):
            return None
        return states[node.name][0] if node.name in states else cluster.system_of(node).replica(node, None)[0]

    behind: dict[str, Behind] = {}
    for name, at in sorted(cluster.at_once(own).items()):
        if isinstance(at, int) and at < farthest:
            last = before.get(name)
            behind[name] = last if last is not None and last.at == at else Behind(at, waiter.now_s())
        elif isinstance(at, Exception) and name in before:
            behind[name] = before[name]
    return behind


def remove_cluster(cluster: Cluster | Backend) -> list[str]:
    """Remove the cluster or the hosts; return a sentence for each thing that is left. Raises nothing."""
    try:
        return list(cluster.destroy())
    except Exception as error:
        logger.exception("the clean-up failed")
        return [f"clean-up: {in_words(error)}; run `capsize cleanup` to remove what is left"]


def collect_logs_for_error(cluster: Cluster, folder: Path) -> str:
    """Collect the nodes' logs; return the end of an error message that says where they are, or ""."""
    problems = cluster.collect(folder)
    if problems:
        logger.warning("%s", "; ".join(problems))
    collected = any(path.is_file() and path.stat().st_size for path in folder.rglob("*"))
    return f"; the nodes' logs are in {folder}" if collected else ""


def dump_logs(cluster: Cluster, folder: Path) -> list[str]:
    """Write `folder`/<node>/raft-log.jsonl for every stopped node; return a sentence for each log that failed.

    Evidence level L2: `checker/cluster/dumped_logs.py` checks it.
    """
    if "dump_log" not in cluster.system.capabilities():
        return []

    def dump(node: Node) -> None:
        entries = cluster.system_of(node).dump_log(node)
        target = folder / node.name
        target.mkdir(parents=True, exist_ok=True)
        (target / RAFT_LOG).write_text("".join(json.dumps(dict(entry)) + "\n" for entry in entries), encoding="utf-8")
        mask_files(target / RAFT_LOG)

    problems: list[str] = []
    for name, error in cluster.at_once(dump).items():
        if isinstance(error, CapsizeError | OSError | ValueError | LookupError):
            problems.append(f"{name}: its log could not be dumped: {error}")
        elif isinstance(error, Exception):  # the adapter may raise anything; a run can do without this evidence
            logger.warning("the log of %s could not be dumped", name, exc_info=error)
            problems.append(f"{name}: its log could not be dumped: {in_words(error)}")
    return problems
