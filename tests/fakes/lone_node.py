"""One real agent with a real disk, without a cluster: as much of a node as the faults of disks and processes need."""

import functools
import os
import sys
from concurrent.futures import ThreadPoolExecutor

from capsize.cluster.agent.agent import Agent
from capsize.cluster.agent.host import use_private_mounts
from capsize.cluster.agent.polling import wait_until
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.fault import Plan

N1 = Plan(("n1",))
WAIT_S = 60.0


def with_private_mounts(function):
    """Run a function in a thread with its own mounts, as a real agent has them. Every use of an ext4 disk needs this.

    Otherwise a new mount namespace of another test keeps the disk mounted, and a second mount corrupts the image.
    """

    @functools.wraps(function)
    def call(*arguments, **named):
        with ThreadPoolExecutor(1, initializer=use_private_mounts if os.geteuid() == 0 else None) as thread:
            return thread.submit(function, *arguments, **named).result()

    return call


class LoneNode:
    """A context manager. Faults restart `argv` in the data folder, if there is one."""

    name = "n1"

    def __init__(self, root, disk="fuse", argv=None):
        self.agent = Agent({"label": f"test-{os.getpid()}", "node": self.name, "root": str(root)})
        self.agent.create_disk(disk)
        self.disk, self.process = self.agent.disk, self.agent.process.probe
        self.disk.settle()
        self.data, self.log = root / "disk/data", root / "log/out"
        self.argv = argv
        self.active = ActiveFaults([self], lambda _: self.argv and self.start(self.argv))
        self.starter = ThreadPoolExecutor(1)  # a thread keeps the filter for syncfs until it ends

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.disk.thaw()
        self.kill()
        self.disk.unmount()
        self.starter.shutdown()

    def start(self, argv):
        self.starter.submit(self.agent.start, argv, {}, str(self.data), self.log.name).result()

    def kill(self, wait_s=None, between=None):
        return self.agent.kill(wait_s=WAIT_S, between=between)

    def serve(self, program):
        """Start some lines of Python, and wait until they print `ready`."""
        self.log.write_text("")
        self.start([sys.executable, "-Suc", f"import ctypes, mmap, os, threading, time\n{program}\ntime.sleep(600)"])
        wait_until(lambda: "ready\n" in self.log.read_text() or not self.process().alive, WAIT_S, 0.005)
        assert self.log.read_text() == "ready\n"

    def write(self, name, data, at=0, *, sync=True):
        handle = os.open(self.data / name, os.O_WRONLY | os.O_CREAT)
        try:
            os.pwrite(handle, data, at)
            if sync:
                os.fsync(handle)
        finally:
            os.close(handle)

    def sync(self, name="."):
        handle = os.open(self.data / name, os.O_RDONLY)
        try:
            os.fsync(handle)
        finally:
            os.close(handle)

    def read(self, name):
        return (self.data / name).read_bytes() if (self.data / name).exists() else None

    def lose_power(self, mode="strict", seed=0):
        self.disk.power_off(mode, seed)
        self.disk.mount()
