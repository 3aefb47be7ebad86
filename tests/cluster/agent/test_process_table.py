"""The search for the descendants of a process skips older processes, and misses no newer one."""

import os
import subprocess
import sys

import psutil
import pytest

from capsize.cluster.agent import process_table
from capsize.cluster.agent.process_table import live_family, stat_of

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="it needs /proc")


def test_the_family_is_what_psutil_finds_also_for_an_older_root_after_a_newer_one():
    command = ["sh", "-c", "exec 3<&0; (cat <&3 & echo; wait) & wait"]
    for _ in range(2):
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as shell:
            shell.stdout.readline()
            family = {shell.pid, *(each.pid for each in psutil.Process(shell.pid).children(recursive=True))}
            assert len(family) >= 3
            assert {*live_family({shell.pid})} == family
            assert {*live_family({os.getpid()})} >= {os.getpid(), *family}


def test_an_older_process_is_read_only_once(monkeypatch):
    read = []
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as child:
        live_family({child.pid})
        monkeypatch.setattr(process_table, "stat_of", lambda pid: read.append(pid) or stat_of(pid))
        assert live_family({child.pid}) == [child.pid]
    assert child.pid in read
    assert os.getpid() not in read
