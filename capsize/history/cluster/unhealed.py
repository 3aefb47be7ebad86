"""The faults of a test that were not healed. A sentence may say that all faults were healed only if there are none."""

from capsize.history.cluster.timeline import RecordedFault, Timeline


def unhealed_faults(timeline: Timeline, at_ns: int) -> list[str]:
    """Return each fault that had landed by `at_ns`, and was not healed by then: "remove-member of n3"."""
    names = (
        f"{fault.name} of {', '.join(fault.targets) or 'the cluster'}"
        for fault in timeline.faults.values()
        if _lasts(fault) and fault.start_ns <= at_ns and (has_stayed(fault) or (fault.time_ns("heal") or 0) > at_ns)
    )
    return list(dict.fromkeys(names))


def _lasts(fault: RecordedFault) -> bool:
    """A request, such as for a snapshot, leaves nothing to heal."""
    return bool(fault.landed) and fault.step is None and fault.facts.layer != "request"


def has_stayed(fault: RecordedFault) -> bool:
    """Return whether a fault was never healed. A simulation probes no heals, so only a removal needs a probe."""
    if not _lasts(fault) or fault.healed:
        return False
    return fault.healed is False or "heal" not in fault.last or bool(fault.errors) or fault.facts.fewer_members
