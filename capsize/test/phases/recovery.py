"""Brings a healed cluster back: its processes, and a leader."""

from collections.abc import Callable

from capsize.cluster.cluster import Cluster
from capsize.errors import CapsizeError
from capsize.history.recorder import Recorder
from capsize.test.monitors.status_poller import StatusPoller
from capsize.text.progress_lines import warning
from capsize.waiter import Waiter

POLL_S = 0.1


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
