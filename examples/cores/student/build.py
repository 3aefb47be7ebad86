"""Builds the driver around a student's Raft, from copies in build/. The student's files are only read."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
BUILD = HERE / "build"
OURS = ("labgob", "labrpc", "live", "planted", "raftapi", "rules", "tester1")
"""The packages of this folder; four of them stand in for those of the course."""
COURSE = re.compile(r'^\s*(import\s+)?"testing"|^type (rfsrv|TesterProxy|Persister) struct', re.MULTILINE)
"""What shows that a file belongs to the course's tester: config.go, test.go, server.go, proxy.go, persister.go."""
IMPORTS = re.compile(r"^import\s*(\([^)]*\)|.*)", re.MULTILINE)
COMMENT = re.compile(r'("(?:\\.|[^"\\\n])*"|`[^`]*`)|//[^\n]*|/\*.*?\*/', re.DOTALL)
CLONE = "\nfunc clone(orig []byte) []byte { return append([]byte{}, orig...) }\n"
"""The course's persister.go has this function, and some Rafts call it."""
ENVIRONMENT = """package environment

import "os"

func init() {{
{}}}
"""
"""A simulated server has no environment. This package starts before the student's, and sets what they read."""
GO = {"GOOS": "wasip1", "GOARCH": "wasm", "GO111MODULE": "on", "GOWORK": "off", "GOFLAGS": "-mod=mod"}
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


def go(*words: str, folder: Path = HERE) -> subprocess.CompletedProcess[str]:
    """Run Go's tool. Raises Problem."""
    if shutil.which("go") is None:
        raise Problem("Go is missing; install version 1.24 or newer: https://go.dev/dl")
    return subprocess.run(["go", *words], cwd=folder, env=os.environ | GO, capture_output=True, text=True, check=False)


class Module:
    """The student's module: its go.mod, and the packages in it that the Raft needs."""

    def __init__(self, raft: Path) -> None:
        self.root = next((folder for folder in (raft, *raft.parents) if (folder / "go.mod").is_file()), raft.parent)
        read: dict[str, Any] = {}
        if (self.root / "go.mod").is_file():
            done = go("mod", "edit", "-json", str(self.root / "go.mod"))
            if done.returncode:
                raise Problem(f"Go cannot read your go.mod:\n{done.stderr.strip()}")
            read = json.loads(done.stdout)
        self._name: str = read.get("Module", {}).get("Path") or "6.5840"
        self.requires = [f"{module['Path']}@{module['Version']}" for module in read.get("Require") or ()]
        version = re.match(r"1\.(\d+)", read.get("Go", ""))
        self.shares_loop_variables = version is not None and int(version[1]) < 22
        self.packages: dict[str, Path] = {}
        """By their names in our module."""
        self.foreign: set[str] = set()
        """The other imports."""
        self._add("raft", raft)

    def _add(self, name: str, folder: Path) -> None:
        if name not in self.packages:
            self.packages[name] = folder
            for file in sources(folder):
                self.redirect(code_of(file))

    def redirect(self, code: str) -> str:
        """Return a Go file whose imports point at our stand-ins, and at the copies of the student's packages."""
        return IMPORTS.sub(lambda block: re.sub(r'(?m)^([^/"\n]*)"(.+?)"', self._import, block[0]), code)

    def _import(self, found: re.Match[str]) -> str:
        path = found[2]
        name, inside = path.rpartition("/")[2], path.removeprefix(f"{self._name}/").removeprefix("../")
        if name in ("labgob", "labrpc", "tester1"):
            path = f"6.5840/{name}"
        elif inside != path and sources(self.root / inside):  # raftapi, too: students add to it
            name = name if name in ("raftapi", "planted") else f"own/{inside}"
            self._add(name, self.root / inside)
            path = f"6.5840/{name}"
        elif name == "raftapi":
            path = "6.5840/raftapi"
        else:
            self.foreign.add(path)
        return f'{found[1]}"{path}"'

    def code(self) -> str:
        """Return the code of all its packages, without comments."""
        return "\n".join(code_of(file) for folder in self.packages.values() for file in sources(folder))


def variables_of(raft: Path) -> list[str]:
    """Return the environment variables that a Raft reads, by a literal name or by a constant."""
    code, names = Module(raft).code(), set[str]()
    for literal, constant in re.findall(r'\.(?:Getenv|LookupEnv)\(\s*(?:"(\w+)"|([\w.]+))', code):
        declared = rf'\b{constant.rpartition(".")[2]}\b(?: +string)?\s*:?=\s*"(\w+)"'
        names.update([literal] if literal else re.findall(declared, code))
    return sorted(names)


def opens_sockets(raft: Path) -> bool:
    """Return whether a Raft imports a package for sockets."""
    return any(path in ("net", "net/http", "net/http/pprof") for path in Module(raft).foreign)


def copy_packages(module: Module, to: Path, variables: list[str]) -> None:
    """Copy the student's packages into our module. They see those of the `variables` that are set."""
    # Before Go 1.22, all rounds of a loop share its variable. A Raft with that mistake must keep it here.
    language = "//go:build go1.21\n\n" if module.shares_loop_variables else ""
    given = {name: os.environ[name] for name in variables if name in os.environ}
    for name, folder in module.packages.items():
        shutil.rmtree(to / name, ignore_errors=True)
        (to / name).mkdir(parents=True)
        for file in sources(folder):
            text = module.redirect(file.read_text(encoding="utf-8-sig", errors="replace"))
            if given:  # on the same line, so that all lines keep their numbers
                text = re.sub(r"(?m)^package \w+", r'\g<0>; import _ "6.5840/environment"', text)
            head = "" if "//go:build" in text else language
            # With this line, errors and stacks name the student's own file.
            (to / name / file.name).write_text(f"{head}//line {file}:1\n{text}", encoding="utf-8")
    if given:
        calls = [f'\tos.Setenv("{name}", {json.dumps(value, ensure_ascii=False)})\n' for name, value in given.items()]
        (to / "environment").mkdir()
        (to / "environment" / "environment.go").write_text(ENVIRONMENT.format("".join(calls)), encoding="utf-8")


def add_old_persister(raft: Path, to: Path) -> None:
    """Until 2024, the Persister was a part of the package raft, so a Raft may use its private names."""
    code = "\n".join(map(code_of, sources(raft)))
    if re.search(r"\*Persister\b", code):
        text = (HERE / "tester1" / "persister.go").read_text(encoding="utf-8").replace("package tester", "package raft")
        theirs = "\n".join(other for other in map(code_of, raft.glob("*.go")) if "type Persister struct" in other)
        if re.search(r"return \w+\.snapshot\b", theirs):  # until 2020 it returned no copies, so nil before a save
            text = text.replace("append([]byte{}, ", "append([]byte(nil), ")
        if not re.search(r"^func clone\b", code, re.MULTILINE):
            text += CLONE
        (to / "course_persister.go").write_text(text, encoding="utf-8")


def build(raft: Path) -> Path:
    """Return the driver around the Raft in this folder. Raises Problem."""
    module, source, driver = Module(raft), BUILD / "source", BUILD / "raft.wasm"
    shutil.rmtree(source, ignore_errors=True)
    for package in OURS:
        shutil.copytree(HERE / package, source / package)
    for file in (*HERE.glob("*.go"), HERE / "go.mod"):
        shutil.copy(file, source)
    copy_packages(module, source, variables_of(raft))
    add_old_persister(raft, source / "raft")
    downloads = sorted(path for path in module.foreign if "." in path.partition("/")[0])
    for path in downloads:
        if not any(f"{path}/".startswith(f"{required.partition('@')[0]}/") for required in module.requires):
            raise Problem(f"your Raft imports {path}, which is neither in {module.root} nor required by a go.mod there")
    if downloads:  # in the student's versions
        go("mod", "edit", *(f"-require={required}" for required in module.requires), folder=source)
        if (module.root / "go.sum").is_file():
            shutil.copyfile(module.root / "go.sum", source / "go.sum")
    built = go("build", "-buildmode=c-shared", "-buildvcs=false", "-trimpath", "-o", str(driver), ".", folder=source)
    if built.returncode:
        hint = 'See "It does not compile" in README.md.'
        raise Problem(f"your Raft does not compile here:\n{built.stderr.strip()}\n{hint}")
    return driver
