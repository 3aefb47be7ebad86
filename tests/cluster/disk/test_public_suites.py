"""Two public test suites for file systems judge capsize's own. Both are Rust crates."""

import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest
from lone_node import LoneNode

pytestmark = [
    pytest.mark.fuse,
    pytest.mark.slow,
    pytest.mark.long,
    pytest.mark.download,
    pytest.mark.program("cargo"),
    pytest.mark.timeout(1800),
]
VERSIONS = {"fsx": "0.3.2", "pjdfstest": "0.2.2"}
FSX = """
[weights]
close_open = 1.0
fsync = 1.0
fdatasync = 1.0
invalidate = 1.0
posix_fallocate = 1.0
punch_hole = 1.0
sendfile = 1.0
copy_file_range = 1.0
"""
PJDFSTEST = """
[features]
posix_fallocate = {}
rename_ctime = {}
utime_now = {}
utimensat = {}

[settings]
naptime = 0.02
allow_remount = false
expected_failures = []

[dummy_auth]
entries = [["daemon", "daemon"], ["bin", "bin"]]
"""


def installed(crate, folder):
    """Return the program of a crate; it is built unless it is on the path."""
    if program := shutil.which(crate):
        return program
    subprocess.run(["cargo", "install", "--root", folder, "--version", VERSIONS[crate], crate], check=True)
    return folder / "bin" / crate


@pytest.fixture
def node():
    with tempfile.TemporaryDirectory() as folder, LoneNode(Path(folder)) as node:
        Path(folder).chmod(0o755)  # pjdfstest acts as other users, too
        yield node


def test_fsx_reads_what_it_has_written(node, tmp_path):
    (tmp_path / "fsx.toml").write_text(FSX)
    argv = [installed("fsx", tmp_path), "-f", "fsx.toml", "-N", "20000", "-S", "1", node.data / "file"]
    done = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0, (done.stdout + done.stderr)[-3000:]
    assert node.disk.refused_calls() == {}


@pytest.mark.root
def test_pjdfstest_gets_the_answers_of_posix(node, tmp_path):
    (tmp_path / "pjdfstest.toml").write_text(PJDFSTEST)
    argv = [installed("pjdfstest", tmp_path), "-c", tmp_path / "pjdfstest.toml", "-p", node.data]
    done = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert re.findall(r"^(\S+)\s+FAILED", done.stdout, re.MULTILINE) == []
    assert int(re.search(r"(\d+) passed", done.stdout)[1]) >= 380
    assert done.returncode == 0
