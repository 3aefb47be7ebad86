"""The restarts of all nodes at the end of a run. They are no faults: no schedule has them."""

from capsize.history.cluster.timeline import Timeline, names


def last_restarts(timeline: Timeline) -> list[tuple[int, tuple[str, ...]]]:
    """Return when each restart was done, with its nodes."""
    steps = [line for line in timeline.lines("state-step") if line.value.get("step") in ("restart", "snapshot-restart")]
    restarts = [(line.time_ns, names(line.value.get("nodes"))) for line in steps]
    restarts += [(line.time_ns, names(line.value.get("restarted"))) for line in timeline.lines("phase")]
    return [(time_ns, nodes) for time_ns, nodes in restarts if nodes]
