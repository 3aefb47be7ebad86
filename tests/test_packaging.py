"""What is installed is the tree: every folder with modules is a package below the one name `capsize`."""

import os
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[1]
LINKS = ("checker", "cluster", "nemesis", "raft", "workloads")
"""The folders at the top to which capsize/ has links."""


@pytest.fixture
def without_links(tmp_path: Path) -> Path:
    """Return a copy of the sources as GitHub's ZIP and checkouts on Windows have them: the links are text files."""
    tree = tmp_path / "tree"
    for folder in ("capsize", *LINKS):
        shutil.copytree(ROOT / folder, tree / folder, symlinks=True, ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("pyproject.toml", "README.md", "LICENSE"):
        shutil.copy(ROOT / name, tree)
    for link in LINKS:
        (tree / "capsize" / link).unlink()
        (tree / "capsize" / link).write_text(f"../{link}")
    return tree


@pytest.mark.slow
def test_a_wheel_holds_every_file_also_when_built_without_the_links(without_links: Path) -> None:
    argv = [sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", "dist"]
    subprocess.run(argv, cwd=without_links, check=True, capture_output=True, timeout=60)
    (wheel,) = (without_links / "dist").glob("*.whl")
    held = {name for name in zipfile.ZipFile(wheel).namelist() if name.startswith("capsize/")}
    files = {
        str((Path(folder) / name).relative_to(ROOT))
        for folder, _, names in os.walk(ROOT / "capsize", followlinks=True)
        for name in names
        if not folder.endswith("__pycache__")
    }
    assert held == files
    assert "capsize/cluster/systems/drivers/etcd-raft/main.go" in held


def test_capsize_is_imported_from_a_checkout_without_the_links(without_links: Path) -> None:
    program = "import capsize.raft.core, capsize.checker; print(capsize.raft.core.__file__)"
    argv = [sys.executable, "-c", program]
    done = subprocess.run(argv, cwd=without_links, capture_output=True, text=True, timeout=60, check=False)
    assert done.stdout.strip() == str(without_links / "raft" / "core.py"), done.stderr


def test_each_package_at_the_top_is_linked() -> None:
    for link in LINKS:
        assert (ROOT / "capsize" / link).resolve() == ROOT / link


@pytest.mark.slow
@pytest.mark.realtime
def test_nodes_start_beside_a_folder_named_capsize_which_python_takes_for_the_package(tmp_path: Path) -> None:
    (tmp_path / "capsize").mkdir()
    program = (
        "from capsize.cluster.backends.local import LocalBackend\n"
        "backend = LocalBackend('test-beside', disk='plain')\n"
        "try: print(*(node.name for node in backend.create(1)))\n"
        "finally: backend.destroy()\n"
    )
    argv = [sys.executable, "-c", program]
    done = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, timeout=60, check=False)
    assert (done.stdout, done.returncode) == ("n1\n", 0), done.stderr
