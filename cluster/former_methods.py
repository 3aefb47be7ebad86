"""The methods that `Node` had in earlier releases, for faults and adapters that call them. They show a warning."""
# pyright: reportUnknownLambdaType=false

from __future__ import annotations

import warnings
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any


def _damage(node: Any, how: str, *, traces: Sequence[str] = (), **named: Any) -> Any:
    return node.agent.damage(how, traces=[f"{node.log_dir}/{name}" for name in traces], **named)


def _power_on(node: Any) -> Sequence[str]:
    node.disk.mount()
    return ("mounted",)


METHODS: Mapping[str, Callable[..., Any]] = {
    "freeze_disk": lambda node: node.disk.freeze(),
    "thaw_disk": lambda node: node.disk.thaw(),
    "disk_probe": lambda node, wait_s=0.2: node.disk.probe(wait_s=wait_s),
    "disk_stalls": lambda node, wait_s=0.2: node.disk.probe(wait_s=wait_s).outcome == "stalled",
    "slow_disk": lambda node, stall_ms, run_ms, operations="": node.disk.slow(stall_ms, run_ms, operations),
    "fail_fsyncs": lambda node, count, files="": node.disk.fail_fsyncs(count, files),
    "failed_fsyncs": lambda node: node.disk.failed_fsyncs(),
    "fill_disk": lambda node: node.disk.fill(),
    "drain_disk": lambda node: node.disk.drain(),
    "break_disk": lambda node: node.disk.fail(),
    "power_off": lambda node, mode="strict", seed=0: node.disk.power_off(mode, seed),
    "power_on": _power_on,
    "damage": _damage,
    "repair": lambda node, damage: node.agent.repair(damage),
    "set_clock": lambda node, offset_s=0.0, rate=1.0: node.agent.clock.set(offset_s, rate),
    "strobe_clock": lambda node, offset_s, period_ms: node.agent.clock.strobe(offset_s, period_ms / 1000),
    "read_clock": lambda node, watch_s=0.3: node.agent.read_clock(watch_s=watch_s),
    "limits": lambda node: node.agent.limits.read(),
    "cpu_obtained": lambda node, for_s=0.3: node.agent.limits.burn(for_s=for_s),
}


def former_method(node: Any, name: str) -> Callable[..., Any]:
    """Return the method `name` of the `Node`; raises AttributeError if `Node` never had one."""
    if name not in METHODS:
        raise AttributeError(f"{type(node).__name__!r} object has no attribute {name!r}")
    warnings.warn(f"Node.{name} has moved to node.disk or node.agent", DeprecationWarning, stacklevel=2)
    return partial(METHODS[name], node)
