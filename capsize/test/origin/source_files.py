"""Finds the sources that `go run` and `cargo run` compile, without calling the compiler."""

import contextlib
import re
from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path

GO_VALUE_FLAGS = frozenset({"-C", "-tags", "-ldflags", "-gcflags", "-mod", "-exec", "-coverpkg", "-covermode", "-p"})
GO_MODULE = re.compile(r"^module\s+\"?([^\s\"]+)", re.MULTILINE)
GO_REPLACE = re.compile(r"([^\s(]+)(?: v\S+)? +=> +(\.{0,2}/\S*|\.\.?)")
GO_IMPORT = re.compile(r'^\s*(?:import\s*\(?\s*)?(?:[\w.]+\s+)?"([^"\s]+)"', re.MULTILINE)
CARGO_PATH = re.compile(r'\bpath\s*=\s*"([^"]+)"')


def compiled_sources(argv: Sequence[str], folder: Path) -> set[Path]:
    """Return the sources of a command that starts in `folder`; none unless it is `go run` or `cargo run`."""
    for at, word in enumerate(argv):
        rest = list(argv[at + 1 :])
        if "run" in rest and Path(word).name == "go":
            flags = dict(pairwise(rest[: rest.index("run") + 3]))
            return _go_sources(rest[rest.index("run") + 1 :], folder / flags.get("-C", ""))
        if "run" in rest and Path(word).name == "cargo":
            flags = dict(pairwise(part for word in rest for part in word.split("=", 1)))
            named = flags.get("--manifest-path")
            manifest = _nearest("Cargo.toml", folder) if named is None else folder / named
            return set() if manifest is None else _rust_sources(manifest.resolve(), set())
    return set()


def _go_sources(arguments: Sequence[str], folder: Path) -> set[Path]:
    """Return go.mod and the files of the main package, with the packages of local modules that these import."""
    words = [word for before, word in pairwise(["", *arguments]) if before not in GO_VALUE_FLAGS and word[:1] != "-"]
    if not words:
        return set()
    manifest = _nearest("go.mod", folder)
    modules = {} if manifest is None else _local_modules(manifest)

    def package(name: str) -> list[Path]:
        module = max((each for each in modules if f"{name}/".startswith(f"{each}/")), key=len, default=None)
        return [] if module is None else _go_files(modules[module] / name.removeprefix(module).lstrip("/"))

    waiting = [folder / word for word in words if word.endswith(".go")]
    waiting = waiting or package(words[0]) or _go_files(folder / words[0])
    sources: set[Path] = set()
    while waiting:
        if (file := waiting.pop().resolve()) not in sources:
            sources.add(file)
            waiting += [each for name in GO_IMPORT.findall(_text(file)) for each in package(name)]
    return sources if manifest is None else {*sources, manifest}


def _local_modules(manifest: Path) -> dict[str, Path]:
    text = _text(manifest)
    own = dict.fromkeys(GO_MODULE.findall(text), manifest.parent)
    return own | {name: manifest.parent / path for name, path in GO_REPLACE.findall(text)}


def _go_files(folder: Path) -> list[Path]:
    return [file for file in folder.glob("*.go") if not file.name.endswith("_test.go")]


def _rust_sources(manifest: Path, sources: set[Path]) -> set[Path]:
    """Add a crate to `sources`, with the crates that it names by their paths."""
    if manifest not in sources:
        sources |= {manifest, *manifest.parent.glob("src/**/*.rs"), *manifest.parent.glob("build.rs")}
        for name in CARGO_PATH.findall(_text(manifest)):
            path = (manifest.parent / name).resolve()
            sources |= {path} if path.suffix == ".rs" else _rust_sources(path / "Cargo.toml", sources)
    return sources


def _nearest(name: str, folder: Path) -> Path | None:
    folder = folder.resolve()
    return next((each / name for each in (folder, *folder.parents) if (each / name).is_file()), None)


def _text(file: Path) -> str:
    with contextlib.suppress(OSError):
        return file.read_text(encoding="utf-8", errors="replace")
    return ""
