"""Finds the Dockerfiles of a project, and reads what they build and start without building anything."""

import contextlib
import json
import posixpath
import re
import shlex
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path
from typing import Any

from capsize.cli.scaffold.programs.program import Program
from capsize.cli.scaffold.project import Project, read_text

DOCKERFILE = re.compile(r"(.*[-_.])?(docker|container)file([-_.](?!dockerignore|md$|go$|py$).*)?", re.IGNORECASE)
USUAL_FOLDERS = (".", "docker", "compose", "docker-compose", "deploy", "deployment", "deployments")
"""A Dockerfile or compose file in one of these is likely that of the project's server."""
NO_SERVER = re.compile(r"(\S*/)?((ba|a|z)?sh$|(sleep|tail|sshd|echo)\b)|.*\b(py)?test\b")
"""The commands of images for development and tests."""
INTERPRETER = re.compile(r"java|python[\d.]*|node|tini|dumb-init")
"""Their flags come before the program."""


@dataclass(frozen=True, slots=True)
class Dockerfile:
    """A Dockerfile; its path begins at the project's root."""

    source: Path
    instructions: tuple[tuple[str, str], ...]
    context: Path
    is_complete: bool
    """Whether the files that it copies exist. Many copy a program that another tool has built."""

    @property
    def is_usual(self) -> bool:
        """Whether it has the usual name, in a usual folder."""
        return str(self.source.parent) in USUAL_FOLDERS and self.source.name.lower() in ("dockerfile", "containerfile")

    @property
    def start(self) -> list[str]:
        """The server with its subcommand, without its flags; [] if the image starts none."""
        config = _config(self.instructions)
        words = [*config.get("Entrypoint", ()), *config.get("Cmd", ())]
        if words[1:2] == ["-c"] and words[0].endswith("sh"):
            words = _shell_words(" ".join(words[2:3]))
        if not words or NO_SERVER.match(" ".join(words)):
            return []
        own = 1
        if INTERPRETER.fullmatch(posixpath.basename(words[0])):
            while own < len(words) and (words[own].startswith(("-", "$")) or words[own - 1] in ("-cp", "-classpath")):
                own += 1
        before = [word for word in words[:own] if not word.startswith("$")]
        return [*before, *takewhile(lambda word: not word.startswith(("-", "$")), words[own:])]

    def starts(self, program: Program) -> bool:
        """Return whether the image runs this program, under its own name or under the one that `go build` gave it."""
        names = {posixpath.basename(word) for word in self.start}
        for output, words in self._go_builds():
            if output in names:
                return self._names(words, program)
        return any(program.name in (name, name.partition(".")[0], name.rpartition(".")[2]) for name in names)

    def builds(self, program: Program) -> bool:
        """Return whether a step of the build names this program."""
        words = [word for name, rest in self.instructions if name in ("RUN", "COPY") for word in rest.split()]
        return any(posixpath.basename(word.rstrip("/")) == program.name for word in words)

    def _go_builds(self) -> list[tuple[str, list[str]]]:
        """Return the name of the result and the arguments of each `go build`."""
        lines = [rest for name, rest in self.instructions if name == "RUN"]
        commands = [command for line in lines for command in re.findall(r"\bgo build\b([^;&|]*)", line)]
        outputs = [(re.search(r"\s-o[ =]+(\S+)", command), command) for command in commands]
        return [(posixpath.basename(out[1]), command.replace(out[0], "").split()) for out, command in outputs if out]

    @staticmethod
    def _names(words: list[str], program: Program) -> bool:
        """Return whether the arguments of `go build` name the program's package."""
        path = Path(words[-1] if words and re.fullmatch(r"[\w./*][\w./*-]*", words[-1]) else ".")
        path = path.parent if path.name == "..." or (path.suffix == ".go" and program.source.suffix != ".go") else path
        return path == program.source or (bool(program.source.parts) and f"/{path}".endswith(f"/{program.source}"))

    def line(self, project: Project) -> str:
        """Return the line of a TOML file that names it."""
        value = json.dumps(project.path(self.source))
        if self.context != self.source.parent:
            value = f"{{path = {value}, context = {json.dumps(project.path(self.context))}}}"
        return f'dockerfile = {value}    # built once for each capsize command; or write image = "NAME"'


def find_dockerfiles(project: Project) -> list[Dockerfile]:
    """Return the Dockerfiles of the project, the usual ones first."""
    found = [read_dockerfile(project, file) for file in project.files if DOCKERFILE.fullmatch(file.name)]
    return sorted(found, key=lambda dockerfile: not dockerfile.is_usual)


def read_dockerfile(project: Project, file: Path) -> Dockerfile:
    """Return a Dockerfile, with the context in which the files that it copies exist."""
    instructions = _instructions(project.text(file))
    copies = [rest for name, rest in instructions if name in ("COPY", "ADD") and "--from" not in rest]
    words = {word for rest in copies for word in re.findall(r'[^\s\[\]",]+', rest)[:-1] if word[0] not in "-<"}
    sources = {word.strip("/") for word in words if not re.search(r"[*?$:]", word)} - {".", ""}

    def missing(folder: Path) -> int:
        return sum(not (project.root / folder / source).exists() for source in sources)

    has_build = any(project.has(file.parent / name) for name in ("go.mod", "Cargo.toml", "pom.xml", "package.json"))
    is_alone = has_build or (bool(sources) and words.isdisjoint({".", "./"}))
    context = min(file.parents if is_alone else reversed(file.parents), key=missing)
    return Dockerfile(file, instructions, context, missing(context) == 0)


def dockerfile_config(path: Path) -> dict[str, Any]:
    """Return the ports and the command that the last stage of a Dockerfile states, as an image has them."""
    return _config(_instructions(read_text(path)))


def _config(instructions: tuple[tuple[str, str], ...]) -> dict[str, Any]:
    config: dict[str, Any] = {}
    for instruction, rest in instructions:
        if instruction == "FROM":
            config = {}
        elif instruction == "EXPOSE":
            config.setdefault("ExposedPorts", {}).update(dict.fromkeys(re.findall(r"\b\d+(?:/[a-z]+)?", rest)))
        elif instruction in ("ENTRYPOINT", "CMD"):
            config[instruction.capitalize()] = _shell_words(rest)
            with contextlib.suppress(ValueError, TypeError):
                config[instruction.capitalize()] = [str(word) for word in json.loads(rest)]
    return config


def _shell_words(command: str) -> list[str]:
    try:
        return shlex.split(command.removeprefix("exec "))
    except ValueError:  # a quote is not closed
        return command.split()


def _instructions(text: str) -> tuple[tuple[str, str], ...]:
    lines = re.findall(r"^[ \t]*([A-Za-z]+)[ \t]+(.*)", re.sub(r"\\[ \t]*\n", " ", text), re.MULTILINE)
    return tuple((instruction.upper(), rest.strip()) for instruction, rest in lines)
