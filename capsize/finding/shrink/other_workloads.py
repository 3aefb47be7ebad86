"""Chooses the workloads that may show a rare anomaly more often than that of its run."""

from collections.abc import Collection
from dataclasses import replace

from capsize.config import RunConfig
from capsize.test.plan.facts import list_default_workloads, workload_of


def other_workloads(config: RunConfig, witness: Collection[str]) -> list[str]:
    """Return the system's other workloads. `witness` has the kinds of operations in the proof of the anomaly.

    A workload comes first if it is built on such an operation, while that of the run only sends it now and then.
    """
    if ":" in config.workload:  # no built-in workload sends the user's own operations
        return []
    config = replace(config, faults=(), schedule="", skip_operations="")
    usual = list_default_workloads(config)
    if config.workload not in usual:  # then the adapter's list is no guide, as for a Maelstrom program
        return []
    occasional = set(witness) - workload_of(config).needs
    others = {name: workload_of(config, name) for name in usual if name != config.workload}
    names = [name for name, other in others.items() if other.model is not None and ":" not in name]
    return sorted(names, key=lambda name: occasional.isdisjoint(others[name].needs))
