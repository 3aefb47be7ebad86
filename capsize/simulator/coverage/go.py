"""Reads the counters of a driver that was built with `go build -cover`."""

import posixpath
import re
import shutil
from collections import defaultdict
from collections.abc import Collection, Sequence
from contextlib import suppress
from pathlib import Path

from capsize.errors import UsageError
from capsize.simulator.coverage.profile import Block, FileProfile, Position, read_source
from capsize.simulator.coverage.tool import run_tool

COUNTERS = "covcounters.*"
BLOCK = re.compile(r"^(.+):(\d+)\.(\d+),(\d+)\.(\d+) (\d+) (\d+)$", re.MULTILINE)
FUNCTION = re.compile(r"^(.+):(\d+):\s+\*?(\S+)\s+[\d.]+%$", re.MULTILINE)


def read_profiles(folder: Path, programs: Sequence[Path]) -> list[FileProfile]:
    """Return the files whose counters are in `folder`. Raises UsageError if Go is missing or fails."""
    if shutil.which("go") is None:
        raise UsageError("--coverage: the driver wrote Go's counters, but `go` is not in PATH; install Go to read them")
    merged = folder / "merged.txt"
    run_tool("go", "tool", "covdata", "textfmt", "-i", folder, "-o", merged)
    blocks = defaultdict[str, list[Block]](list)
    for path, *numbers in BLOCK.findall(merged.read_text(encoding="utf-8")):
        line, column, end_line, end_column, statements, count = map(int, numbers)
        blocks[path].append(Block(Position(line, column), Position(end_line, end_column), statements, count > 0))
    functions = defaultdict[str, dict[int, str]](dict)
    for path, first_line, name in FUNCTION.findall(run_tool("go", "tool", "covdata", "func", "-i", folder)):
        functions[path][int(first_line)] = name
    folders = _find_packages({posixpath.dirname(path) for path in blocks}, programs)
    profiles: list[FileProfile] = []
    for path, of_file in blocks.items():
        package, name = posixpath.split(path)
        source = read_source(folders[package] / name) if package in folders else None
        profiles.append(FileProfile(path, sorted(of_file, key=lambda block: block.start), functions[path], source))
    return profiles


def _find_packages(packages: Collection[str], programs: Sequence[Path]) -> dict[str, Path]:
    """Return the folder of each package, according to the module around the driver or the working directory."""
    folders: dict[str, Path] = {}
    for module in [*(program.parent for program in programs), Path.cwd()]:
        with suppress(UsageError):
            listed = run_tool("go", "list", "-e", "-find", "-f", "{{.ImportPath}} {{.Dir}}", *packages, cwd=module)
            for line in listed.splitlines():
                package, _, folder = line.partition(" ")
                if folder:
                    folders.setdefault(package, Path(folder))
    return folders
