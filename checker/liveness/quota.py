"""Recognise a stall that a quota may explain: large values have filled the server, and it refuses further writes."""

from capsize.checker.liveness.service import Service
from capsize.checker.liveness.stall import LEFT_BEHIND, READS_STALLED, Stall
from capsize.checker.liveness.vitals import Vitals

MAY_BE_FULL = "the large values may have used up a quota of the server"


def quota_refusal(service: Service, stall: Stall) -> str | None:
    """Return the error with which a server that may be full has refused writes; None if no quota explains the stall.

    A full server still has a leader, its nodes keep up with the leader, and it answers at once. A cluster that cannot
    replicate the large values has a node that stays behind, or lets writes time out.
    """
    if not service.limits.large_bytes or stall.name in (LEFT_BEHIND, READS_STALLED) or service.had_no_leader(stall):
        return None
    if Vitals(service.timeline, stall.start_ns, stall.end_ns).stayed_behind(stall.nodes):
        return None
    probes = sorted((*service.writes.probes, *service.key_probes), key=lambda probe: probe.return_ns)
    during = (probe for probe in probes if stall.start_ns <= probe.return_ns <= stall.end_ns and not probe.ok)
    last = {probe.node: probe for probe in during if probe.node in stall.nodes}.values()
    if not all(probe.refused or probe.not_leader for probe in last):
        return None
    return next((probe.error for probe in last if probe.refused), None)
