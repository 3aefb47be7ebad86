"""The folder in which `capsize init` runs: its own files, and the answers of its build tools."""

import os
import shutil
import subprocess
from collections import deque
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from functools import cached_property
from pathlib import Path

from capsize.cluster.protocols.process_tree import kill_tree
from capsize.text.decoding import decode

MAX_ENTRIES = 100_000
"""The search ends after this many files and folders; it takes the shallow ones first."""
MAX_TEXT_BYTES = 1 << 20
TOOL_TIMEOUT_S = 20.0
FOREIGN = frozenset({"vendor", "node_modules", "third_party", "third-party", "thirdparty", "3rdparty", "testdata"})
FOREIGN_AT_TOP = frozenset({"deps", "external", "extern"})
GENERATED_MARKS = (".git", "CACHEDIR.TAG", "CMakeCache.txt", "pyvenv.cfg", "maven-status", "test_capsize.py")
"""A subfolder with one of these is another repository, or a tool has made it."""


class Project:
    """The project in `root`. All other paths are relative to it; `back` leads there from the TOML file."""

    def __init__(self, root: Path, back: str) -> None:
        self.root = root
        self.back = back
        self.notes: list[str] = []
        """What the user should know about the search."""
        self._texts: dict[Path, str] = {}
        self._hanging: set[str] = set()

    @cached_property
    def files(self) -> list[Path]:
        """The project's own files, the shallow ones first."""
        files: list[Path] = []
        folders, entries = deque([Path()]), 0
        while folders:
            if entries > MAX_ENTRIES:
                self.notes.append(f"only the first {MAX_ENTRIES:,} files were searched")
                break
            folder = folders.popleft()
            _, subfolders, names = next(os.walk(self.root / folder), ("", list[str](), list[str]()))
            if folder.parts and any(mark in names or mark in subfolders for mark in GENERATED_MARKS):
                continue
            entries += len(subfolders) + len(names)
            files += [folder / name for name in sorted(names)]
            folders += [folder / name for name in sorted(subfolders) if self._is_own(folder / name)]
        return files

    def _is_own(self, folder: Path) -> bool:
        if folder.name.startswith((".", "capsize-")) or folder.name in FOREIGN or str(folder) in FOREIGN_AT_TOP:
            return False
        return not (self.root / folder).is_symlink()

    def named(self, *names: str) -> list[Path]:
        """Return the files with one of these names."""
        return [file for file in self.files if file.name in names]

    def with_suffix(self, *suffixes: str) -> list[Path]:
        """Return the files with one of these suffixes."""
        return [file for file in self.files if file.suffix in suffixes]

    def has(self, path: Path) -> bool:
        """Return whether there is such a file."""
        return os.path.isfile(self.root / path)  # noqa: PTH113 (a name may be too long)

    def text(self, file: Path) -> str:
        """Return the beginning of a file; "" if it cannot be read."""
        if file not in self._texts:
            self._texts[file] = read_text(self.root / file)
        return self._texts[file]

    def relative(self, path: str | Path) -> Path:
        """Return a path that a tool has printed, from the root."""
        return Path(os.path.relpath(os.path.realpath(path), os.path.realpath(self.root)))

    def path(self, path: Path) -> str:
        """Return a path as the TOML file names it."""
        return os.path.normpath(f"{self.back}/{path}")

    def ask(self, argv: Sequence[str], folder: Path, env: Mapping[str, str]) -> str | None:
        """Return the output of a build tool; None if it is not installed, fails, or does not end in time."""
        if argv[0] in self._hanging or not shutil.which(argv[0]):
            return None
        try:
            process = subprocess.Popen(
                argv,
                cwd=self.root / folder,
                env={**os.environ, **env},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.DEVNULL,
            )
        except OSError:
            return None
        with process:
            try:
                output, _ = process.communicate(timeout=TOOL_TIMEOUT_S)
            except subprocess.TimeoutExpired:
                kill_tree(process)
                self._hanging.add(argv[0])
                self.notes.append(f"`{' '.join(argv[:2])}` did not end within {TOOL_TIMEOUT_S:g} s; reading the files")
                return None
        return None if process.returncode else output.decode(errors="replace")


def read_text(file: Path) -> str:
    """Return the beginning of a text file, as any editor may have saved it; "" if it cannot be read."""
    try:
        if not file.is_file():
            return ""
        with file.open("rb") as stream:
            data = stream.read(MAX_TEXT_BYTES)
    except OSError:
        return ""
    return decode(data, "replace").replace("\r\n", "\n")


def write_file(target: Path, content: str | bytes, *, may_replace: bool = False) -> None:
    """Write a file unless it exists, and say which of the two happened."""
    if target.exists() and (not may_replace or read_text(target) == content):
        print(f"kept   {target}, which already exists")
        return
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_bytes(content.encode() if isinstance(content, str) else content)
    print(f"wrote  {target}")


def reachable[T: Hashable](first: Iterable[T], neighbours: Callable[[T], Iterable[T]]) -> list[T]:
    """Return `first`, and everything that their imports lead to.

    >>> reachable("a", {"a": "b", "b": "ac", "c": ""}.get)
    ['a', 'b', 'c']
    """
    seen = dict.fromkeys(first)
    waiting = deque(seen)
    while waiting:
        for neighbour in neighbours(waiting.popleft()):
            if neighbour not in seen:
                seen[neighbour] = None
                waiting.append(neighbour)
    return list(seen)
