"""Whether a program runs on the nodes is read from its header."""

import re
import subprocess
from pathlib import Path

import pytest

from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.fetch.executables import why_unfit
from capsize.cluster.fetch.platforms import Platform, nodes_platform
from capsize.cluster.systems.etcd import Etcd
from capsize.errors import AdapterError
from capsize.test.plan.planner import prepare_system


def elf(machine: int) -> bytes:
    return b"\x7fELF\x02\x01".ljust(18, b"\0") + machine.to_bytes(2, "little").ljust(46, b"\0")


@pytest.mark.parametrize(
    ("content", "nodes", "why"),
    [
        (elf(62), Platform("linux", "amd64", (2, 17)), ""),
        (elf(62), Platform("linux", "arm64", (2, 36)), "is for linux-amd64"),
        (elf(183), Platform("darwin", "arm64"), "is for linux-arm64"),
        (b"\xcf\xfa\xed\xfe" + bytes(60), Platform("linux", "arm64"), "is for macOS"),
        (b"\xcf\xfa\xed\xfe" + bytes(60), Platform("darwin", "arm64"), ""),
        (b"#!/bin/sh\n", Platform("linux", "arm64"), ""),
        (elf(62)[:40] + b"\xff" * 24, Platform("linux", "amd64", (2, 36)), ""),
    ],
    ids=["same", "processor", "linux-on-mac", "mac-on-linux", "mac", "script", "damaged"],
)
def test_a_program_for_another_system_or_processor_is_unfit(
    tmp_path: Path, content: bytes, nodes: Platform, why: str
) -> None:
    (tmp_path / "program").write_bytes(content)
    assert why_unfit(tmp_path / "program", nodes) == why


@pytest.mark.program("objdump", "dpkg")
def test_a_program_needs_the_newest_glibc_that_objdump_lists_for_it() -> None:
    listed = subprocess.run(["objdump", "-p", "/bin/ls"], capture_output=True, text=True, check=True).stdout
    minor = max(map(int, re.findall(r"GLIBC_2\.(\d+)", listed)))
    arch = subprocess.run(["dpkg", "--print-architecture"], capture_output=True, text=True, check=True).stdout.strip()
    assert why_unfit(Path("/bin/ls"), Platform("linux", arch, (2, minor))) == ""
    assert why_unfit(Path("/bin/ls"), Platform("linux", arch, (2, minor - 1))) == f"needs glibc 2.{minor}"


def test_a_binary_that_cannot_run_on_the_nodes_is_refused_before_they_exist(tmp_path: Path, own_cache: Path) -> None:
    (tmp_path / "etcd").write_bytes(elf(62))
    backend = LocalBackend("test-unfit")
    backend.platform = Platform("linux", "arm64", (2, 36))
    with pytest.raises(AdapterError, match=r"etcd is for linux-amd64, but the nodes are linux-arm64 with glibc 2\.36"):
        prepare_system(Etcd(version=str(tmp_path / "etcd")), backend)
    assert nodes_platform() == backend.platform
