"""What is known about a server and its hosts. Which faults and tests are possible follows from that alone."""

import contextlib
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Self

from capsize.cluster.backends.backend import Backend
from capsize.cluster.backends.choose import backend_for
from capsize.cluster.cluster import Cluster
from capsize.cluster.loading.declarative import DescribedSystem, WithOwnClients
from capsize.cluster.loading.find import make
from capsize.cluster.node import names_of
from capsize.cluster.roles import client_names
from capsize.cluster.system import LIBFAKETIME, System
from capsize.config import RunConfig, is_given
from capsize.errors import BackendError, Refused
from capsize.test.plan.defaults import DefaultFaults, resolve_defaults
from capsize.test.plan.missing_hooks import is_users_own
from capsize.test.plan.setup import Traits
from capsize.test.plan.upgrade import make_upgraded
from capsize.workloads import WORKLOADS, Workload
from capsize.workloads.framework import loading
from capsize.workloads.framework.spelling import Spelling
from capsize.workloads.registry import SYSTEM_SPECS

OWN_CLIENTS_ONLY = frozenset({"add", "broadcast", "echo", "generate", "send", "watch"})
"""Operations that cannot be built on a key-value map: the adapter must bring a client for them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Facts:
    """`facts_of` asks the adapter. `on` adds the hosts, and `knowing` what running servers have shown."""

    config: RunConfig
    """What the user asked for, with the generated settings. `--faults default` stays: its command repeats the run."""
    system: System
    workload: Workload
    hooks: frozenset[str]
    upgraded: System | None = None
    """The adapter with the options of `--then`."""
    default_faults: DefaultFaults | None = None
    """None if the faults are named. Otherwise only those must land for which a slow cluster left time."""
    backend: Backend | None = None
    """None until the hosts are known. So far, they rule nothing out."""
    able: frozenset[str] = frozenset()
    """The capabilities of the backend."""
    refused: Mapping[str, str] = field(default_factory=dict[str, str])
    """The capabilities of the backend that do not work with this system, each with the reason."""
    has_groups: bool = False
    """Whether a running cluster has shown several Raft groups."""

    @property
    def node_names(self) -> list[str]:
        """The names of the nodes."""
        return list(self.system.node_names) or names_of(self.config.nodes, self.system.first_node)

    def on(self, backend: Backend) -> Self:
        """Return the facts for nodes on this backend."""
        refused = refusals(self.system.refuses(backend.name), backend)
        return replace(self, backend=backend, able=frozenset(backend.capabilities()), refused=refused)

    def knowing(self, traits: Traits) -> Self:
        """Return the facts with those that running servers have shown."""
        return replace(self, hooks=self.hooks if traits.hooks is None else traits.hooks, has_groups=traits.has_groups)


def facts_of(config: RunConfig) -> Facts:
    """Return what the adapter says, without a start or a schedule. Raises UsageError, Refused or AdapterError."""
    config, default_faults = resolve_defaults(config, supports_workload)
    system = make(config.system, config.options)
    upgraded = make_upgraded(config, system)
    config = replace(config, backend=backend_for(system, config.backend))
    if system.rejoin_s and not is_given(config, "recovery_timeout_s"):
        config = replace(config, recovery_timeout_s=config.recovery_timeout_s + system.rejoin_s)
    client_nodes = client_names(system.roles, names_of(config.nodes))
    workload = loading.make(config.workload, config.seed, max(1, len(client_nodes)) * config.concurrency)
    workload.clients_per_node = config.concurrency
    workload.skip_operations(config.skip_operations)
    check_system(config, system, workload)
    if not {"large", "text"}.isdisjoint(config.condition_names):
        workload.spelling = workload.spelling or Spelling(workload.reads)
    system = workload.fit(system)
    return Facts(
        config=config,
        system=system,
        workload=workload,
        hooks=system.capabilities(),
        upgraded=upgraded,
        default_faults=default_faults,
    )


def workload_of(config: RunConfig, name: str | None = None) -> Workload:
    """Return the workload of `config`, or the one of this name. Raises as `facts_of`."""
    return facts_of(replace(config, workload=name or config.workload, faults=())).workload


def supports_workload(config: RunConfig) -> bool:
    """Return whether, according to its adapter, the system has the operations of the workload."""
    try:
        facts = facts_of(replace(config, faults=()))
    except Refused:
        return False
    return bool(facts.system.isolation) or "txn" not in facts.workload.needs


def list_default_workloads(config: RunConfig) -> tuple[str, ...]:
    """Return the workloads to test this system with if the user names none. Raises as `facts_of` if there is none."""
    named = make(config.system, config.options).workloads
    possible = tuple(name for name in named or WORKLOADS if supports_workload(replace(config, workload=name)))
    if not possible:
        workload_of(config)  # raises the reason
    return possible


def check_system(config: RunConfig, system: System, workload: Workload) -> None:
    """Raise Refused if `system` cannot have so many nodes, or its clients lack an operation of `workload`."""
    if system.node_count and config.nodes != system.node_count:
        raise Refused(f"--nodes: {config.system} always has {system.node_count} nodes, not {config.nodes}")
    if config.stop_at_anomaly and workload.model is None:
        raise Refused(f"--stop-at-anomaly: {config.workload} has no model; its checkers need the whole history")
    if workload.name in SYSTEM_SPECS and not system.has_own_client(workload.name):
        raise Refused(f"--workload: {config.system} has no client for {workload.name} (docs/reference/systems.md)")
    lacks = frozenset(system.lacks) | (set() if system.isolation else {"txn"})
    unoffered = [] if _names_workload(system, workload.name) else sorted(workload.needs & OWN_CLIENTS_ONLY - system.has)
    missing = unoffered or sorted(workload.needs & lacks)
    if missing and (unoffered or not (workload.built_on_map and system.has_own_client(workload.name))):
        advice = ""
        if unoffered and is_users_own(config.system):
            key = "client.workloads" if isinstance(system, DescribedSystem) else "workloads"
            advice = f"; if its client has them (docs/reference/operations.md), add {workload.name!r} to {key}"
        raise Refused(
            f"--workload: {config.workload} needs {', '.join(missing)}, which {config.system} lacks, says its adapter"
            f"{advice}"
        )


def _names_workload(system: System, workload: str) -> bool:
    return workload in system.workloads or (isinstance(system, WithOwnClients) and system.has_own_client(workload))


def refusals(stated: Mapping[str, str], backend: Backend) -> dict[str, str]:
    """Return what a system `refuses` on this backend, and what follows from that for clocks: capability -> why."""
    refused = dict(stated)
    if "clock" in refused:
        refused.setdefault("skip", refused["clock"])
    if why := refused.pop(LIBFAKETIME, ""):
        refused.setdefault("monotonic", why)
        if "skip" not in backend.capabilities():
            refused.setdefault("clock", f"{why}; capsize's own method is impossible, too: {backend.why_not('skip')}")
    return refused


def refused_while_running(cluster: Cluster) -> dict[str, str]:
    """Return the capabilities that do not work with the running servers: capability -> why.

    Only the running processes show to which program a script or the PATH leads.
    """
    stated, able = dict(cluster.system.refuses(cluster.backend.name)), cluster.backend.capabilities()
    with contextlib.suppress(BackendError):  # these faults have probes of their own
        if "monotonic" in able and (why := cluster.nodes[0].agent.clock.why_not_preloaded()):
            stated.setdefault(LIBFAKETIME, why)
        for node in {node.role: node for node in cluster.nodes}.values() if "skip" in able else ():
            if why := node.agent.clock.why_no_skip():
                stated.setdefault("skip", why)
    return refusals(stated, cluster.backend)
