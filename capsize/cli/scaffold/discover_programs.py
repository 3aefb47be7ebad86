"""Finds the programs of a project, and puts the likely server before its benchmarks, shells and other tools."""

import os
import re
from collections.abc import Sequence
from functools import cache
from pathlib import Path

from capsize.cli.scaffold.dockerfiles import Dockerfile, find_dockerfiles
from capsize.cli.scaffold.programs.cargo import cargo_programs
from capsize.cli.scaffold.programs.cmake import cmake_programs
from capsize.cli.scaffold.programs.go import go_programs
from capsize.cli.scaffold.programs.jvm import jvm_programs
from capsize.cli.scaffold.programs.node import node_programs
from capsize.cli.scaffold.programs.program import Program, installed
from capsize.cli.scaffold.programs.python import python_programs
from capsize.cli.scaffold.project import Project

BUILT = ("target/release/*", "target/debug/*", "target/*.jar", "build/libs/*.jar", "build/*", "bin/*", "dist/*", "*")
"""Where to look for programs whose build is unknown."""
EXECUTABLE_HEADS = (b"\x7fELF", b"\xcf\xfa\xed\xfe")
"""The first bytes of a program on Linux and on macOS."""
STARTED_BY = {".py": ("{python}",), ".js": ("node",), ".mjs": ("node",), ".jar": ("java", "-jar")}
TOOL_NAME = re.compile(
    r"bench|stress|fuzz|workload|client|dashboard|simulat|visuali[sz]|jepsen|maelstrom"
    r"|(cli|ctl|tests?|tools?|dump|perf|shell|console|admin|proxy|gateway)\b|\b(test|(scripts?|docs?|ui|gen|sim)\b)"
)
SERVER_NAME = re.compile(r"server|daemon|node|agent")
EXAMPLE_FOLDER = re.compile(r"example|sample|demo|contrib")
COMMENT_LINE = re.compile(r"^[ \t]*(//|/\*|\* |# ).*", re.MULTILINE)
LISTENS = re.compile(
    r"\b([Ll]isten(AndServe|TCP|UDP|Packet)?(TLS)?|bind|serve|serve_forever|(create|start)_server|createServer)\("
    r"|ServerSocket|Server(Builder|Bootstrap)|(Http|HTTP|TCP|Rpc|RPC)Server|add_insecure_port|\bacceptor\b|brpc::Server"
    r"|SpringApplication|\b(app|uvicorn)\.run\(|\bgin\.(New|Default)\("
)
RAFT = re.compile(r"(?<![cdg])raft|request_?vote|append_?entries|dragonboat|syncobj|\bratis\b", re.IGNORECASE)


def find_programs(project: Project, dockerfiles: Sequence[Dockerfile] | None = None) -> list[Program]:
    """Return the programs of the project, the likely server first."""
    dockerfiles = find_dockerfiles(project) if dockerfiles is None else dockerfiles
    modules = [re.search(r"^module\s+(\S+)", project.text(file), re.MULTILINE) for file in project.named("go.mod")]

    @cache
    def has(pattern: re.Pattern[str], file: Path) -> bool:
        text = "" if re.search(r"\.pb\.|_pb2", file.name) else _without_comments(project, file)
        for module in filter(None, modules):  # every program of example.org/raftkv imports that name
            text = text.replace(module[1], "")
        return pattern.search(text) is not None

    def shows(pattern: re.Pattern[str], program: Program) -> bool:
        return any(has(pattern, file) for file in program.code)

    compiled = [*go_programs(project), *cargo_programs(project), *cmake_programs(project), *jvm_programs(project)]
    compiled = compiled or _built_programs(project)
    scripts = [*python_programs(project), *node_programs(project)]
    programs = compiled + [each for each in scripts if not compiled or (shows(RAFT, each) and shows(LISTENS, each))]
    if any(shows(RAFT, each) for each in programs) or any(RAFT.search(str(file)) for file in project.files):
        programs = [each for each in programs if shows(RAFT, each) or not EXAMPLE_FOLDER.search(_folders(each))]
    names = {project.root.name.lower(), *(program.name.lower() for program in programs)}
    usual = [dockerfile for dockerfile in dockerfiles if dockerfile.is_usual]

    def likelihood(program: Program) -> tuple[int, ...]:
        """Return what speaks for a server, the strongest evidence first."""
        name = program.name.lower()
        is_daemon = name.endswith("d") and name[:-1] in names  # as sshd beside ssh
        return (
            any(dockerfile.starts(program) for dockerfile in usual),
            shows(RAFT, program) and not (program.is_script and _is_tool(program)),
            not _is_tool(program),
            not program.is_script,
            any(dockerfile.builds(program) for dockerfile in usual),
            shows(LISTENS, program),
            not EXAMPLE_FOLDER.search(_folders(program)),
            program.is_declared,
            is_daemon or SERVER_NAME.search(name) is not None,
            name == project.root.name.lower(),
            len(program.code),
        )

    return sorted(programs, key=likelihood, reverse=True)


def doubt_about(project: Project, program: Program) -> str | None:
    """Return why a program may not be the server; None if nothing speaks against it."""
    if _is_tool(program):
        return "its name or folder is that of a tool"
    if program.code and not any(RAFT.search(_without_comments(project, file)) for file in program.code):
        return "its source shows no Raft"
    return None


def _without_comments(project: Project, file: Path) -> str:
    return COMMENT_LINE.sub("", project.text(file))


def _is_tool(program: Program) -> bool:
    """Return whether its name or its folder is that of a test, a client or another tool."""
    name = re.sub(r"(?<=[a-z])(?=[A-Z])|_", "-", program.name).lower()
    return TOOL_NAME.search(f"{name} {_folders(program)}") is not None


def _folders(program: Program) -> str:
    """Return the folders above a program, without a Java package such as com.example."""
    return f"/{program.source.parent}/".partition("/src/main/")[0].lower().replace("_", "-")


def program_in_file(project: Project, file: Path) -> Program:
    """Return the program that a file is, without a build."""
    path = project.path(file)
    return Program(file.stem, file, "file", (path,), (*STARTED_BY.get(file.suffix, ()), installed(path)))


def _built_programs(project: Project) -> list[Program]:
    """Return the programs that can run as they are, the newest first."""
    paths = [path for pattern in BUILT for path in project.root.glob(pattern) if path.is_file() and _runs(path)]
    paths.sort(key=lambda path: path.stat().st_mtime, reverse=True)
    return [program_in_file(project, path.relative_to(project.root)) for path in paths]


def _runs(path: Path) -> bool:
    if path.suffix in (".o", ".so", ".dylib") or not os.access(path, os.R_OK):
        return False
    with path.open("rb") as file:
        return path.suffix == ".jar" or file.read(4) in EXECUTABLE_HEADS
