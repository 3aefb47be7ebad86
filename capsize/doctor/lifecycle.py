"""Checks of processes and their data: kill, restart, wipe, logs, and that a new cluster is empty."""

import tempfile
from collections.abc import Iterator
from pathlib import Path

from capsize.cluster.loading.declarative import DescribedSystem
from capsize.doctor.check_result import CheckResult, bad, good, note
from capsize.doctor.outcomes import send_to_dead
from capsize.doctor.session import FIXED_KEY, DoctorSession
from capsize.doctor.survivors import survivors
from capsize.doctor.workload_session import WorkloadSession
from capsize.errors import AdapterError
from capsize.trace.election_log import read_log
from capsize.trace.logs.stream import read_lines

SETTLED_S = 6.0


def left_over(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that a new cluster has no data of an earlier one."""
    if isinstance(session, WorkloadSession):
        yield from _left_over_effects(session)
        return
    answers = {node.name: session.read(node, FIXED_KEY) for node in session.serving_nodes}
    there = {name: value for name, value in answers.items() if value not in (None, ())}
    if there:
        name, value = next(iter(there.items()))
        yield bad(
            "left-over",
            f"on a new cluster, {name} already has {value!r} under {FIXED_KEY!r}, the data of an earlier one",
        )
    else:
        yield good("left-over", "a new cluster is empty")
    session.write(FIXED_KEY)


def _left_over_effects(session: WorkloadSession) -> Iterator[CheckResult]:
    """Only the second cluster can be checked: capsize does not know what an empty one answers."""
    if not session.effects.get(FIXED_KEY):
        return
    if there := [name for name, held in session.holds(FIXED_KEY, None).items() if held]:
        yield bad("left-over", f"on a new cluster, {there[0]} answers with the data of an earlier one")
    else:
        yield good("left-over", "a new cluster is empty")


def kill(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that SIGKILL to the process which `command` started ends the whole server."""
    request = session.writing(session.key(), 1) if session.cannot("read") else session.reading(FIXED_KEY)
    still = session.cluster.kill_all()
    serving = [node.name for node in session.serving_nodes if send_to_dead(session, node, request).outcome == "ok"]
    if still:
        yield bad("kill", f"the process of {', '.join(still)} is still there 5 s after SIGKILL")
    elif serving:
        yield bad(
            "kill",
            f"{', '.join(serving)} still serves after every process was killed: command() must start the server "
            "itself, not hand it to a service manager or to Docker",
        )
    else:
        outlived = {node.name: found for node in session.nodes if (found := survivors(node, session.waiter))[0]}
        name, (process, holds_data) = max(outlived.items(), key=lambda item: item[1][1], default=("", ("", False)))
        words = f"on {', '.join(outlived)} a process survives SIGKILL ({name}: {process})"
        if holds_data:
            yield bad("kill", f"{words}, and keeps its data in memory: command() must start the server itself")
            return
        if outlived:
            yield note("kill", f"{words}; it has no data file open: is it a helper, or the server?")
        else:
            yield good("kill", "SIGKILL ends the server")
        session.restart_all()


def restart(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that acknowledged writes survive a kill and restart of all nodes, and that the processes are new."""
    key, value = session.key(), session.number()
    session.store(key, value)
    if session.structure:  # a server may lose a queue that is killed while it is created; runs check that
        session.sleep(SETTLED_S)
    before = {node.name: node.process().pid for node in session.nodes}
    session.cluster.kill_all()
    session.restart_all()
    after = {node.name: node.process().pid for node in session.nodes}
    same = [name for name, pid in before.items() if after[name] == pid]
    lost = [name for name, held in session.holds(key, value).items() if not held]
    if same:
        yield bad("restart", f"{', '.join(same)} still has the same process after a kill and restart")
    elif lost:
        words = f"an acknowledged write is gone on {', '.join(lost)} after a kill and restart of all nodes: "
        if in_memory := session.adapter.unfair.get("restarts"):
            yield note("restart", f"{words}{in_memory}")
        elif why := _why_lost(session):
            yield bad("restart", words + why)
        else:
            own = "the adapter did not touch the data directory, so this may be the server's own bug"
            yield note("restart", f"{words}{own}; a run with --faults kill checks it")
    else:
        yield good("restart", "data survives a restart of all nodes")


def _why_lost(session: DoctorSession) -> str:
    """Return what the adapter does wrong with the data on a restart; "" if nothing."""
    session.write()
    session.cluster.kill_all()
    paths = {node: f"{node.data_dir}/capsize-doctor" for node in session.nodes}
    held = [node.name for node in session.nodes if node.run(["ls", "-A", node.data_dir]).out.strip()]
    for node, path in paths.items():
        node.upload(b"", path)
    session.restart_all()
    kept = [node.name for node, path in paths.items() if not node.run(["ls", path]).code]
    for node, path in paths.items():
        node.run(["rm", "-f", path])
    if not held:
        return "node.data_dir is empty, but all data must be there"
    return "" if kept else "command() must not empty node.data_dir"


def wipe(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that no data is left after every data directory was emptied."""
    key, value = session.key(), session.number()
    session.store(key, value)
    try:
        session.wipe_all()
    except AdapterError as error:
        advice = "a step that forms the cluster belongs in `setup` or set_up_cluster(), which capsize repeats then"
        yield bad("wipe", f"the cluster did not come up after every data directory was emptied: {error}; {advice}")
        return
    kept = [name for name, held in session.holds(key, value).items() if held]
    if kept:
        contained = isinstance(session.adapter, DescribedSystem) and session.adapter.description.get("containers")
        location = "a volume of the container" if contained else "node.data_dir"
        yield bad(
            "wipe",
            f"{', '.join(kept)} still has the write after every data directory was emptied: all data must be in "
            f"{location}, or disk faults and wipes miss it",
        )
    else:
        yield good("wipe", "a wiped cluster is empty")


def logs(session: DoctorSession) -> Iterator[CheckResult]:
    """Check that every node's log is collected and is not empty."""
    with tempfile.TemporaryDirectory(prefix="capsize-doctor-") as folder:
        problems = session.cluster.collect(Path(folder))
        files = {node.name: Path(folder) / node.name / session.cluster.command(node).log for node in session.nodes}
        sizes = {name: log.stat().st_size if log.is_file() else 0 for name, log in files.items()}
        empty = [name for name, size in sizes.items() if not size]
        election_log = session.adapter.election_log
        election_logs = [Path(folder) / node.name / election_log for node in session.nodes]
        unread = election_log and not any(map(_has_elections, election_logs))
        missing = [
            f"{node.name}/{name}"
            for node in session.nodes
            for name in session.adapter.traces(node)
            if not (Path(folder) / node.name / name).is_file()
        ]
    session.restart_all()
    if unread:
        yield note(
            "logs",
            f"`election_log` names {election_log}, but no node has a line of etcd's Raft library about an election "
            "there, so elections are not checked (docs/reference/hooks.md has the formats)",
        )
    if problems:
        yield bad("logs", "; ".join(problems))
    elif missing:
        yield bad("logs", f"traces() names {', '.join(missing)}, which is not in node.log_dir")
    elif empty and any(session.adapter.traces(node) for node in session.nodes):
        yield note("logs", f"{', '.join(empty)} printed nothing; event traces are collected")
    elif empty:
        yield bad(
            "logs",
            f"nothing was collected from {', '.join(empty)}: the server must log to stdout or stderr, "
            "or into node.log_dir under the name in Command.log",
        )
    else:
        yield good("logs", f"logs are collected ({sum(sizes.values()):,} bytes)")
        if session.adapter.traces(session.nodes[0]):
            yield good("logs", "event traces are collected: evidence level L3")


def _has_elections(log: Path) -> bool:
    return log.is_file() and bool(read_log(log.parent.name, read_lines(log)))
