"""Checks for a client that routes its requests itself. It would avoid a single broken node, so they break all nodes."""

from collections.abc import Iterator

from capsize.doctor.check_result import CheckResult, bad, good, note, skipped
from capsize.doctor.leadership import ELECTION_S
from capsize.doctor.outcomes import info_advice, send_to_dead
from capsize.doctor.session import DoctorSession, tried


def lost_answers(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that a write is `info` if no node answers it."""
    yield skipped(
        "lost-answer",
        "the client routes its requests itself, so capsize cannot see whether it sends a write twice: "
        "switch off the retries of its library",
    )
    yield tried(lambda: _write_to_paused_nodes(session))


def _write_to_paused_nodes(session: DoctorSession) -> CheckResult:
    key = session.key()
    with session.worker(session.write(key)) as worker:
        worker.send(session.writing(key)).reply_or_raise()  # now it knows the route
        request = session.writing(key)
        with session.nemesis("pause-process", on=session.nodes):
            write = worker.send(request)
    session.write(within_s=ELECTION_S)
    if write.outcome == "info":
        return good("timeout", f"all nodes were paused: info after {write.took_s:.1f} s")
    if write.outcome == "ok":
        return bad("timeout", "all nodes were paused, and the client reported ok without an answer")
    problem = f"all nodes were paused, and the client reported fail ({write.error})"
    if session.is_map and not session.cannot("read") and any(session.holds(key, request.value).values()):
        return bad("timeout", f"{problem}, but the value was written: {info_advice(session)}")
    return note("timeout", f"{problem}; unless it is sure that it sent nothing, it must {info_advice(session)}")


def refused(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that no write is acknowledged while all nodes are dead."""
    request = session.writing()
    session.cluster.kill_all()
    write = send_to_dead(session, session.serving_nodes[0], request)
    session.restart_all()
    if write.outcome == "ok":
        yield bad("refused", "a write was acknowledged while every node was dead")
    else:
        yield good("refused", f"a write is {write.outcome} while every node is dead")


CHECKS = {"lost-answers": lost_answers, "refused": refused}
"""They replace the checks of these names."""
