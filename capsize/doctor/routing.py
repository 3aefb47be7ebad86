"""Checks for a client that routes its requests itself. It would avoid a single broken node, so they break all nodes."""

import signal
import time
from collections.abc import Iterator

from capsize.doctor.check_result import CheckResult, bad, good, note, skipped
from capsize.doctor.examined_cluster import ExaminedCluster, tried
from capsize.doctor.leadership import ELECTION_S, MISSED_WITHIN_S, address_advice, why_no_cuts
from capsize.doctor.outcomes import info_advice, send_to_dead
from capsize.errors import Declined


def lost_answers(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Check that a write is `info` if no node answers it."""
    yield skipped(
        "lost-answer",
        "the client routes its requests itself, so capsize cannot see whether it sends a write twice: "
        "switch off the retries of its library",
    )
    yield tried(lambda: _write_to_paused_nodes(cluster))


def _write_to_paused_nodes(cluster: ExaminedCluster) -> CheckResult:
    key = cluster.key()
    with cluster.worker(cluster.write(key, cluster.number())) as worker:
        worker.send(cluster.writing(key, cluster.number())).reply_or_raise()  # now it knows the route
        request = cluster.writing(key, cluster.number())
        try:
            cluster.at_once(lambda node: node.signal(signal.SIGSTOP))
            write = worker.send(request)
        finally:
            cluster.at_once(lambda node: node.signal(signal.SIGCONT))
    cluster.write(cluster.key(), cluster.number(), within_s=ELECTION_S)
    if write.outcome == "info":
        return good("timeout", f"all nodes were paused: info after {write.took_s:.1f} s")
    if write.outcome == "ok":
        return bad("timeout", "all nodes were paused, and the client reported ok without an answer")
    problem = f"all nodes were paused, and the client reported fail ({write.error})"
    if cluster.is_map and not cluster.lacks("read") and any(cluster.holds(key, request.value).values()):
        return bad("timeout", f"{problem}, but the value was written: {info_advice(cluster)}")
    return note("timeout", f"{problem}; unless it is sure that it sent nothing, it must {info_advice(cluster)}")


def refused(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Check that no write is acknowledged while all nodes are dead."""
    request = cluster.writing(cluster.key(), cluster.number())
    cluster.kill_all()
    write = send_to_dead(cluster, cluster.client_nodes[0], request)
    cluster.restart_all()
    if write.outcome == "ok":
        yield bad("refused", "a write was acknowledged while every node was dead")
    else:
        yield good("refused", f"a write is {write.outcome} while every node is dead")


def links(cluster: ExaminedCluster) -> Iterator[CheckResult]:
    """Check that the cluster commits nothing while all links between its nodes are cut."""
    if why := why_no_cuts(cluster):
        raise Declined(why)
    key = cluster.key()
    with cluster.worker(cluster.write(key, cluster.number())) as worker:
        worker.send(cluster.writing(key, cluster.number()))  # now it knows the route
        try:
            for node in cluster.nodes:
                node.drop_from([other for other in cluster.nodes if other is not node])
            until = time.monotonic() + MISSED_WITHIN_S
            while commits := worker.send(cluster.writing(key, cluster.number())).outcome == "ok":
                if time.monotonic() > until:
                    break
                time.sleep(0.1)
        finally:
            cluster.heal()
    cluster.write(cluster.key(), cluster.number(), within_s=ELECTION_S)
    if commits:
        problem = "writes were acknowledged with all links cut. Unless the server needs no majority, the cuts miss it"
        yield bad("links", f"{problem}: {address_advice(cluster)}")
    else:
        yield good("links", "nothing commits while all links are cut; afterwards the cluster recovers")


CHECKS = {"lost-answers": lost_answers, "refused": refused, "links": links}
"""They replace the checks of these names."""
