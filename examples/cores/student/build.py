"""Builds the driver around a student's Raft, from copies in build/. The student's files are only read."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from pathlib import Path

HERE = Path(__file__).resolve().parent
BUILD = HERE / "build"
OURS = ("labgob", "labrpc", "live", "planted", "raftapi", "rules", "tester1")
"""The packages of this folder; four of them stand in for those of the course."""
COURSE = re.compile(r'^\s*(import\s+)?"testing"|^type (rfsrv|TesterProxy|Persister) struct', re.MULTILINE)
"""What shows that a file belongs to the course's tester: config.go, test.go, server.go, proxy.go, persister.go."""
IMPORTS = re.compile(r"^import\s*(\([^)]*\)|.*)", re.MULTILINE)
COMMENT = re.compile(r'("(?:\\.|[^"\\\n])*"|`[^`]*`)|//[^\n]*|/\*.*?\*/', re.DOTALL)
OLD_PERSISTER = 'package raft\n\nimport "6.5840/tester1"\n\ntype Persister = tester.Persister\n'
"""Until 2024, the Persister was a part of the package raft."""
SIGNS = {
    "D": r"SnapshotValid\s*(:|=[^=])",
    "C": r"\.Save(RaftState|StateAndSnapshot)?\(",
    "B": r"CommandValid\s*(:|=[^=])",
}
"""Code that a Raft has from each part on."""


class Problem(Exception):
    """The check cannot start; the text says what to do."""


def code_of(file: Path) -> str:
    """Return a Go file without its comments."""
    return COMMENT.sub(lambda found: found[1] or "", file.read_text(encoding="utf-8", errors="replace"))


def sources(folder: Path) -> list[Path]:
    """Return the Go files in a folder, without the course's tester."""
    files = sorted(file for file in folder.glob("[!._]*.go") if not file.name.endswith("_test.go"))
    return [file for file in files if not COURSE.search(code_of(file))]


def raft_in(path: Path) -> Path:
    """Return the folder of the Raft, given that folder, a file in it, or the course's repository."""
    if not path.exists():
        raise Problem(f"{path} does not exist. Name the folder with your raft.go, such as ~/6.5840/src/raft1")
    top = (path if path.is_dir() else path.parent).resolve()
    for folder in (top / below for below in ("", "raft1", "raft", "src/raft1", "src/raft")):
        if any(re.search(r"^func Make\(", code_of(file), re.MULTILINE) for file in sources(folder)):
            return folder
    raise Problem(
        f"no Go file in {top} has `func Make(`. Name the folder with your raft.go, such as ~/6.5840/src/raft1"
    )


def part_of(folder: Path) -> str:
    """Return the last part of the lab that a Raft has begun."""
    code = "\n".join(map(code_of, sources(folder)))
    return next((part for part, sign in SIGNS.items() if re.search(sign, code)), "A")


class Copier:
    """Copies packages of the student's module into ours, and points their imports at the copies."""

    def __init__(self, raft: Path, to: Path) -> None:
        self._to = to
        self._root = next((folder for folder in (raft, *raft.parents) if (folder / "go.mod").is_file()), raft.parent)
        module = self._root / "go.mod"
        text = module.read_text(encoding="utf-8") if module.is_file() else ""
        name, version = re.search(r"^module\s+(\S+)", text, re.M), re.search(r"^go\s+1\.(\d+)", text, re.M)
        self._module = name[1] if name else "6.5840"
        # Before Go 1.22, all rounds of a loop share its variable. A Raft with that mistake must keep it here.
        self._head = "//go:build go1.21\n\n" if version and int(version[1]) < 22 else ""
        self._copied: set[str] = set()

    def copy(self, folder: Path, name: str) -> None:
        """Copy a package, and the packages of its module that it imports."""
        if name in self._copied:
            return
        self._copied.add(name)
        shutil.rmtree(self._to / name, ignore_errors=True)
        (self._to / name).mkdir(parents=True)
        for file in sources(folder):
            text = file.read_text(encoding="utf-8-sig", errors="replace")
            text = IMPORTS.sub(lambda block: re.sub(r'(?m)^([^/"\n]*)"(.+?)"', self._import, block[0]), text)
            head = "" if "//go:build" in text else self._head
            # With this line, errors and stacks name the student's own file.
            (self._to / name / file.name).write_text(f"{head}//line {file}:1\n{text}", encoding="utf-8")

    def _import(self, found: re.Match[str]) -> str:
        path = found[2]
        name, inside = path.rpartition("/")[2], path.removeprefix(f"{self._module}/").removeprefix("../")
        if name in ("labgob", "labrpc", "tester1"):
            path = f"6.5840/{name}"
        elif inside != path and sources(self._root / inside):  # raftapi, too: students add to it
            name = name if name in ("raftapi", "planted") else f"own/{inside}"
            self.copy(self._root / inside, name)
            path = f"6.5840/{name}"
        elif name == "raftapi":
            path = "6.5840/raftapi"
        return f'{found[1]}"{path}"'


def build(raft: Path) -> Path:
    """Return the driver around the Raft in this folder. Raises Problem."""
    if shutil.which("go") is None:
        raise Problem("Go is missing; install version 1.24 or newer: https://go.dev/dl")
    source, driver = BUILD / "source", BUILD / "raft.wasm"
    shutil.rmtree(source, ignore_errors=True)
    for package in OURS:
        shutil.copytree(HERE / package, source / package)
    for file in (*HERE.glob("*.go"), HERE / "go.mod"):
        shutil.copy(file, source)
    Copier(raft, source).copy(raft, "raft")
    if any(re.search(r"\*Persister\b", code_of(file)) for file in sources(raft)):
        (source / "raft" / "course_persister.go").write_text(OLD_PERSISTER, encoding="utf-8")
    command = ["go", "build", "-buildmode=c-shared", "-buildvcs=false", "-trimpath", "-o", str(driver), "."]
    settings = {"GOOS": "wasip1", "GOARCH": "wasm", "GO111MODULE": "on", "GOWORK": "off", "GOFLAGS": ""}
    built = subprocess.run(command, cwd=source, env=os.environ | settings, capture_output=True, text=True, check=False)
    if built.returncode:
        hint = 'See "It does not compile" in README.md.'
        raise Problem(f"your Raft does not compile here:\n{built.stderr.strip()}\n{hint}")
    return driver
