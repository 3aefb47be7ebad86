"""The disk answers rare calls as ext4 does, or records that it has refused them."""

import ctypes
import errno
import fcntl
import json
import os
import shutil
import struct

import linux_calls
import pytest
from lone_node import LoneNode
from mentions import mentions
from nemesis_lines import line

from capsize.checker.cluster.crashed import check_crashes
from capsize.history.columns import History
from capsize.history.verdict import Axis

GET_FLAGS = 0x80086601


@pytest.fixture
def node(tmp_path):
    with LoneNode(tmp_path / "node") as node:
        node.write("x", b"data")
        yield node


def error_of(call, *arguments):
    with pytest.raises(OSError) as raised:
        call(*arguments)
    return raised.value.errno


def acl(*users):
    entries = [(1, 6, -1), *((2, 6, user) for user in users), (4, 4, -1), *[(16, 6, -1)] * bool(users), (32, 4, -1)]
    return struct.pack("=I", 2) + b"".join(struct.pack("=HHi", *entry) for entry in entries)


@pytest.mark.fuse
def test_extended_attributes_have_the_answers_of_their_manual(node):
    file, long = node.data / "x", b"\0long" * 200
    assert (os.listxattr(file), error_of(os.getxattr, file, "user.a")) == ([], errno.ENODATA)
    assert error_of(os.setxattr, file, "user.a", b"", os.XATTR_REPLACE) == errno.ENODATA
    assert error_of(os.removexattr, file, "user.a") == errno.ENODATA
    os.setxattr(file, "user.a", b"", os.XATTR_CREATE)
    os.setxattr(file, "user.b", long)
    assert error_of(os.setxattr, file, "user.a", b"", os.XATTR_CREATE) == errno.EEXIST
    assert {name: os.getxattr(file, name) for name in os.listxattr(file)} == {"user.a": b"", "user.b": long}


@pytest.mark.fuse
def test_ordinary_programs_meet_no_refusal(node):
    shutil.copy2(node.data / "x", node.data / "copy")
    with (node.data / "x").open() as file, (node.data / "y").open("w") as other:
        assert not file.isatty()
        copy_range = ctypes.CDLL(None).copy_file_range  # some builds of Python have no os.copy_file_range
        assert copy_range(file.fileno(), None, other.fileno(), None, ctypes.c_size_t(4), 0) == 4
        fcntl.flock(other, fcntl.LOCK_EX)
    assert error_of(os.setxattr, node.data / "x", "system.posix_acl_access", acl()) == errno.EOPNOTSUPP
    assert node.agent.run(["cp", "-a", str(node.data / "x"), str(node.data / "z")], timeout_s=60)[0] == 0
    assert node.agent.run(["ls", "-l", str(node.data)], timeout_s=60)[0] == 0
    assert node.disk.refused_calls() == {}


@pytest.mark.fuse
@pytest.mark.root
def test_each_kind_of_refused_call_is_recorded_once(node):
    for _ in range(2):
        with (node.data / "x").open() as file:
            error_of(fcntl.ioctl, file, GET_FLAGS, bytes(8))
        error_of(os.setxattr, node.data / "x", "system.posix_acl_access", acl(1000))
        error_of(linux_calls.rename, node.data / "x", node.data / "y", linux_calls.WHITEOUT)
    calls = ["ioctl 0x80086601", "setxattr of system.posix_acl_access", "renameat2 with the flags 0x4"]
    assert list(node.disk.refused_calls()) == calls
    lines = map(json.loads, (node.log.parent / "disk.jsonl").read_text().splitlines())
    assert [each["refused"] for each in lines if "refused" in each] == calls
    node.start(["true"])
    assert node.disk.refused_calls() == {}


def test_a_crash_after_a_refused_call_is_unknown_and_names_it():
    crash = line(5, "crash", node="n1", code=1, last_words="cannot open the log", refused_calls=["ioctl 0x80086601"])
    verdict = check_crashes(History.from_events([crash]))
    assert verdict.valid == "unknown"
    assert mentions(verdict.axes[Axis.HARNESS].because[0], "n1", "ioctl 0x80086601", "--disk plain")
