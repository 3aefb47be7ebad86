"""A node without libfaketime gets this machine's, but only if it runs there."""

import platform
import shutil
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from capsize.cluster import node as module
from capsize.cluster.node import Node

pytestmark = pytest.mark.program("dpkg")  # so /bin/ls needs glibc, and can stand for the library


@pytest.mark.parametrize(
    ("host", "why"),
    [
        (f"Linux {platform.machine()}\nglibc 2.99", ""),
        (f"Linux {platform.machine()}\nglibc 2.17", "this machine's needs glibc 2."),
        ("Linux riscv64\nglibc 2.99", "this machine's is for linux-"),
    ],
)
def test_libfaketime_is_uploaded_only_if_it_fits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, host: str, why: str
) -> None:
    shutil.copy("/bin/ls", tmp_path / "libfaketimeMT.so.1")
    monkeypatch.setattr(module, "LIBRARIES", str(tmp_path))
    clock = SimpleNamespace(missing_library=lambda: "/run/library")
    agent: Any = SimpleNamespace(clock=clock, run=lambda *_, **__: (0, host, ""))
    node = Node("n1", agent, "/root", "127.0.0.1", len, str)
    uploaded: list[str] = []
    monkeypatch.setattr(node, "upload", lambda _, target: uploaded.append(target))
    assert why in node.why_no_clock()
    assert uploaded == ([] if why else ["/run/library"])
