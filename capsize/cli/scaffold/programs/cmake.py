"""The executables of CMake projects. Their files are only read: to configure one can fail, or start downloads."""

import fnmatch
import os
import re
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import cache
from itertools import pairwise
from pathlib import Path

from capsize.cli.scaffold.programs.program import Program, installed
from capsize.cli.scaffold.project import Project, reachable

LISTS = "CMakeLists.txt"
BUILD = "build"
"""The build folder, beside the TOML file."""
BINARY_DIR, SOURCE_DIR = "/@binary", "/@source"
"""Stand for the build folder and the project's root in the values of variables."""
TOKEN = re.compile(r'#\[(=*)\[.*?\]\1\]|#[^\n]*|"(?:\\.|[^"\\])*"|[()]|(?:\\.|[^\s()#"\\])+', re.DOTALL)
VARIABLE = re.compile(r"\$\{([^${}]*)\}")
SOURCES = (".c", ".cc", ".cpp", ".cxx", ".h", ".hh", ".hpp", ".hxx")
MAX_STEPS = 100_000
MAX_DEPTH = 30
MAX_VALUE = 100_000

Call = tuple[str, list[str]]


@dataclass(slots=True)
class Target:
    """An executable or a library. `words` are its sources and libraries."""

    folder: Path
    is_executable: bool
    words: list[str]
    output: str
    file_name: str
    options: tuple[str, ...]
    """The options that must be switched on for it."""


@dataclass(slots=True)
class Reader:
    """Follows the commands that define targets, through both sides of each condition."""

    project: Project
    top: Path
    targets: dict[str, Target] = field(default_factory=dict[str, Target])
    folders: set[Path] = field(default_factory=set[Path])
    functions: dict[str, tuple[list[str], Sequence[Call]]] = field(
        default_factory=dict[str, tuple[list[str], Sequence[Call]]]
    )
    switched_off: set[str] = field(default_factory=set[str])
    conditions: list[list[str]] = field(default_factory=list[list[str]])
    steps: int = 0

    def read_folder(self, folder: Path, variables: dict[str, str], depth: int) -> None:
        """Read the CMakeLists.txt of a folder, with a copy of its parent's variables."""
        if folder not in self.folders and folder.is_relative_to(self.top) and ".." not in folder.parts:
            self.folders.add(folder)
            source, binary = f"{SOURCE_DIR}/{folder}", f"{BINARY_DIR}/{folder.relative_to(self.top)}"
            own = {
                "CMAKE_CURRENT_SOURCE_DIR": source,
                "CMAKE_CURRENT_LIST_DIR": source,
                "CMAKE_CURRENT_BINARY_DIR": binary,
            }
            self._run(calls_of(self.project.text(folder / LISTS)), folder, variables | own, depth)

    def _run(self, calls: Sequence[Call], folder: Path, variables: dict[str, str], depth: int) -> None:
        position = 0
        while position < len(calls) and self.steps < MAX_STEPS and depth < MAX_DEPTH:
            self.steps += 1
            command, arguments = calls[position]
            words = [word for each in arguments for word in _expand(each, variables).split(";") if word]
            position += 1
            if command in ("function", "macro", "foreach"):
                body = _body(command, calls[position:])
                position += len(body)
                if command == "foreach":
                    for item in _items(words[1:], variables):
                        variables[words[0]] = item
                        self._run(body, folder, variables, depth + 1)
                elif words:
                    self.functions[words[0].lower()] = words[1:], body
            elif command in self.functions:
                names, body = self.functions[command]
                given = dict(zip(names, words, strict=False)) | {"ARGN": ";".join(words[len(names) :])}
                self._run(body, folder, variables | given, depth + 1)
            elif command == "if":
                self.conditions.append([] if "NOT" in words else [w for w in words if w in self.switched_off])
            elif command in ("else", "elseif", "endif"):
                self.conditions[-1:] = [] if command == "endif" else [[]]
            elif command == "add_subdirectory" and words:
                self.read_folder(source_path(folder, words[0]), variables, depth + 1)
            elif command == "include" and words:
                self._run(calls_of(self.project.text(source_path(folder, words[0]))), folder, variables, depth + 1)
            elif words:
                self._assign(command, words[0], words[1:], folder, variables)
                self._define(command, words[0], words[1:], folder, variables)

    def _assign(self, command: str, name: str, words: list[str], folder: Path, variables: dict[str, str]) -> None:
        if command == "set":
            variables[name] = ";".join(words[: words.index("CACHE")] if "CACHE" in words else words)
        elif command == "list" and name == "APPEND" and words:
            variables[words[0]] = ";".join([variables.get(words[0], ""), *words[1:]])
        elif command == "project":
            variables["PROJECT_NAME"] = name
            variables.setdefault("CMAKE_PROJECT_NAME", name)
            for kind in ("SOURCE", "BINARY"):
                for prefix in ("PROJECT", name):
                    variables[f"{prefix}_{kind}_DIR"] = variables[f"CMAKE_CURRENT_{kind}_DIR"]
        elif command == "option" and (len(words) < 2 or words[-1].upper() in ("OFF", "FALSE", "NO", "0")):
            self.switched_off.add(name)
        elif command == "file" and name.startswith("GLOB") and words:
            variables[words[0]] = self._glob(folder, words[1:], is_recursive=name != "GLOB")
        elif command == "aux_source_directory" and words:
            variables[words[0]] = self._glob(folder, [f"{name}/*.c*"], is_recursive=False)
        elif command == "get_filename_component" and words[1:2] in (["NAME_WE"], ["NAME_WLE"]):
            variables[name] = Path(words[0]).stem

    def _glob(self, folder: Path, words: Sequence[str], *, is_recursive: bool) -> str:
        patterns, files = [source_path(folder, word) for word in words], self.project.with_suffix(*SOURCES)
        return ";".join(
            f"{SOURCE_DIR}/{file}"
            for pattern in patterns
            for file in files
            if fnmatch.fnmatch(str(file), str(pattern)) and (is_recursive or len(file.parts) == len(pattern.parts))
        )

    def _define(self, command: str, name: str, words: list[str], folder: Path, variables: dict[str, str]) -> None:
        if command in ("add_executable", "add_library") and not {"IMPORTED", "ALIAS"} & {*words}:
            output = variables.get("CMAKE_RUNTIME_OUTPUT_DIRECTORY") or variables.get("EXECUTABLE_OUTPUT_PATH", ".")
            options = tuple(option for condition in self.conditions for option in condition)
            self.targets.setdefault(name, Target(folder, command == "add_executable", words, output, name, options))
        elif command in ("target_sources", "target_link_libraries") and name in self.targets:
            self.targets[name].words += words
        elif command in ("set_target_properties", "set_property"):
            following = dict(pairwise(words))
            names = [name, *words[: next((at for at, word in enumerate(words) if word.startswith("PROPERT")), 0)]]
            for target in filter(None, map(self.targets.get, names)):
                target.file_name = following.get("OUTPUT_NAME", target.file_name)
                target.output = following.get("RUNTIME_OUTPUT_DIRECTORY", target.output)


def cmake_programs(project: Project) -> Iterator[Program]:
    """Yield the executables of the top project, and of those that it does not include."""
    by_name: dict[str, list[Path]] = {}
    for file in project.with_suffix(*SOURCES):
        by_name.setdefault(file.stem, []).append(file)

    @cache
    def included(file: Path) -> list[Path]:
        """Return the headers that a file includes, with the sources of the same name."""
        headers = re.findall(r'^\s*#\s*include\s*["<]([^">]+\.\w+)', project.text(file), re.MULTILINE)
        return [other for header in headers for other in by_name.get(Path(header).stem, ())]

    seen: set[Path] = set()
    for file in project.named(LISTS):
        if file.parent in seen or (file.parent.parts and "project" not in dict(calls_of(project.text(file)))):
            continue
        reader = Reader(project, file.parent)
        top = {"CMAKE_SOURCE_DIR": f"{SOURCE_DIR}/{file.parent}", "CMAKE_BINARY_DIR": BINARY_DIR}
        reader.read_folder(file.parent, top | {"CMAKE_BUILD_TYPE": "Release"}, 0)
        seen |= reader.folders
        for name, target in reader.targets.items():
            if target.is_executable and re.fullmatch(r"[\w.+-]+", name):
                yield _program(reader, name, reachable(_sources(reader, name), included))


def _sources(reader: Reader, name: str) -> list[Path]:
    """Return the source files of a target and of its libraries."""
    targets = reader.targets
    linked = reachable([name], lambda each: (word for word in targets[each].words if word in targets))
    paths = (source_path(targets[each].folder, word) for each in linked for word in targets[each].words)
    return [path for path in paths if path.suffix in SOURCES]


def _program(reader: Reader, name: str, code: Sequence[Path]) -> Program:
    project, target = reader.project, reader.targets[name]
    flags = ["-DCMAKE_BUILD_TYPE=Release", *(f"-D{option}=ON" for option in target.options)]
    configure = shlex.join(["cmake", "-S", project.path(reader.top), "-B", BUILD, *flags])
    build = f"{configure} && cmake --build {BUILD} --target {name}"
    output = str(Path(BINARY_DIR, target.folder.relative_to(reader.top), target.output, target.file_name))
    path = os.path.normpath(output.replace(BINARY_DIR, BUILD).replace(SOURCE_DIR, project.back))
    note = f"CMake decides where {name} is built: correct `files`" if "$" in path else None
    main = next((file for file in code if re.search(r"\bmain\s*\(", project.text(file))), target.folder / LISTS)
    return Program(name, main, "CMake", (path,), (installed(path),), build, code, note=note)


def calls_of(text: str) -> list[Call]:
    """Return the commands of a CMake file, with their arguments.

    >>> calls_of('SET (A "b c") # set(B)')
    [('set', ['A', 'b c'])]
    """
    calls: list[Call] = []
    depth, name = 0, ""
    for token in (match[0] for match in TOKEN.finditer(text) if match[0][0] != "#"):
        if token == "(":
            if depth == 0:
                calls.append((name.lower(), []))
            depth += 1
        elif token == ")":
            depth = max(0, depth - 1)
        elif depth:
            calls[-1][1].append(token.strip('"'))
        else:
            name = token
    return calls


def source_path(folder: Path, word: str) -> Path:
    """Return the path from the project's root for one that a command in `folder` names."""
    return Path(os.path.normpath(str(folder / word).replace(SOURCE_DIR, ".")))


def _expand(word: str, variables: dict[str, str]) -> str:
    """Replace the variables whose values are known; the second pass is for names that have a variable in them."""
    for _ in range(2):
        word = VARIABLE.sub(lambda match: variables.get(match[1], match[0]), word)[:MAX_VALUE]
    return word


def _body(command: str, calls: Sequence[Call]) -> Sequence[Call]:
    """Return the calls before the end of a block."""
    depth = 1
    for position, (name, _) in enumerate(calls):
        depth += (name == command) - (name == f"end{command}")
        if depth == 0:
            return calls[:position]
    return calls


def _items(words: list[str], variables: dict[str, str]) -> list[str]:
    """Return the items of a `foreach`."""
    if words[:2] == ["IN", "LISTS"]:
        return [item for name in words[2:] for item in variables.get(name, "").split(";") if item]
    return words[2:] if words[:2] == ["IN", "ITEMS"] else words
