"""The main classes of Maven and Gradle projects. Their files are only read: both tools download before they answer."""

import os
import re
import shlex
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import cache
from pathlib import Path

from capsize.cli.scaffold.programs.program import Program, in_folder, installed
from capsize.cli.scaffold.project import Project, reachable

POM = "pom.xml"
GRADLE_FILES = ("build.gradle", "build.gradle.kts")
GRADLE_SETTINGS = ("settings.gradle", "settings.gradle.kts")
MAIN = re.compile(r"^[^/*\n]*(\bstatic\b[\w ]*\bvoid\s+main|\bfun\s+main|\bdef\s+main)\s*\(", re.MULTILINE)
COMMENT = re.compile(r"<!--.*?-->|^\s*/\*.*?\*/|^\s*//[^\n]*", re.DOTALL | re.MULTILINE)
APPLICATION = re.compile(
    r"""(id|plugin)\W+application['"]|^\s*`?application`?\s*(\{|$)|\{\s*application\b""", re.MULTILINE
)
FAT_JARS = {"org.springframework.boot": "bootJar", "shadow": "shadowJar"}
"""Gradle plugin -> its task for a jar with all dependencies."""
JAR = "server.jar"


def jvm_programs(project: Project) -> Iterator[Program]:
    """Yield the classes with a main method, outside the tests."""
    sources = [file for file in project.with_suffix(".java", ".kt", ".scala") if "/src/test/" not in f"/{file}"]
    modules: dict[Path, Path] = {}
    for file in project.named(POM, *GRADLE_FILES, *GRADLE_SETTINGS):
        if file.name == POM or file.parent not in modules:
            modules[file.parent] = file
    by_name: dict[str, list[Path]] = {}
    for file in sources:
        by_name.setdefault(file.stem, []).append(file)

    @cache
    def mentioned(file: Path) -> list[Path]:
        return [other for name in set(re.findall(r"\b[A-Z]\w+", project.text(file))) for other in by_name.get(name, ())]

    for file in sources:
        owner = next((parent for parent in file.parents if parent in modules), None)
        if owner is None or "main" not in project.text(file) or not MAIN.search(project.text(file)):
            continue
        main_class = _class_of(project, file)
        is_declared = re.search(rf"""[>'"]\s*{re.escape(main_class)}\s*[<'"]""", _text(project, modules[owner]))
        program = Program(file.stem, file, "", (), (), None, reachable([file], mentioned), bool(is_declared))
        if modules[owner].name == POM:
            yield _with_maven(project, program, owner, main_class)
        else:
            yield _with_gradle(project, program, _gradle_module(file, owner), main_class, modules)


def _class_of(project: Project, file: Path) -> str:
    text = project.text(file)
    package = re.search(r"^\s*package\s+([\w.]+)", text, re.MULTILINE)
    is_top_level = file.suffix == ".kt" and re.search(r"^(suspend )?fun main", text, re.MULTILINE)
    name = f"{file.stem[0].upper()}{file.stem[1:]}Kt" if is_top_level else file.stem
    return f"{package[1]}.{name}" if package else name


def _text(project: Project, file: Path) -> str:
    return COMMENT.sub("", project.text(file))


def _tool(project: Project, top: Path, wrapper: str, name: str) -> list[str]:
    """Return the project's wrapper script if it has one, else the tool."""
    if not project.has(top / wrapper):
        return [name]
    return [f"./{wrapper}"] if os.access(project.root / top / wrapper, os.X_OK) else ["sh", wrapper]


def _with_maven(project: Project, program: Program, module: Path, main_class: str) -> Program:
    """Run the classes with their dependencies: that works whichever jar the project makes."""
    top = module
    for parent in module.parents:
        listed = re.findall(r"<module>\s*(.*?)\s*</module>", _text(project, parent / POM))
        if top in (Path(os.path.normpath(parent / name)) for name in listed):
            top = parent
    only = ["-pl", str(module.relative_to(top)), "-am"] if top != module else []
    goals = ["package", "dependency:copy-dependencies", "-DskipTests", "-DincludeScope=runtime"]
    command = shlex.join([*_tool(project, top, "mvnw", "mvn"), "-q", *only, *goals])
    classes, libraries = (project.path(module / "target" / name) for name in ("classes", "dependency"))
    build = f"{in_folder(project.path(top), command)} && mkdir -p {shlex.quote(libraries)}"
    start = "java", "-cp", f"{installed(classes)}:{installed(libraries)}/*", main_class
    return replace(program, kind="Maven", files=(classes, libraries), start=start, build=build)


def _gradle_module(source: Path, owner: Path) -> Path:
    """Return the folder above `src`: a subproject needs no build file of its own."""
    return next((parent.parent for parent in source.parents if parent.name == "src" and owner in parent.parents), owner)


def _with_gradle(
    project: Project, program: Program, module: Path, main_class: str, modules: Mapping[Path, Path]
) -> Program:
    tops = (parent for parent in (module, *module.parents) for name in GRADLE_SETTINGS if project.has(parent / name))
    top = next(tops, module)
    script = _text(project, modules[module]) if module in modules else ""
    plugins = re.findall(r"""(?:\bid|\bplugin|\balias)\W+([\w.-]+)(?![^\n]*apply\W+false)""", script)
    fat_jar = next((task for name, task in FAT_JARS.items() if any(name in plugin for plugin in plugins)), None)
    is_application = APPLICATION.search(script) is not None
    task = "installDist" if is_application else fat_jar or "jar"
    only = ["-p", str(module.relative_to(top))] if top != module else []
    build = in_folder(project.path(top), shlex.join([*_tool(project, top, "gradlew", "gradle"), "-q", *only, task]))
    output = shlex.quote(project.path(module / "build"))
    # Scripts compute the names of their results, so the shell finds them.
    if is_application:
        build += f" && rm -rf lib && mkdir lib && cp {output}/install/*/lib/* lib"
        return replace(
            program, kind="Gradle", files=("lib",), start=("java", "-cp", "{install}/lib/*", main_class), build=build
        )
    build += f' && cp "$(ls -S {output}/libs/*.jar | head -1)" {JAR}'
    start = ("java", "-jar", installed(JAR)) if task == "bootJar" else ("java", "-cp", installed(JAR), main_class)
    note = None
    if task == "jar" and "zipTree" not in script:
        note = f"{JAR} lacks the dependencies; if there are any, apply Gradle's plugin `application` and repeat this"
    return replace(program, kind="Gradle", files=(JAR,), start=start, build=build, note=note)
