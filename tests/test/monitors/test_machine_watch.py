"""capsize records its own trouble, and does not take a server's words for it."""

import errno
import os
import resource
from types import SimpleNamespace
from urllib.error import URLError

import pytest

from capsize.errors import DefiniteError
from capsize.history.recorder import Recorder
from capsize.test.monitors import machine_watch
from capsize.test.monitors.machine_watch import MachineWatch, note_error, raise_file_limit

S = 10**9
NO_FILES = OSError(errno.EMFILE, "Too many open files")


class Machine:
    """A watch whose clocks the test moves, and whose threads only wait."""

    def __init__(self, folder, monkeypatch):
        self.time_s = self.slept_s = 0
        monkeypatch.setattr(machine_watch, "slept_ns", lambda: self.slept_s * S)
        monkeypatch.setattr(machine_watch, "BEAT_S", 3600)
        self.recorder = Recorder(folder / "history.jsonl", self)
        self.watch = MachineWatch(self.recorder, self, [folder])

    def now_ns(self):
        return self.time_s * S

    def recorded(self, field):
        return [line["value"].get(field) for line in self.recorder.nemesis_lines]


@pytest.fixture
def machine(tmp_path, monkeypatch):
    machine = Machine(tmp_path, monkeypatch)
    machine.watch.start()
    yield machine
    machine.watch.stop()
    machine.recorder.close()


def test_a_stop_and_a_sleep_are_recorded_and_take_at_most_a_second_from_the_run(machine):
    running_s = []
    for machine.time_s, machine.slept_s in [(1, 0), (16, 0), (17, 0), (17, 600), (18, 600)]:
        running_s.append(machine.watch.now_ns() / S)
    assert running_s == [1, 2, 3, 3, 4]
    assert (machine.recorded("for_s"), machine.recorded("asleep_s")) == ([15, 600], [0, 600])


def caused_by(cause):
    error = DefiniteError("no connection")
    error.__cause__ = cause or error
    return error


@pytest.mark.parametrize(
    ("error", "kinds"),
    [
        (NO_FILES, ["files"]),
        (caused_by(NO_FILES), ["files"]),
        (URLError(NO_FILES), ["files"]),
        (ExceptionGroup("all addresses failed", [NO_FILES]), ["files"]),
        (MemoryError(), ["memory"]),
        (RuntimeError("can't start new thread"), ["memory"]),
        (DefiniteError("HTTP 500: [Errno 24] Too many open files"), []),
        (OSError(errno.EADDRNOTAVAIL, "Cannot assign requested address"), []),
        (caused_by(None), []),
    ],
)
def test_only_an_error_of_this_process_is_a_shortage(machine, error, kinds):
    note_error(error)
    assert machine.recorded("of") == kinds


def test_a_client_program_lacks_ports_if_capsize_gets_none_either(machine, monkeypatch):
    monkeypatch.setattr(machine_watch, "_has_free_port", lambda: False)
    note_error(DefiniteError("dial tcp: connect: cannot assign requested address"))
    assert machine.recorded("of") == ["ports"]


def test_a_lasting_shortage_is_recorded_every_two_seconds(machine):
    for machine.time_s in (0, 0, 1, 2):
        note_error(NO_FILES)
    assert machine.recorded("of") == ["files", "files"]


@pytest.mark.parametrize(
    ("memory", "blocks", "inodes", "kinds"),
    [(S, 999, 9, []), (9, 999, 9, ["memory"]), (S, 1, 9, ["disk"]), (S, 999, 0, ["disk"])],
)
def test_memory_and_disk_are_measured(machine, monkeypatch, memory, blocks, inodes, kinds):
    disk = os.statvfs_result((4096, 4096, 1000, blocks, blocks, 1000, inodes, inodes, 0, 255))
    monkeypatch.setattr(os, "statvfs", lambda folder: disk)
    monkeypatch.setattr("psutil.virtual_memory", lambda: SimpleNamespace(available=memory))
    machine.watch.measure()
    assert machine.recorded("of") == kinds


def test_a_low_limit_of_files_is_recorded_without_a_descriptor_and_can_be_raised(machine):
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (3, hard))
        machine.watch.measure()
        machine.recorder.nemesis("liveness-mode", {})  # it rewrites the header
        raise_file_limit()
        raised, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
    assert machine.recorded("of") == ["files", None]
    assert raised in (hard, machine_watch.WANTED_FILES)
