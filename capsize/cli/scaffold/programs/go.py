"""The main packages of Go modules, from `go list`."""

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from pathlib import Path

from capsize.cli.scaffold.programs.program import Program, in_folder, installed
from capsize.cli.scaffold.project import Project, reachable

LIST = ("go", "list", "-e", "-find", "-f", "{{.Dir}}{{range .GoFiles}}\t{{.}}{{end}}{{range .CgoFiles}}\t{{.}}{{end}}")
OFFLINE = {"GOPROXY": "off", "GONOPROXY": "none", "GOSUMDB": "off", "GOTOOLCHAIN": "local", "GOFLAGS": "-mod=readonly"}
MAX_ASKED_MODULES = 8
PACKAGE_MAIN = re.compile(r"^package main\b", re.MULTILINE)
FUNC_MAIN = re.compile(r"^func main\(", re.MULTILINE)
NOT_BUILT = re.compile(r"^//(go:build| \+build) (ignore|tools)\b", re.MULTILINE)


def go_programs(project: Project) -> Iterator[Program]:
    """Yield the main packages of every module."""
    modules: dict[Path, str] = {}
    for file in project.named("go.mod"):
        stated = re.search(r'^module\s+"?([^\s"]+)', project.text(file), re.MULTILINE)
        modules[file.parent] = stated[1] if stated else ""
    packages = _packages(project, list(modules))
    by_import = {
        str(Path(modules[module], folder.relative_to(module))): folder
        for folder in packages
        if (module := _module_of(folder, modules)) is not None
    }

    @cache
    def imported(file: Path) -> list[Path]:
        head = project.text(file).partition("\nfunc ")[0]
        folders = [by_import[name] for name in re.findall(r'"([^"\s]+)"', head) if name in by_import]
        return [other for folder in folders for other in packages[folder]]

    has_main = any(FUNC_MAIN.search(project.text(file)) for files in packages.values() for file in files)
    for folder, files in packages.items():
        module = _module_of(folder, modules)
        own = [file for file in files if PACKAGE_MAIN.search(project.text(file))]
        if module is None or not own:
            continue
        mains = [file for file in own if FUNC_MAIN.search(project.text(file))]
        if has_main and not mains:  # a plugin
            continue
        if len(mains) > 1:  # the package does not compile, so each is built from its file
            shared = [file for file in own if file not in mains]
            parts = [(main.stem, main, [main, *shared], [main, *shared]) for main in mains]
        else:
            parts = [((project.root / folder).name, folder, [folder], own)]
        for name, source, targets, code in parts:
            build = _build(project, module, targets)
            yield Program(name, source, "Go", ("server",), (installed("server"),), build, reachable(code, imported))


def _module_of(folder: Path, modules: Mapping[Path, str]) -> Path | None:
    return next((parent for parent in (folder, *folder.parents) if parent in modules), None)


def _packages(project: Project, modules: Sequence[Path]) -> dict[Path, list[Path]]:
    """Return the files of each package. Without a `go` that can read the module, only plain constraints count."""
    packages: dict[Path, list[Path]] = {}
    for file in project.with_suffix(".go") if modules else ():
        if not file.name.endswith("_test.go") and not NOT_BUILT.search(project.text(file)):
            packages.setdefault(file.parent, []).append(file)
    for module in modules[:MAX_ASKED_MODULES]:
        answer = project.ask([*LIST, "./..."], module, OFFLINE)
        if not answer or not answer.strip():
            continue
        listed = {project.relative(path): names for path, *names in (line.split("\t") for line in answer.splitlines())}
        for folder in packages:
            if _module_of(folder, dict.fromkeys(modules, "")) == module:
                packages[folder] = [folder / name for name in listed.get(folder, ())]
    return packages


def _build(project: Project, module: Path, targets: Sequence[Path]) -> str:
    if not module.parts and set(Path(project.back).parts) == {".."}:  # the TOML file is inside the module
        return shlex.join(["go", "build", "-o", "server", *map(project.path, targets)])
    paths = shlex.join(f"./{target.relative_to(module)}".removesuffix("/.") for target in targets)
    return in_folder(project.path(module), f'go build -o "$OLDPWD/server" {paths}')
