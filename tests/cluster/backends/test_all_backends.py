"""What every place does to its nodes, the same orders and the same effects on each: tested on local and on docker."""

import os
import signal
import threading
import time
from collections.abc import Callable
from pathlib import Path

import appender
import pytest

from capsize.cluster.agent.polling import attempts, wait_until
from capsize.cluster.agent.results import ClockReading
from capsize.cluster.cluster import Cluster
from capsize.cluster.link_quality import Arrivals, LinkQuality
from capsize.cluster.node import Command, Node, heal_all
from capsize.errors import BackendError, Refused

pytestmark = [pytest.mark.slow, pytest.mark.realtime]
LONG = pytest.mark.long
WAIT_S = 60.0
"""Only against a hang."""

on_any_disk = pytest.mark.parametrize(
    "place",
    [
        pytest.param("local", marks=pytest.mark.root),
        pytest.param("fuse", marks=pytest.mark.fuse),
        pytest.param("docker", marks=pytest.mark.docker),
        pytest.param("ssh", marks=pytest.mark.docker),
    ],
    indirect=True,
)
"""The places of `conftest.py`, for what does not depend on the disk."""


def eventually(holds: Callable[[], bool], what: str, within_s: float = WAIT_S) -> None:
    assert wait_until(holds, within_s, 0.01), f"{what} did not come true within {within_s} s"


def ask(address: tuple[str, int], request: str, timeout_s: float = WAIT_S) -> str:
    return appender.ask(address, request, timeout_s)


def ask_through(frm: Node, to: Node, request: str) -> str:
    """Have the server on `frm` ask the one on `to`. It answers "error" after a second, also if that is only late."""
    host, port = to.reach("peer", frm=frm)
    return ask(frm.reach("peer"), f"ask {host} {port} {request}")


def series(node: Node, peer: Node, *, count: int, may_lose: int, wait_ms: float) -> Arrivals:
    """Return the first series of which enough arrives: a packet that is later than `wait_ms` counts as lost."""
    for _ in attempts(WAIT_S):
        met = node.arrivals_from(peer, count=count, wait_ms=wait_ms)
        if met.lost <= may_lose:
            return met
    raise AssertionError(f"every series lost more than {may_lose} packets: {met}")


def is_unshaped(node: Node, peer: Node) -> bool:
    """Return whether a series arrives whole and at once. A busy machine can spoil one, but a shape spoils all."""
    met = node.arrivals_from(peer, count=30, gap_ms=0.5, wait_ms=50.0)
    return met.lost == 0 and min(met.delays_ms) < 20.0


def appended(node: Node) -> list[str]:
    return [line for line in ask(node.reach("peer"), "read").split(",") if line]


def restart(cluster: Cluster, node: Node) -> None:
    cluster.restart(node)
    eventually(lambda: bool(answers(node)), f"{node.name} answers")


def answers(node: Node) -> str:
    try:
        return appender.ask(node.reach("peer"), "status")
    except OSError:
        return ""


# -- processes ---------------------------------------------------------------------------------------------------
@on_any_disk
def test_a_killed_process_is_gone_and_comes_back_with_its_data(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    ask(node.reach("peer"), "append kept")
    before = node.process()
    assert before.alive
    assert node.kill(wait_s=WAIT_S)
    after = node.process()
    assert (after.alive, after.pid, after.code) == (False, before.pid, -signal.SIGKILL)
    restart(cluster, node)
    assert node.process().pid != before.pid
    assert "kept" in appended(node)


@on_any_disk
def test_starting_a_running_process_keeps_it(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    assert cluster.restart(node) == node.process().pid


@on_any_disk
def test_a_stopped_process_is_seen_as_stopped_and_goes_on_when_healed(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    node.signal(signal.SIGSTOP)
    eventually(lambda: node.process().state == "T", "state T")
    assert node.process().alive
    cluster.heal()
    eventually(lambda: node.process().state in ("S", "R"), "running again")


@on_any_disk
def test_a_signal_to_a_process_that_has_ended_hits_nobody(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    node.kill(wait_s=WAIT_S)
    node.signal(signal.SIGKILL)
    assert not node.process().alive


@on_any_disk
def test_a_server_that_ends_as_it_starts_is_started_again_as_by_a_service_manager(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    node.kill(wait_s=WAIT_S)
    tries = f"{node.install_dir}/tries"
    gives_up_once = f"echo tried >>{tries}; [ $(wc -l <{tries}) = 2 ] && exec sleep 60; exit 3"
    node.start(Command(("sh", "-c", gives_up_once)).as_service())
    eventually(lambda: node.run(["cat", tries]).out == "tried\ntried\n", "a second try")
    assert node.process().alive
    node.signal(signal.SIGTERM)
    eventually(lambda: not node.process().alive, "the end that was asked for")
    assert node.run(["cat", tries]).out == "tried\ntried\n"


# -- network -----------------------------------------------------------------------------------------------------
@on_any_disk
def test_a_cut_drops_packets_of_that_direction_only_and_clients_stay_connected(cluster: Cluster) -> None:
    one, two, three = cluster.nodes
    two.drop_from([one])
    assert two.blocked_from(one)
    assert not one.blocked_from(two)
    assert not two.blocked_from(three)
    assert ask_through(one, two, "status").startswith("error")
    eventually(lambda: ask_through(three, two, "status") == "follower 1", "an answer to the third node")
    assert ask(two.reach("peer"), "status") == "follower 1"


@on_any_disk
def test_a_cut_set_replaces_the_one_before(cluster: Cluster) -> None:
    one, two, three = cluster.nodes
    two.drop_from([one])
    two.drop_from([three])
    assert not two.blocked_from(one)
    assert two.blocked_from(three)
    two.drop_from([])
    assert not two.blocked_from(three)


@on_any_disk
def test_a_healed_cut_lets_nodes_talk_again(cluster: Cluster) -> None:
    one, two, _ = cluster.nodes
    cluster.at_once(lambda node: node.drop_from([other for other in cluster.nodes if other is not node]))
    assert ask_through(one, two, "status").startswith("error")
    assert not cluster.heal()
    eventually(lambda: ask_through(one, two, "status") == "follower 1", "an answer after the heal")


@on_any_disk
def test_what_is_sent_over_a_severed_link_never_arrives(cluster: Cluster) -> None:
    one, two, _ = cluster.nodes
    two.drop_from([one])
    held = threading.Thread(target=lambda: swallow(lambda: ask_through(one, two, "append never")))
    held.start()  # over a link that is only cut this would arrive after the heal
    assert two.blocked_from(one)
    two.drop_from([one], severed=[one])
    held.join(WAIT_S)
    two.drop_from([])
    eventually(lambda: ask_through(one, two, "status") == "follower 1", "an answer after the heal")
    assert "never" not in appended(two)


@on_any_disk
@pytest.mark.parametrize(
    ("shape", "shows"),
    [
        (LinkQuality(delay_ms=40.0), lambda met: met.lost <= 1 and min(met.delays_ms) >= 39.5),
        pytest.param(
            LinkQuality(delay_ms=30.0, jitter_ms=20.0),
            lambda met: max(met.delays_ms) - min(met.delays_ms) > 5.0,
            marks=LONG,
        ),
        pytest.param(LinkQuality(loss=0.5), lambda met: 10 <= met.lost <= 40, marks=LONG),
        pytest.param(
            LinkQuality(delay_ms=20.0, reorder=0.3), lambda met: met.overtaken > 5 and met.lost == 0, marks=LONG
        ),
        pytest.param(LinkQuality(corrupt=0.5), lambda met: met.lost + met.damaged > 3, marks=LONG),
        pytest.param(LinkQuality(duplicate=0.5), lambda met: met.doubled > 5 and met.lost == 0, marks=LONG),
        pytest.param(LinkQuality(rate_kbit=80.0), lambda met: met.lost == 0 and max(met.delays_ms) > 50.0, marks=LONG),
    ],
    ids=["delay", "jitter", "loss", "reorder", "corrupt", "duplicate", "rate"],
)
def test_shaped_packets_show_it_on_that_link_only_and_heal(
    cluster: Cluster, shape: LinkQuality, shows: Callable[[Arrivals], bool]
) -> None:
    one, two, three = cluster.nodes
    assert "shape" in cluster.backend.capabilities()
    two.shape_from([(one, shape)], seed=3)
    met = series(two, one, count=50, may_lose=50 if shape.loss or shape.corrupt else 1, wait_ms=700.0)
    assert shows(met), f"{met.lost} lost, {min(met.delays_ms):.1f} to {max(met.delays_ms):.1f} ms: {met}"
    eventually(lambda: is_unshaped(two, three), "an unshaped link from the third node")
    assert not cluster.heal()
    eventually(lambda: is_unshaped(two, one), "an unshaped link after the heal")


@on_any_disk
def test_a_cut_and_a_shape_on_one_node_do_not_undo_each_other(cluster: Cluster) -> None:
    one, two, three = cluster.nodes
    two.shape_from([(one, LinkQuality(delay_ms=40.0))])
    two.drop_from([three])
    assert two.blocked_from(three)
    assert min(series(two, one, count=5, may_lose=4, wait_ms=150.0).delays_ms) >= 40.0
    two.shape_from([])
    assert two.blocked_from(three)


@on_any_disk
def test_clients_are_shut_out_of_a_node_that_its_peers_still_hear(cluster: Cluster) -> None:
    one, two, _ = cluster.nodes
    cluster.prepare(frozenset({"clients"}))
    two.shut_clients_out(True, cluster.nodes)
    two.drop_from([])  # another order on the same chain leaves it as it is
    assert two.clients_shut_out()
    assert not one.clients_shut_out()
    eventually(lambda: ask_through(one, two, "status") == "follower 1", "an answer to a peer")
    assert answers(two) == ""
    assert not cluster.heal()
    assert not two.clients_shut_out()
    assert ask(two.reach("peer"), "status") == "follower 1"


# -- clocks and limits -------------------------------------------------------------------------------------------
@on_any_disk
def test_a_clock_is_set_without_a_restart_read_back_and_right_again_after_the_heal(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    if "clock" not in cluster.backend.capabilities():
        assert "libfaketime" in cluster.backend.why_not("clock")
        with pytest.raises(Refused, match="libfaketime"):
            node.prepare(frozenset({"clock"}))
        return
    node.prepare(frozenset({"clock"}))
    node.kill(wait_s=WAIT_S)
    restart(cluster, node)
    pid = node.process().pid

    def reads(what: str, watch_s: float, holds: Callable[[ClockReading], bool]) -> None:
        """A reading is off by as much as its reader was delayed, so a later one may show it."""
        eventually(lambda: holds(node.agent.read_clock(watch_s=watch_s)), what)

    for offset_s in (3600.0, -5.0):
        node.agent.clock.set(offset_s=offset_s)
        reads("the offset", 0.1, lambda seen, offset_s=offset_s: seen.preloaded and abs(seen.offset_s - offset_s) < 0.1)
    node.agent.clock.set(rate=3.0)
    reads("the rate", 0.3, lambda seen: 2.5 < seen.rate < 3.5)
    node.agent.clock.strobe(10.0, 0.04)
    reads("the jumps", 0.5, lambda seen: seen.steps >= 2)
    assert not cluster.heal()
    reads("the right time", 0.3, lambda seen: abs(seen.offset_s) < 0.1 and abs(seen.rate - 1.0) < 0.1)
    assert node.process().pid == pid


@on_any_disk
def test_a_server_reads_the_skipped_time_and_its_host_does_not(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    if "skip" not in cluster.backend.capabilities():
        pytest.skip(cluster.backend.why_not("skip"))
    node.prepare(frozenset({"skip"}))
    node.kill(wait_s=WAIT_S)
    restart(cluster, node)
    node.agent.clock.stand_still()
    node.skip_time(3600.0)
    node.agent.clock.go_on()
    eventually(lambda: bool(answers(node) and node.agent.clock.has_seen_skip()), "the new time")
    assert node.monotonic() - time.monotonic() == pytest.approx(3600, abs=300)
    assert int(node.run(["date", "+%s"]).out) == pytest.approx(time.time(), abs=300)


@on_any_disk
def test_what_a_node_may_use_is_limited_read_back_and_given_back(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    if "pressure" not in cluster.backend.capabilities():
        ordinary = cluster.backend.name == "local" and os.geteuid() != 0
        why = "limits need root" if ordinary else "processes cannot be limited"
        assert why in cluster.backend.why_not("pressure")
        return
    node.prepare(frozenset({"pressure"}))
    node.limit(cpus=0.25, memory_bytes=512 << 20)
    seen = node.agent.limits.read()
    assert (seen.cpus, seen.memory_bytes) == (0.25, 512 << 20)
    assert node.agent.limits.burn(0.3) < 0.45
    assert not cluster.heal()
    assert node.agent.limits.read()[:2] == (None, None)


def test_a_file_is_damaged_only_while_the_process_is_down_and_repaired_exactly(
    cluster: Cluster, tmp_path: Path
) -> None:
    node = cluster.nodes[0]
    with pytest.raises(BackendError, match=r"n1: the process still runs"):
        node.agent.damage("flip", pattern="file")
    node.kill(wait_s=WAIT_S)
    contents = bytes(range(1, 251)) * 20
    node.upload(contents, f"{node.data_dir}/file")
    for how in ("flip", "torn", "cut"):
        done = node.agent.damage(how, pattern="file", seed=3)
        node.download(f"{node.data_dir}/file", tmp_path / how)
        damaged = (tmp_path / how).read_bytes()
        assert damaged != contents
        assert len(damaged) == len(contents) + {"flip": 0, "torn": done.bytes, "cut": -done.bytes}[how]
        assert node.agent.repair(done)
        node.download(f"{node.data_dir}/file", tmp_path / f"{how}-repaired")
        assert (tmp_path / f"{how}-repaired").read_bytes() == contents
    assert node.run(["ls", f"{node.root}/run/kept"]).code != 0  # type: ignore[attr-defined]
    node.run(["rm", f"{node.data_dir}/file"])
    restart(cluster, node)


# -- disks -------------------------------------------------------------------------------------------------------
def test_a_frozen_disk_blocks_an_fsync_until_it_is_thawed(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    done = threading.Event()

    def append() -> None:
        if ask(node.reach("peer"), "append late").startswith("ok"):
            done.set()

    node.disk.freeze()
    node.disk.freeze()  # idempotent
    writer = threading.Thread(target=append)
    writer.start()
    assert node.disk.probe(wait_s=0.2).outcome == "stalled"
    assert not done.is_set()
    assert "late" not in appended(node)  # reads go on
    node.disk.thaw()
    node.disk.thaw()
    writer.join(WAIT_S)
    assert done.is_set()
    assert node.disk.probe(wait_s=WAIT_S).outcome != "stalled"


def test_a_process_that_hangs_on_a_frozen_disk_dies_with_the_thaw(cluster: Cluster) -> None:
    node = cluster.nodes[1]
    node.disk.freeze()
    writer = threading.Thread(target=lambda: swallow(lambda: ask(node.reach("peer"), "append x")))
    writer.start()
    assert node.disk.probe(wait_s=0.2).outcome == "stalled"
    node.kill(wait_s=0.2)
    node.disk.thaw()
    assert node.kill(wait_s=WAIT_S)
    writer.join(WAIT_S)


def swallow(action: Callable[[], object]) -> None:
    try:
        action()
    except OSError:
        return


def test_power_loss_keeps_what_was_synced_and_loses_the_rest(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    ask(node.reach("peer"), "append synced")
    unsynced = node.run(["sh", "-c", f"echo unsynced > {node.data_dir}/other"])
    assert unsynced.code == 0, unsynced
    assert node.disk.power_off().steps == ("stopped", "disk-cut", "killed", "unmounted")
    assert not node.process().alive
    node.disk.mount()
    restart(cluster, node)
    assert "synced" in appended(node)
    left = node.run(["sh", "-c", f"cat {node.data_dir}/other"])
    assert "unsynced" not in left.out


def test_a_power_loss_on_a_frozen_disk_goes_through(cluster: Cluster) -> None:
    node = cluster.nodes[1]
    node.disk.freeze()
    assert node.disk.probe(wait_s=0.2).outcome == "stalled"
    assert node.disk.power_off().steps[-1] == "unmounted"
    node.disk.mount()
    restart(cluster, node)
    assert node.disk.probe(wait_s=WAIT_S).outcome != "stalled"


def test_a_full_disk_says_enospc_and_a_drained_one_takes_writes(cluster: Cluster) -> None:
    node = cluster.nodes[2]
    assert node.disk.fill() > 100 << 20
    met = node.disk.probe(wait_s=WAIT_S)
    assert met.outcome == "failed"
    assert "No space left" in met.error
    node.disk.drain()
    node.disk.drain()
    assert node.disk.probe(wait_s=WAIT_S).outcome == "done"


def test_a_broken_disk_fails_writes_until_the_heal_mounts_it_anew(cluster: Cluster) -> None:
    node = cluster.nodes[2]
    node.disk.fail()
    met = node.disk.probe(wait_s=WAIT_S)
    assert met.outcome == "failed"
    assert "Input/output error" in met.error
    assert not heal_all([node])
    assert node.disk.probe(wait_s=WAIT_S).outcome == "done"
    assert not node.process().alive  # a disk cannot be mounted anew beneath a running process


def test_a_slow_disk_lets_every_write_through_after_a_while(cluster: Cluster) -> None:
    node = cluster.nodes[2]
    node.disk.slow(stall_ms=150.0, run_ms=5.0)
    for _ in attempts(10.0, 2.0):  # the disk runs freely while the thread that stalls it is delayed
        met = [node.disk.probe(wait_s=WAIT_S) for _ in range(3)]
        assert {probe.outcome for probe in met} == {"done"}
        if max(probe.elapsed_ms for probe in met) > 50.0:
            break
    assert max(probe.elapsed_ms for probe in met) > 50.0
    node.disk.thaw()
    assert node.disk.probe(wait_s=WAIT_S).outcome != "stalled"


def test_a_wipe_empties_the_data_and_refuses_a_running_process(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    ask(node.reach("peer"), "append gone")
    with pytest.raises(BackendError, match=r"n1: the process still runs; stop it"):
        node.wipe()
    node.kill(wait_s=WAIT_S)
    node.wipe()
    restart(cluster, node)
    assert appended(node) == []


# -- files and commands ------------------------------------------------------------------------------------------
@on_any_disk
def test_files_and_folders_go_up_and_come_down_unchanged(cluster: Cluster, tmp_path: Path) -> None:
    node = cluster.nodes[0]
    for size in (512 << 10, 2 << 20):  # more than one part, and too large for the agent
        data = bytes(range(256)) * (size // 256)
        node.upload(data, f"{node.install_dir}/blob", mode=0o755)
        node.download(f"{node.install_dir}/blob", tmp_path / "blob")
        assert (tmp_path / "blob").read_bytes() == data
    assert (
        node.run([f"{node.python}", "-c", f"import os; print(os.stat('{node.install_dir}/blob').st_mode & 0o777)"]).out
        == "493\n"
    )
    (tmp_path / "up" / "inner").mkdir(parents=True)
    (tmp_path / "up" / "inner" / "file").write_text("x")
    node.upload(tmp_path / "up", f"{node.install_dir}/folder")
    node.download(f"{node.install_dir}/folder", tmp_path / "down")
    assert (tmp_path / "down" / "inner" / "file").read_text() == "x"


@on_any_disk
def test_the_tail_of_a_file_is_read_from_where_the_last_read_ended(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    path = f"{node.log_dir}/tail"
    node.upload(b"one\n", path)
    first, offset = node.read_tail(path, 0)
    assert node.run(["sh", "-c", f"echo two >> {path}"]).code == 0
    second, end = node.read_tail(path, offset)
    assert (first, second, end) == (b"one\n", b"two\n", 8)


@on_any_disk
def test_what_cannot_be_done_names_the_node_and_the_reason(cluster: Cluster, tmp_path: Path) -> None:
    node = cluster.nodes[1]
    with pytest.raises(BackendError, match=r"n2: there is no /nowhere on this node"):
        node.download("/nowhere", tmp_path / "x")
    with pytest.raises(BackendError, match=r"n2: cannot run no-such-tool"):
        node.run(["no-such-tool"])
    with pytest.raises(BackendError, match=r"n2: sleep 60 did not end within 0.1 s"):
        node.run(["sleep", "60"], timeout_s=0.1)
    with pytest.raises(BackendError, match=r"n2: cannot upload .*there is no such file"):
        node.upload(tmp_path / "missing", "/x")


@on_any_disk
def test_collect_stops_the_systems_and_brings_logs_and_data(cluster: Cluster, tmp_path: Path) -> None:
    ask(cluster.nodes[0].reach("peer"), "append collected")
    assert cluster.collect(tmp_path, data=True) == []
    assert not any(node.process().alive for node in cluster.nodes)
    assert "n1 listens on" in (tmp_path / "n1" / "node.log").read_text()
    assert "collected" in (tmp_path / "n1" / "data" / "lines").read_text()
