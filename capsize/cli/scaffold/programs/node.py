"""The Node.js programs of a project, each with the files that it loads."""

import json
import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from capsize.cli.scaffold.programs.program import Program, in_folder
from capsize.cli.scaffold.project import Project, reachable

MANIFEST = "package.json"
SCRIPT = re.compile(r"[\w./-]+\.[cm]?js\b")
USUAL_NAME = re.compile(r"(server|index|main|app|node)\w*\.[cm]?js")
LOADS = re.compile(r"""(?:require\(|import\(?|from)\s*["'](\.[^"']*)""")
ENDINGS = ("", ".js", ".mjs", ".cjs", ".json", ".ts", "/index.js", "/index.ts")


def node_programs(project: Project) -> Iterator[Program]:
    """Yield the scripts that a package.json starts, and those with a usual name beside it or in the root."""
    for folder in dict.fromkeys([Path(), *(file.parent for file in project.named(MANIFEST))]):
        manifest = _manifest(project, folder / MANIFEST)
        scripts = manifest.get("scripts")
        scripts = scripts if isinstance(scripts, dict) else {}
        declared = SCRIPT.findall(f"{scripts.get('start')} {manifest.get('bin')}")
        usual = [file.name for file in project.files if file.parent == folder and USUAL_NAME.fullmatch(file.name)]
        names = [*declared, *usual, *SCRIPT.findall(str(manifest.get("main")))]
        for script in dict.fromkeys(Path(os.path.normpath(folder / name)) for name in names):
            is_built = "build" in scripts and not project.has(script)
            if script.is_relative_to(folder) and ".." not in script.parts and (is_built or project.has(script)):
                is_declared = script in (folder / name for name in declared)
                yield _program(project, folder, script, manifest, is_built=is_built, is_declared=is_declared)


def _program(
    project: Project, folder: Path, script: Path, manifest: Mapping[str, Any], *, is_built: bool, is_declared: bool
) -> Program:
    def loaded(file: Path) -> Iterator[Path]:
        for name in LOADS.findall(project.text(file)):
            paths = (Path(os.path.normpath(f"{file.parent}/{name}{ending}")) for ending in ENDINGS)
            yield from [path for path in paths if project.has(path) and ".." not in path.parts][:1]

    code = reachable([script], loaded)
    top = Path(os.path.commonpath([folder, *code]))
    uploads = [top / file.relative_to(top).parts[0] for file in code]
    steps = ["npm install"] if manifest.get("dependencies") or is_built else []
    if manifest:
        needed = [folder / MANIFEST, *([folder / "node_modules"] if manifest.get("dependencies") else [])]
        uploads += [top / path.relative_to(top).parts[0] for path in needed]
    if is_built:
        steps.append("npm run build")
        code = [file for file in project.with_suffix(".ts", ".js") if file.is_relative_to(folder)]
    build = in_folder(project.path(folder), " && ".join(steps)) if steps else None
    files, start = tuple(map(project.path, dict.fromkeys(uploads))), ("node", f"{{install}}/{script.relative_to(top)}")
    return Program(script.stem, script, "Node.js", files, start, build, code, is_declared, is_script=True)


def _manifest(project: Project, file: Path) -> Mapping[str, Any]:
    try:
        manifest = json.loads(project.text(file) or "{}")
    except ValueError as error:
        project.notes.append(f"{file} is not valid JSON: {error}")
        return {}
    return manifest if isinstance(manifest, dict) else {}
