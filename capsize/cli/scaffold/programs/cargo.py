"""The binaries and examples of Cargo packages and workspaces, from `cargo metadata`."""

import json
import shlex
import tomllib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from capsize.cli.scaffold.programs.program import Program, in_folder, installed
from capsize.cli.scaffold.project import Project, reachable

METADATA = ("cargo", "metadata", "--no-deps", "--offline", "--format-version=1")
OFFLINE = {"RUSTUP_AUTO_INSTALL": "0", "RUSTUP_DIST_SERVER": "file:///nonexistent"}
"""rustup would download the toolchain that the project names."""
MAX_ASKED_WORKSPACES = 8
FOLDERS = {"bin": "src/bin", "example": "examples"}


@dataclass(frozen=True, slots=True)
class Target:
    """A binary or an example, with the features that it requires."""

    kind: str
    name: str
    source: Path
    features: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Package:
    """A package. Cargo builds it into the folder `output`."""

    name: str
    folder: Path
    output: Path
    targets: tuple[Target, ...]
    dependencies: tuple[str, ...]
    default_run: str | None


def cargo_programs(project: Project) -> Iterator[Program]:
    """Yield the binaries and examples of every package."""
    packages: dict[Path, Package] = {}
    asked = 0
    for manifest in project.named("Cargo.toml"):
        if manifest.parent not in packages:
            asked += 1
            answer = _ask_cargo(project, manifest) if asked <= MAX_ASKED_WORKSPACES else None
            packages |= {package.folder: package for package in answer or _read_manifest(project, manifest)}
    by_name = {package.name: package for package in packages.values()}
    entries = {target.source for package in packages.values() for target in package.targets}
    libraries: dict[Path, list[Path]] = {folder: [] for folder in packages}
    for file in project.with_suffix(".rs"):
        folder = next((parent for parent in file.parents if parent in packages), None)
        if folder is not None and file not in entries and file.is_relative_to(folder / "src"):
            libraries[folder].append(file)
    for package in packages.values():
        used = reachable([package], lambda each: (by_name[name] for name in each.dependencies if name in by_name))
        for target in package.targets:
            features = ["--features", ",".join(target.features)] if target.features else []
            command = shlex.join(["cargo", "build", "--release", f"--{target.kind}", target.name, *features])
            path = project.path(
                package.output / "release" / ("examples" if target.kind == "example" else "") / target.name
            )
            code = [target.source, *(file for each in used for file in libraries[each.folder])]
            build, is_declared = in_folder(project.path(package.folder), command), target.name == package.default_run
            yield Program(target.name, target.source, "Cargo", (path,), (installed(path),), build, code, is_declared)


def _ask_cargo(project: Project, manifest: Path) -> list[Package] | None:
    answer = project.ask(METADATA, manifest.parent, OFFLINE)
    try:
        metadata = json.loads(answer or "")
    except ValueError:
        return None
    packages: list[Package] = []
    for package in metadata["packages"]:
        targets = tuple(
            Target(kind, each["name"], project.relative(each["src_path"]), tuple(each.get("required-features", ())))
            for each in package["targets"]
            for kind in each["kind"]
            if kind in FOLDERS and "bin" in each["crate_types"]
        )
        dependencies = tuple(each["name"] for each in package["dependencies"] if each["kind"] is None)
        folder, output = (
            project.relative(package["manifest_path"]).parent,
            project.relative(metadata["target_directory"]),
        )
        if ".." not in folder.parts:
            packages.append(Package(package["name"], folder, output, targets, dependencies, package.get("default_run")))
    return packages


def _read_manifest(project: Project, file: Path) -> list[Package]:
    """Return the package by Cargo's conventions, for a machine without the project's toolchain."""
    manifest, folder = _toml(project, file), file.parent
    name = manifest.get("package", {}).get("name")
    if not isinstance(name, str):
        return []
    targets: dict[Path, Target] = {}
    if project.has(main := folder / "src/main.rs") or not project.has(folder / "src/lib.rs"):
        targets[main] = Target("bin", name, main)
    for kind, usual in FOLDERS.items():
        for source in project.with_suffix(".rs"):
            entry = source.parent if source.name == "main.rs" else source.with_suffix("")
            if entry.parent == folder / usual:
                targets[source] = Target(kind, entry.name, source)
        for stated in manifest.get(kind, ()):
            own = stated.get("name", name)
            found = next((each.source for each in targets.values() if each.name == own), main)
            source = folder / stated["path"] if "path" in stated else found
            targets[source] = Target(kind, own, source, tuple(stated.get("required-features", ())))
    existing = [target for target in targets.values() if project.has(target.source)] or targets.values()
    output, dependencies = _workspace_of(project, folder) / "target", tuple(manifest.get("dependencies", ()))
    return [Package(name, folder, output, tuple(existing), dependencies, manifest["package"].get("default-run"))]


def _workspace_of(project: Project, folder: Path) -> Path:
    for parent in (folder, *folder.parents):
        workspace = _toml(project, parent / "Cargo.toml").get("workspace")
        if workspace is not None and not any(folder.is_relative_to(parent / at) for at in workspace.get("exclude", ())):
            return parent
    return folder


def _toml(project: Project, file: Path) -> Mapping[str, Any]:
    try:
        return tomllib.loads(project.text(file))
    except tomllib.TOMLDecodeError as error:
        project.notes.append(f"{file} is not valid TOML: {error}")
        return {}
