"""Turns counters into the functions and branches that no run reached."""

import posixpath
from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from itertools import groupby
from typing import Any, Literal

from capsize.simulator.coverage.printing import PRINTING_FUNCTION, without_printing
from capsize.simulator.coverage.profile import Block, FileProfile
from capsize.text.formatting import count

MAX_CODE_CHARACTERS = 80


@dataclass(frozen=True, slots=True)
class Unreached:
    """A whole function, or adjacent blocks in one. `code` is the text of the first line."""

    kind: Literal["function", "branch"]
    function: str
    line: int
    statements: int
    code: str | None


@dataclass(frozen=True, slots=True)
class FileCoverage:
    """The statements of a file, without those that print or panic."""

    path: str
    statements: int
    reached: int
    has_source: bool
    unreached: Sequence[Unreached]


@dataclass(frozen=True, slots=True)
class Coverage:
    """The files of a library; their paths begin in `folder`."""

    folder: str
    files: Sequence[FileCoverage]

    @property
    def statements(self) -> int:
        """The statements of all files."""
        return sum(file.statements for file in self.files)

    @property
    def reached(self) -> int:
        """The statements that at least one run reached."""
        return sum(file.reached for file in self.files)

    def as_data(self) -> dict[str, Any]:
        """Return the value of `coverage` in the output of --json."""
        return {"statements": self.statements, "reached": self.reached, **asdict(self)}

    def as_text(self) -> list[str]:
        """Return the sum, and for each file what no run reached."""
        lines = [f"  reached {_share(self.reached, self.statements)} in {self.folder or 'all files'}; not reached:"]
        for file in self.files:
            if file.unreached:
                lines.append(f"    {file.path}: reached {_share(file.reached, file.statements)}")
            if file.reached == 0:
                continue
            for part in file.unreached:
                what = f"function {part.function}" if part.kind == "function" else f"branch in {part.function}"
                if part.kind == "branch" and part.code:
                    what += f": {part.code}"
                lines.append(f"      {part.line:>5}  {what}")
        if not any(file.unreached for file in self.files):
            lines[0] += " nothing"
        if missing := sum(not file.has_source for file in self.files):
            lines.append(
                f"    The source of {count(missing, 'file')} was not found, so printing and panics count there. "
                "Run capsize in the folder where the driver was built."
            )
        return lines


def summarize(profiles: Sequence[FileProfile]) -> Coverage:
    """Return the coverage of these files."""
    folders = [posixpath.dirname(profile.path) for profile in profiles]
    folder = posixpath.commonpath(folders) if len(set(map(posixpath.isabs, folders))) == 1 else ""
    files = [_summarize_file(profile, folder) for profile in sorted(profiles, key=lambda profile: profile.path)]
    return Coverage(folder, [file for file in files if file.statements])


def _summarize_file(profile: FileProfile, folder: str) -> FileCoverage:
    first_lines = [0, *sorted(profile.functions)]
    lines = dict(enumerate((profile.source or b"").decode(errors="replace").split("\n"), 1))

    def function_line(block: Block) -> int:
        return first_lines[bisect_right(first_lines, block.start.line) - 1]

    entered = {function_line(block) for block in profile.blocks if block.reached}
    statements, unreached = 0, list[Unreached]()
    for first_line, of_function in groupby(without_printing(profile), function_line):
        name = profile.functions.get(first_line, "the top level")
        if PRINTING_FUNCTION.search(name):
            continue
        for reached, adjacent in groupby(of_function, lambda block: block.reached):
            blocks = list(adjacent)
            size, line = sum(block.statements for block in blocks), blocks[0].start.line
            statements += size
            if not reached:
                code = lines.get(line, "").strip()[:MAX_CODE_CHARACTERS] or None
                unreached.append(Unreached("branch" if first_line in entered else "function", name, line, size, code))
    missed = sum(part.statements for part in unreached)
    path = profile.path.removeprefix(f"{folder}/")
    return FileCoverage(path, statements, statements - missed, profile.source is not None, unreached)


def _share(reached: int, statements: int) -> str:
    permille = 1000 * reached // statements if statements else 1000  # rounded down: 100 % means all
    return f"{reached:,} of {count(statements, 'statement')} ({permille / 10:.1f} %)"
