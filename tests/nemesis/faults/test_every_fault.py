"""Every fault on four running nodes: it lands, it heals, and nothing of it is left on any node."""

import contextlib
import os
import threading
import time
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

import pytest
from retry import Inconclusive
from variants import long_except

from capsize.cluster.backends.backend import Backend
from capsize.cluster.backends.docker import DockerBackend
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.cluster import Cluster
from capsize.cluster.node import Node
from capsize.cluster.systems.raft import ReferenceRaft
from capsize.history.clock import MonotonicClock
from capsize.history.cluster.upgrades import UPGRADES
from capsize.history.operation import Invocation
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.cluster_admin import ClusterAdmin
from capsize.nemesis.executor import Nemesis
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.schedule import Schedule, generate_schedule

pytestmark = pytest.mark.realtime

WRITES = 40
"""So that the log holds enough to be damaged."""
HOLD_S = 0.3
OF_BACKENDS = ["minority", "random-cuts", "flapping", "swizzle"] + [
    name
    for name, fault in FAULTS.items()
    if fault.__module__.rpartition(".")[2] in ("clients", "shaping", "damage", "clock", "skip_time", "pressure")
]
"""What is done to links, files, clocks and limits: the rest needs nothing of the backend but processes."""
OF_OUR_DISK = [name for name, fault in FAULTS.items() if "fuse" in fault.needs]
"""What an ext4 cannot do."""
ON_CONTAINERS = [
    name
    for name, fault in FAULTS.items()
    if fault.hooks <= ReferenceRaft().capabilities() and name not in (*OF_OUR_DISK, *UPGRADES)
]
FIRST_OF_FAMILY = {FAULTS[name].__module__: name for name in reversed(ON_CONTAINERS)}
IN_A_ROW = {"rolling-restart": 6.0, "crash-loop": 1.0, "shrink": 1.0}


class Bench:
    """A cluster on a backend, and its nemesis."""

    def __init__(self, backend: Backend) -> None:
        system = ReferenceRaft(election_timeout_ms="800-1600")  # the machine may be busy
        self.cluster = Cluster(system, backend, backend.create(4))
        self.admin = ClusterAdmin(self.cluster)
        self.timers = False
        self.written = 0
        self.ending = threading.Event()
        self.prepare(frozenset({"clients", "clock", "skip", "pressure"}))
        self.cluster.start()
        self.cluster.wait_ready(60.0)
        self.fill()

    def prepare(self, needs: frozenset[str]) -> None:
        self.cluster.prepare(needs & self.cluster.backend.capabilities())

    def restart(self, *, timers: bool) -> None:
        """Start every process anew, with timers that follow its clock or with timers that do not."""
        if timers is self.timers:
            return
        self.timers = timers
        self.prepare(frozenset({"clients", "clock", "pressure"} | ({"monotonic"} if timers else {"skip"})))
        self.cluster.at_once(lambda node: node.kill())
        self.cluster.at_once(self.cluster.restart)

    def fill(self) -> None:
        """Write on every node until the end: some faults hit in the middle of its reply, others need a log."""
        for number in range(len(self.cluster.nodes)):
            threading.Thread(target=self._write, args=(number,), daemon=True).start()
        deadline = time.monotonic() + 60.0
        while self.written < WRITES:
            assert time.monotonic() < deadline, f"{self.written} writes within 60 s"
            time.sleep(0.05)

    def _write(self, number: int) -> None:
        node, process = self.cluster.nodes[number], 0
        while not self.ending.wait(0.05):
            process += 1
            client = self.cluster.system.client(node, 1000 * number + process)
            client.timeout_s = 4.0
            with contextlib.suppress(Exception):  # nodes are down, cut off, frozen: that is what is tested
                client.open()
                while not self.ending.wait(0.05):
                    client.invoke(Invocation("write", "filler", f"value {self.written}"))
                    self.written += 1
            client.close()

    def play(self, name: str) -> list[Mapping[str, Any]]:
        """Inject one fault of a kind now, and return what was recorded."""
        step = generate_schedule(7, [FAULTS[name]], 20.0).steps[0]
        if step.is_at_crash_point:  # the transfer would be a second fault
            step = replace(step, fault=replace(step.fault, then_lead=False))
        lines: list[Mapping[str, Any]] = []
        nemesis = Nemesis(
            Schedule((replace(step, at_s=0.0, duration_s=IN_A_ROW.get(name, HOLD_S)),), 7),
            ActiveFaults(self.cluster.nodes, self.cluster.restart, self.admin),
            record=lambda kind, value: lines.append(value) if "phase" in value else None,
            leader=self.admin.leader,
            clock=MonotonicClock(),
        )
        nemesis.start()
        deadline = time.monotonic() + 60.0
        while time.monotonic() < deadline and not {"heal-probe", "skip"} & {line["phase"] for line in lines}:
            time.sleep(0.01)
        nemesis.stop(timeout_s=60.0)
        return lines


@pytest.fixture(scope="module")
def docker() -> Iterator[Bench]:
    yield from opened(DockerBackend(f"test-words-{os.getpid()}"))


@pytest.fixture(scope="module")
def local() -> Iterator[Bench]:
    yield from opened(LocalBackend(f"test-words-l-{os.getpid()}"))


@pytest.fixture(scope="module")
def ours() -> Iterator[Bench]:
    yield from opened(LocalBackend(f"test-words-f-{os.getpid()}", disk="fuse"))


def opened(backend: Backend) -> Iterator[Bench]:
    with contextlib.ExitStack() as stack:
        stack.callback(backend.destroy)
        bench = Bench(backend)
        stack.callback(bench.ending.set)
        yield bench


def lands_and_heals(bench: Bench, name: str) -> None:
    bench.restart(timers=name == "time-rate")
    bench.cluster.wait_ready(40.0)
    found = {line["phase"]: line for line in bench.play(name)}
    if "skip" in found:  # a busy machine may change its leader, or write nothing, while a fault waits
        raise Inconclusive(f"the fault did not start: {found['skip']['detail']}")
    assert "error" not in found, found["error"]["detail"]
    assert found["probe"]["landed"], found["probe"]["detail"]
    assert found["heal-probe"]["landed"], found["heal-probe"]["detail"]
    if name in ("full-disk", "dead-disk"):  # where the error is met late, the run starts the node again
        bench.cluster.at_once(bench.cluster.restart)
    left = {name: said for name, said in bench.cluster.at_once(partial(left_on, timers=bench.timers)).items() if said}
    assert not left
    bench.cluster.wait_ready(40.0)


def left_on(node: Node, *, timers: bool) -> list[str]:
    """Return what of a fault is left on a node, looked up in its kernel and its files."""
    assert isinstance(node, Node)
    left: list[str] = []
    state = node.process()
    if not state.alive or state.state in ("T", "t"):
        left.append(f"process {state}")
    if node.disk.probe(wait_s=30.0).outcome != "done":
        left.append("disk")
    others = node.run(["ls", "-A", f"{node.root}/disk"]).out.split()
    left += [name for name in others if name.startswith("capsize-")]
    if node.address != "127.0.0.1":
        left += [rule for rule in node.run(["iptables", "-w", "-S"]).out.splitlines() if rule.startswith("-A CAPSIZE-")]
    clock = node.agent.read_clock(watch_s=0.3)
    if abs(clock.rate - 1) > 0.2 or (clock.offset_s and not timers):  # with timers it keeps what it gained
        left.append(f"clock {clock}")
    if "kept" in node.run(["ls", f"{node.root}/run"]).out.split():
        left.append("a copy of the data")
    limits = node.agent.limits.read()
    if limits.cpus is not None or limits.memory_bytes is not None:
        left.append(f"limits {limits}")
    return left


@pytest.mark.slow
@pytest.mark.docker
@pytest.mark.parametrize("name", long_except(ON_CONTAINERS, {*FIRST_OF_FAMILY.values()} - {"late-return"}))
def test_every_fault_lands_on_containers_and_heals_completely(docker: Bench, name: str) -> None:
    lands_and_heals(docker, name)


@pytest.mark.slow
@pytest.mark.root
@pytest.mark.parametrize("name", long_except(OF_BACKENDS, OF_BACKENDS[:1]))
def test_every_fault_of_the_backend_lands_on_local_nodes_or_is_refused_with_a_reason(local: Bench, name: str) -> None:
    backend = local.cluster.backend
    missing = FAULTS[name].needs - backend.capabilities()
    if missing:
        assert missing <= {"clients", "clock", "monotonic", "skip"}
        assert all(
            backend.why_not(need).startswith("local: ") and "there" not in backend.why_not(need) for need in missing
        )
        return
    lands_and_heals(local, name)


@pytest.mark.slow
@pytest.mark.fuse
@pytest.mark.parametrize("name", long_except(OF_OUR_DISK, OF_OUR_DISK[:1]))
def test_every_fault_of_our_own_disk_lands_on_nodes_that_have_it_and_heals_completely(ours: Bench, name: str) -> None:
    lands_and_heals(ours, name)
