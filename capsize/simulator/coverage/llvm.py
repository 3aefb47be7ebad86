"""Reads the counters of a driver that rustc or clang built with LLVM's source-based coverage.

LLVM knows no statements, so each line with code counts as one.
"""

import os
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import Any

import orjson

from capsize.errors import UsageError
from capsize.simulator.coverage.profile import Block, FileProfile, Position, read_source
from capsize.simulator.coverage.tool import run_tool

COUNTERS = "*.profraw"
SECTION = b"__llvm_covmap"
INSTALL = (
    "put llvm-profdata and llvm-cov of the compiler's LLVM version into PATH; "
    "for Rust, `rustup component add llvm-tools` installs them"
)
CODE = re.compile(rb"(?!\s*(?://|/\*|\* ))\W*(?!else\b\W*$)\w")
RUST_FUNCTION = re.compile(rb"\bfn (\w+)")


def read_profiles(folder: Path, programs: Sequence[Path]) -> list[FileProfile]:
    """Return the files whose counters are in `folder`. Raises UsageError if LLVM's tools are missing or fail."""
    program = next((program for program in programs if SECTION in (read_source(program) or b"")), None)
    if program is None:
        raise UsageError("--coverage: llvm-cov needs the instrumented program; name it in --core, without a script")
    merged = folder / "merged.profdata"
    tools = _merge(sorted(folder.glob(COUNTERS)), merged)
    exported = run_tool(tools / "llvm-cov", "export", "--skip-expansions", f"--instr-profile={merged}", program)
    (data,) = orjson.loads(exported)["data"]
    symbols = defaultdict[str, dict[int, str]](dict)
    for function in data["functions"]:
        first_line = function["regions"][0][0]
        symbols[function["filenames"][0]][first_line] = function["name"]
    profiles: list[FileProfile] = []
    for file in data["files"]:
        path = file["filename"]
        source = read_source(Path(path))
        lines = dict(enumerate(source.split(b"\n"), 1)) if source else {}
        blocks = list(_blocks(file["segments"], lines))
        profiles.append(FileProfile(path, blocks, _function_names(path, symbols[path], lines), source))
    return profiles


def _merge(counters: Sequence[Path], merged: Path) -> Path:
    """Merge the counters; return the folder of the tools that could. Each LLVM reads only its own format."""
    problem = "--coverage: the driver wrote LLVM's counters, but LLVM's tools are missing"
    for tools in _tool_folders():
        if (tools / "llvm-profdata").is_file() and (tools / "llvm-cov").is_file():
            try:
                run_tool(tools / "llvm-profdata", "merge", "--sparse", "-o", merged, *counters)
            except UsageError as error:
                problem = str(error)
            else:
                return tools
    raise UsageError(f"{problem}; {INSTALL}")


def _tool_folders() -> Iterator[Path]:
    yield from map(Path, os.get_exec_path())
    with suppress(UsageError):
        yield Path(run_tool("rustc", "--print", "target-libdir").strip()).parent / "bin"


def _blocks(segments: Sequence[Sequence[Any]], lines: Mapping[int, bytes]) -> Iterator[Block]:
    """Yield a block for each line of each segment. The first code of a line is its statement."""
    counted_line = 0
    for (first_line, column, count, has_count, _, is_gap), (last_line, end_column, *_) in pairwise(segments):
        if not has_count or is_gap:
            continue
        for line in range(first_line, last_line + 1):
            text = lines.get(line, b"")
            start = Position(line, column if line == first_line else 1)
            end = Position(line, end_column if line == last_line else len(text) + 1)
            has_code = not lines or CODE.match(text[start.column - 1 : end.column - 1]) is not None
            if has_code:
                yield Block(start, end, int(line != counted_line), count > 0)
                counted_line = line


def _function_names(path: str, symbols: Mapping[int, str], lines: Mapping[int, bytes]) -> dict[int, str]:
    """Return the functions by first line. A closure in Rust is a part of the function around it."""
    if path.endswith(".rs") and lines:
        matches = {line: RUST_FUNCTION.search(lines.get(line, b"")) for line in symbols}
        return {line: match[1].decode() for line, match in matches.items() if match}
    return {line: re.split("[:;]", symbol)[-1] for line, symbol in symbols.items()}  # static ones begin with the file
