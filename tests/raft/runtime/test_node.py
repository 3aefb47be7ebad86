"""Real processes on loopback: what they acknowledged survives the leader, twice over."""

import contextlib
import json
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest

import capsize.raft
from capsize.cluster.agent.polling import attempts, wait_until
from capsize.raft.runtime.client import NotDone, RaftClient, Unknown
from capsize.trace.events import events_of

pytestmark = [pytest.mark.slow, pytest.mark.realtime]

NAMES = ("n1", "n2", "n3", "n4", "n5")
PATIENCE_S = 60.0
"""The bound of every wait. Only a test that fails uses it up."""
NEVER_MS = [600_000, 600_000]
"""The election timeout of a node that starts no election by itself."""


class Cluster:
    """Processes of the package itself, with the parent folder of `raft/` as their directory."""

    def __init__(self, directory: Path, size: int = 3, **settings: object) -> None:
        self.directory = directory
        self.names = NAMES[:size]
        self.settings = settings
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.reserved: list[socket.socket] = []
        self.ports = {name: self.reserve_port() for name in self.names}

    def reserve_port(self) -> int:
        """Return a free port. Linux gives it to no other socket until `stop`, even while its node is down."""
        holder = socket.socket()
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        port: int = holder.getsockname()[1]
        self.reserved.append(holder)
        if sys.platform != "linux":  # BSD kernels would not let the node bind it
            holder.close()
        return port

    def start(self, name: str, **more: object) -> None:
        home = self.directory / name
        home.mkdir(exist_ok=True)
        config = {
            "node": name,
            "listen": ["127.0.0.1", self.ports[name]],
            "peers": {peer: ["127.0.0.1", port] for peer, port in self.ports.items()},
            "data_dir": str(home / "data"),
            "trace": str(home / "trace.jsonl"),
            **self.settings,
            **more,
        }
        path = home / "config.json"
        path.write_text(json.dumps(config))
        root = Path(capsize.raft.__file__).parent.resolve().parent
        with (home / "node.log").open("ab") as log:
            self.processes[name] = subprocess.Popen(
                [sys.executable, "-m", "raft", "--config", str(path)], cwd=root, stderr=log, stdout=log
            )

    def kill(self, name: str) -> None:
        self.processes[name].kill()
        self.processes[name].wait(PATIENCE_S)

    def client(self, name: str, client_id: str = "test", timeout_s: float = PATIENCE_S) -> RaftClient:
        return RaftClient(("127.0.0.1", self.ports[name]), client_id=client_id, timeout_s=timeout_s)

    def status(self, name: str) -> dict[str, object]:
        client = self.client(name)
        try:
            return client.status()
        finally:
            client.close()

    def leadership(self, *, but: str = "") -> tuple[str, Any]:
        """Wait, bounded, for a leader other than `but` that every running node knows of; return it and its term."""
        known: set[tuple[object, object]] = set()
        for _ in attempts(PATIENCE_S, 0.02):
            running = [name for name, process in self.processes.items() if process.poll() is None]
            with contextlib.suppress(OSError, NotDone):
                known = {(status["leader"], status["term"]) for status in map(self.status, running)}
                (leader, term), *others = known
                if not others and leader not in (None, but):
                    return str(leader), term
        raise AssertionError(f"no leader in time; the nodes say {known}")

    def leader(self, *, but: str = "") -> str:
        return self.leadership(but=but)[0]

    def agree(self, within_s: float = PATIENCE_S) -> list[dict[str, object]]:
        """Wait, bounded, until every node has applied the same log; return what they say."""
        deadline = time.monotonic() + within_s
        said: list[dict[str, object]] = []
        while time.monotonic() < deadline:
            try:
                said = [self.status(name) for name in self.names]
            except OSError, NotDone:
                continue
            if len({(s["applied_index"], s["last_index"]) for s in said}) == 1:
                return said
            time.sleep(0.02)
        raise AssertionError(f"the nodes do not agree: {said}")

    def stop(self) -> None:
        for process in self.processes.values():
            process.send_signal(signal.SIGTERM)
        for process in self.processes.values():
            try:
                process.wait(PATIENCE_S)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait(PATIENCE_S)
        for holder in self.reserved:
            holder.close()


@pytest.fixture
def cluster(tmp_path, request):
    """Three nodes, or as many as the test's parameter says."""
    running = Cluster(tmp_path, getattr(request, "param", 3))
    for name in running.names:
        running.start(name)
    yield running
    running.stop()


@pytest.fixture
def led_by_n1(tmp_path):
    """Three nodes, of which only n1 starts elections by itself. No delay makes a leader step down."""
    running = Cluster(tmp_path, check_quorum=False, disk_stall_ms=0)
    running.start("n1")
    for name in running.names[1:]:
        running.start(name, election_timeout_ms=NEVER_MS)
    yield running
    running.stop()


alone = pytest.mark.parametrize("cluster", [1], indirect=True, ids=["alone"])


def answered(request: Callable[[], Any]) -> Any:
    """Repeat a request, bounded, while it meets an election or a link that is not connected yet."""
    last: Exception | None = None
    for _ in attempts(PATIENCE_S, 0.02):
        try:
            return request()
        except (NotDone, Unknown) as error:
            if "during the backup" in str(error):  # a stale backup, which no delay explains
                raise
            last = error
    raise AssertionError(f"no answer in time: {last}")


def done(client: RaftClient, f: str, key: str, value: object = None) -> tuple[Any, Any]:
    """Invoke an operation until it is acknowledged. All attempts have one number, so it takes effect once."""
    client.seq += 1
    return answered(partial(client.invoke, f, key, value, seq=client.seq))


def keep_adding(cluster: Cluster, name: str, stop: threading.Event, added: list[str]) -> None:
    """Append unique words through one node until told to stop; remember those that were acknowledged."""
    client = cluster.client(name, client_id=f"adder-{name}")
    count = 0
    while not stop.is_set():
        count += 1
        word = f"{name}.{count}"
        try:
            client.invoke("append", "words", [word])
        except Exception:  # whatever went wrong, the word was not acknowledged
            time.sleep(0.01)
        else:
            added.append(word)
    client.close()


@pytest.mark.parametrize("cluster", [5], indirect=True)
def test_nothing_acknowledged_is_lost_when_leaders_are_killed(cluster):
    cluster.leader()
    stop, added = threading.Event(), {name: [] for name in NAMES}
    threads = [
        threading.Thread(target=keep_adding, args=(cluster, name, stop, added[name]), daemon=True) for name in NAMES
    ]
    for thread in threads:
        thread.start()
    killed = ""
    for _ in range(2):
        time.sleep(0.7)
        killed = cluster.leader()
        cluster.kill(killed)
        cluster.leader(but=killed)
        cluster.start(killed)
    time.sleep(0.5)
    wait_until(lambda: sum(map(len, added.values())) > 100, PATIENCE_S)
    stop.set()
    for thread in threads:
        thread.join(PATIENCE_S)
    said = cluster.agree()
    assert len({s["state_hash"] for s in said}) == 1
    for name in NAMES:
        words, _ = done(cluster.client(name), "get", "words")
        assert len(words) == len(set(words)), "a word was added twice"
        assert {word for words_of in added.values() for word in words_of} <= set(words), "an acknowledged word is gone"
    assert sum(map(len, added.values())) > 100


def test_a_client_gets_evidence_and_definite_errors(cluster):
    leader = cluster.leader()
    follower = next(name for name in cluster.names if name != leader)
    with cluster.client(follower) as client:
        result, meta = done(client, "incr", "n", 2)
        assert result == 2
        assert meta["served_by"] == follower
        assert meta["log_index"] > 0
        assert answered(partial(client.invoke, "incr", "n", 2, seq=client.seq))[0] == 2  # the same request again
        with pytest.raises(NotDone, match="unknown command"):
            client.invoke("fly", "n")
    cluster.kill(follower)
    with pytest.raises(NotDone, match="cannot connect"):
        cluster.client(follower).invoke("get", "n")


def test_a_backup_through_a_follower_holds_every_acknowledged_write(cluster):
    leader = cluster.leader()
    follower = next(name for name in cluster.names if name != leader)
    with cluster.client(leader) as writer, cluster.client(follower, "operator") as operator:
        _, meta = done(writer, "put", "x", 1)
        backup = json.loads(answered(operator.backup))
    assert backup["base"][0] >= meta["log_index"]
    assert backup["state"]["values"] == {'"x"': 1}


def test_a_kill_between_append_and_fsync_loses_no_acknowledged_write(cluster):
    """Failpoints: the leader dies at the worst place, and comes back."""
    leader, term = cluster.leadership()
    possible = {1, 2}
    with cluster.client(leader) as client:
        done(client, "put", "x", 1)
        client.failpoint("after_append", "kill")
        for _ in attempts(PATIENCE_S, 0.02):
            with contextlib.suppress(ConnectionError, NotDone, Unknown):
                _, meta = client.invoke("put", "x", 2, seq=client.seq + 1)
                assert meta["term"] > term, "only a later leader can commit it"
                possible = {2}
            if cluster.processes[leader].poll() is not None:
                break
    assert cluster.processes[leader].poll() is not None
    cluster.leader(but=leader)
    cluster.start(leader)
    cluster.agree()
    values = {done(cluster.client(name), "get", "x")[0] for name in cluster.names}
    assert len(values) == 1
    assert values <= possible


def test_leadership_is_handed_over_on_request(led_by_n1):
    """Only a transfer can make n2 the leader. A delayed one is given up, or n1 wins the next election."""
    assert led_by_n1.leader() == "n1"
    with led_by_n1.client("n1") as client:
        for _ in attempts(PATIENCE_S, 0.02):
            with contextlib.suppress(NotDone):
                client.admin("transfer", "n2")
            if led_by_n1.leader() == "n2":
                break
    assert led_by_n1.leader() == "n2"


def events_in(trace: Path) -> list[Any]:
    lines = trace.read_text().rstrip("\0").splitlines()
    return [event for line in lines for event in events_of(json.loads(line))]


def test_a_node_stops_on_a_signal_and_its_trace_is_whole(cluster):
    cluster.leader()
    with cluster.client("n1") as client:
        done(client, "put", "x", 1)
    cluster.stop()
    assert {process.returncode for process in cluster.processes.values()} == {0}
    for name in cluster.names:
        events = events_in(cluster.directory / name / "trace.jsonl")
        assert [event["lc"] for event in events] == list(range(1, len(events) + 1))
        assert events[0]["ev"] == "recover"
        assert set(events[0]["st"]) >= {"term", "vote", "role", "commit", "applied", "last", "base", "dur", "cfg"}
        assert events[-1]["ev"] == "stop"
        assert {event["inc"] for event in events} == {1}


def test_a_boot_is_in_the_trace_before_anything_else_happens(cluster):
    cluster.leader()
    cluster.kill("n2")
    cluster.ports["n2"] = cluster.reserve_port()  # where no other node looks for it
    cluster.start("n2", election_timeout_ms=NEVER_MS)
    deadline = time.monotonic() + PATIENCE_S
    while (cluster.directory / "n2" / "node.log").read_text().count("listens") != 2:
        assert time.monotonic() < deadline
        time.sleep(0.01)
    cluster.status("n2")  # answered in a later turn of its loop
    cluster.kill("n2")
    last = events_in(cluster.directory / "n2" / "trace.jsonl")[-1]
    assert (last["inc"], last["lc"], last["ev"]) == (2, 1, "recover")


@alone
def test_a_corrupt_log_is_refused_with_exit_code_3(cluster):
    cluster.leader()
    with cluster.client("n1") as client:
        for number in range(20):
            done(client, "put", "x", number)
    cluster.kill("n1")
    (segment,) = (cluster.directory / "n1" / "data" / "log").glob("*.seg")
    content = bytearray(segment.read_bytes())
    content[len(content) // 2] ^= 1
    segment.write_bytes(content)
    cluster.start("n1")
    assert cluster.processes["n1"].wait(PATIENCE_S) == 3
    assert "synced data is damaged" in (cluster.directory / "n1" / "node.log").read_text()


@alone
def test_a_port_in_use_is_told_with_exit_code_4(cluster):
    cluster.kill("n1")
    with socket.create_server(("127.0.0.1", 0)) as bound:
        taken = bound.getsockname()[1]
        cluster.start("n1", listen=["127.0.0.1", taken])
        assert cluster.processes["n1"].wait(PATIENCE_S) == 4
    assert f"cannot listen on 127.0.0.1:{taken}" in (cluster.directory / "n1" / "node.log").read_text()
