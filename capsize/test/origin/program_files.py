"""Finds the files of the user's program, given the command that starts it. The result can never be complete."""

import contextlib
import glob
import os
import re
import shlex
import shutil
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from pathlib import Path

from capsize.errors import StoreError
from capsize.history import store
from capsize.test.origin.source_files import compiled_sources
from capsize.text.decoding import decode

CLASS_PATH = ("-cp", "-classpath", "--class-path")
ON_CLASS_PATH = frozenset({".class", ".jar", ".clj", ".properties", ".conf", ".yaml", ".yml"})
"""What counts in a folder on the class path. That folder is often ".", which also has logs and test results."""
SCRIPTS = frozenset({".py", ".js", ".mjs", ".cjs", ".ts", ".rb", ".pl", ".pm", ".php", ".lua", ".clj", ".exs", ".sh"})
PACKAGE_FILES = frozenset({"__init__", "__main__", "index"})
"""Importing a folder loads these files."""
INTERPRETER = re.compile(
    r"(python|pypy|java|node|nodejs|deno|bun|ruby|perl|php|lua|bb|elixir|dotnet|sh|bash|dash|env|unshare|go|cargo|uv)"
    r"[\d.]*"
)
"""These programs belong to the machine. An upgrade of one of them does not change the user's program."""
BY_PRODUCTS = frozenset({"__pycache__", ".git", ".pytest_cache", ".mypy_cache", ".ruff_cache"})
MAX_SCRIPT_BYTES = 1 << 20
SHELLS = frozenset({"sh", "bash", "dash", "zsh"})
REDIRECTION = re.compile(r"&?[<>]+&?")
HASH_COMMENT = r"(?:^|(?<=\s))#(?![!{]).*"
SLASH_COMMENT = r"(?:^|(?<=\s))(?://.*|/\*(?s:.*?)\*/)"
COMMENTS = {
    **dict.fromkeys((".js", ".mjs", ".cjs", ".ts", ".php"), SLASH_COMMENT),
    ".py": HASH_COMMENT + r'|^[ \t]*"""(?s:.*?)"""',
    ".lua": r"--.*",
    ".clj": r";.*",
}
"""By the suffix of a script; all others have `HASH_COMMENT`."""


def files_of_command(argv: Sequence[str], folder: Path) -> set[Path]:
    """Return the files that a command names if it starts in `folder`, with their modules, sources and class path."""
    while list(argv[:2]) == ["sh", "-c"] and len(argv) > 4:  # `sh -c SCRIPT NAME …` wraps the real command
        argv = argv[4:]
    files = compiled_sources(argv, folder) | _files_of_shell_script(argv, folder)
    for before, word in pairwise(["", *argv]):
        if before in CLASS_PATH:
            files.update(_class_path(word, folder))
        elif before == "-m":
            files.update(_modules(folder, word.split(".")))
        elif Path(word).name == "java" and {*CLASS_PATH, "-jar"}.isdisjoint(argv):
            files.update(_class_path(".", folder))
        elif _is_interpreter(word):
            continue
        elif os.path.isfile(folder / word):  # noqa: PTH113 (`Path.is_file` raises for a long name)
            files.update(with_modules(folder / word))
        elif not before and (program := shutil.which(word)):
            files.add(Path(program))
    return files


def _files_of_shell_script(argv: Sequence[str], folder: Path) -> set[Path]:
    """Return the files of the commands in `sh -c SCRIPT`, without the tools of the machine that it calls."""
    scripts = (
        script
        for shell, flags, script in zip(argv, argv[1:], argv[2:], strict=False)
        if Path(shell).name in SHELLS and re.fullmatch(r"-[a-z]*c[a-z]*", flags)
    )
    files: set[Path] = set()
    for command in _commands(next(scripts, "")):
        if command[0] == "cd":
            folder = folder.joinpath(*command[1:2])
        else:
            files |= files_of_command(["env", *command], folder)  # only a first word is looked up on the PATH
    return files


def _commands(script: str) -> list[list[str]]:
    """Return the simple commands of a shell script, without the files of redirections."""
    commands: list[list[str]] = [[]]
    with contextlib.suppress(ValueError):  # a quote is not closed
        words = shlex.shlex(script.replace("\\\n", "").replace("\n", "\n;"), posix=True, punctuation_chars=True)
        words.whitespace_split = True
        for before, word in pairwise(["", *words]):
            if word and not word.strip(";&|()"):
                commands.append([])
            elif not REDIRECTION.fullmatch(before) and not REDIRECTION.fullmatch(word):
                commands[-1].append(word)
    return list(filter(None, commands))


def _is_interpreter(word: str) -> bool:
    """Return whether a word of a command names an interpreter. A server may also be called `./node`."""
    path = Path(word)
    is_installed = "/" not in word or (path.is_absolute() and path.parent.name == "bin")
    return is_installed and INTERPRETER.fullmatch(path.name) is not None


def _class_path(paths: str, folder: Path) -> Iterator[Path]:
    for part in paths.split(os.pathsep):
        for name in glob.glob(part, root_dir=folder):  # noqa: PTH207 (the pattern may be absolute)
            yield from (file for file in files_below(folder / name) if file.suffix in ON_CLASS_PATH)


def with_modules(file: Path) -> set[Path]:
    """Return the file and, if it is a script, the modules beside or below it that it may import."""
    return {file, *_modules(file.parent, _words_of_script(file))}


def _modules(folder: Path, words: Iterable[str]) -> set[Path]:
    """Return the scripts below `folder` that the words name, and those that these scripts name in turn.

    Matching names instead of parsing imports works for every language, and for imports that are made at run time.
    """
    names, modules = set(words), set[Path]()
    entries = _entries(folder) if names else []

    def is_named(path: Path) -> bool:
        return path.stem in names or (path.stem in PACKAGE_FILES and path.parent != folder)

    while named := [path for path in entries if is_named(path)]:
        entries = [path for path in entries if not is_named(path)]
        for path in named:
            if path.suffix in SCRIPTS:
                modules.add(path)
                names |= _words_of_script(path)
            elif not path.is_symlink():
                entries += _entries(path)
    return modules


def _words_of_script(file: Path) -> set[str]:
    with contextlib.suppress(OSError), file.open("rb") as stream:
        content = stream.read(MAX_SCRIPT_BYTES)
        if file.suffix in SCRIPTS or content.startswith(b"#!"):
            text = content.decode(errors="replace")
            text = re.sub(COMMENTS.get(file.suffix, HASH_COMMENT), "", text, flags=re.MULTILINE)
            return {*re.findall(r"\w+", text), *re.findall(r"[\w-]+", text)}
    return set()


def files_below(path: Path) -> Iterator[Path]:
    """Yield a file, or the files below a folder. Caches, findings and stores are left out."""
    if path.is_file():
        yield path
    for entry in _entries(path):
        with contextlib.suppress(OSError, StoreError):
            if entry.is_dir() and not entry.is_symlink():
                yield from files_below(entry)
            elif entry.is_file() and not is_finding(entry):
                yield entry


def _entries(folder: Path) -> list[Path]:
    with contextlib.suppress(OSError):
        return [entry for entry in folder.iterdir() if entry.name not in BY_PRODUCTS and not _is_store(entry)]
    return []


def _is_store(folder: Path) -> bool:
    with contextlib.suppress(OSError):
        return folder.is_dir() and any(folder.glob(f"*/*Z-s*/{store.RUN}"))
    return False


def is_finding(file: Path) -> bool:
    """Return whether a file has the mark of a finding. The rest of the file may be damaged."""
    if file.suffix.lower() != ".json":
        return False
    with store.store_errors(file, "read"), file.open("rb") as stream:
        text = "".join(decode(stream.read(store.MAX_INPUT_BYTES), "replace").split())
    return '"capsize":"finding"' in text
