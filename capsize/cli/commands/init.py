"""`capsize init`: write the files that are needed to test the system in this folder."""

from __future__ import annotations

import importlib.util
import json
import os
import re
import shlex
import shutil
import sys
from collections.abc import Iterable, Mapping
from itertools import takewhile
from pathlib import Path

import click

from capsize.cli.scaffold.clients import CLIENTS, TEMPLATES, http_client
from capsize.cli.scaffold.container_files import (
    compose_files,
    dockerfile_config,
    dockerfile_line,
    engine_if_any,
    find_dockerfile,
)
from capsize.cli.scaffold.discover_containers import (
    NO_CONTAINERS,
    MadeContainers,
    create_command,
    find_composed,
    made_containers,
)
from capsize.cli.scaffold.discover_processes import running
from capsize.cli.scaffold.discover_programs import find_programs
from capsize.cli.scaffold.driver import CORES, init_core
from capsize.cli.scaffold.operations import SPEC_FILE, SPEC_LINE, fit_operations
from capsize.cli.scaffold.requirement import requirement, what_to_fill_in
from capsize.errors import AdapterError, UsageError

MARKS = {
    "go.mod": "go",
    "Cargo.toml": "rust",
    "pom.xml": "java",
    "build.gradle": "java",
    "build.gradle.kts": "java",
    "package.json": "node",
}
"""File -> the language of a folder that has it."""
STARTED_BY = {".py": "{python}", ".js": "node", ".mjs": "node", ".jar": "java -jar"}
FLAGS = ("--id={name}", "--raft={listen.raft}", "--http={listen.client}", "--data={data}", "--peers={peers}")
DESCRIPTIONS = ("system.toml", "containers.toml", "known.toml")
"""The templates for a description of the system."""
NO_SERVER = "my-server"
"""Written in place of a server if none is found."""


@click.command("init")
@click.argument("folder", type=click.Path(path_type=Path), required=False)
@click.option(
    "--lang",
    type=click.Choice(tuple({**CLIENTS, **CORES})),
    show_default="detected from this folder",
    help="Language of the client, or of the driver.",
)
@click.option(
    "--spec", is_flag=True, help="For a server with its own operations: also write a class that describes them."
)
@click.option("--core", is_flag=True, help="Write a driver for `capsize simulate --core` instead.")
@click.option("--goroutines", is_flag=True, help="With --core: for a Go library that has goroutines and timers.")
@click.option(
    "--reader",
    type=click.Path(path_type=Path),
    metavar="LOG",
    help="Write a function for `capsize check LOG --read` instead, with the fields of this log in it.",
)
def init(folder: Path | None, lang: str | None, spec: bool, core: bool, goroutines: bool, reader: Path | None) -> int:
    """Write the files that you need to test the system in this folder.

    FOLDER (capsize-tests) gets a description of the system, a client that speaks HTTP, and a pytest test;
    .github/workflows gets a workflow. Then fill in the two places marked (1) and (2). Files that you changed are never
    replaced. If this folder has a compose file or a Dockerfile, the description names it
    (docs/how-to/test-an-image.md).

    With --spec, the server needs no keys to read and write. FOLDER also gets a class, in which you describe its
    operations (docs/how-to/test-a-state-machine.md).

    With --core, FOLDER (capsize-core) gets a program that `capsize simulate --core` can run at once. Put your Raft
    library into it (docs/how-to/simulate-a-library.md).

    With --reader, FOLDER (this one) gets a Python file whose function converts the records of your own log
    (docs/how-to/check-a-log.md).
    """
    if spec and (core or goroutines or reader):
        raise UsageError("--spec: cannot be combined with --core, --goroutines or --reader")
    if reader is not None:
        from capsize.cli.scaffold.reader import init_reader

        if core or goroutines or lang:
            raise UsageError("--reader: cannot be combined with --core, --goroutines or --lang")
        return init_reader(reader, folder or Path())
    here = Path.cwd()
    language = lang or next((known for name, known in MARKS.items() if (here / name).exists()), "python")
    if goroutines and lang not in (None, "go"):
        raise UsageError(f"--goroutines: only Go has them, not {lang}")
    if goroutines:
        return init_core(folder or Path("capsize-core"), "go", goroutines=True)
    if core:
        return init_core(folder or Path("capsize-core"), language)
    folder = folder or Path("capsize-tests")
    client = http_client(folder, language, spec=spec)
    run, build = client.command, client.build
    back = os.path.relpath(here, folder.absolute())
    programs = find_programs(here, back)
    server, server_build = (programs[0].path, programs[0].build) if programs else (f"{back}/{NO_SERVER}", None)
    found = running(here)
    names = list(dict.fromkeys(program.name for program in programs))
    if len(names) > 1 and (found is None or server_build):
        print(f"found  {len(names)} programs; taking {names[0]} for the server, rather than {', '.join(names[1:4])}")
    if found is not None:
        print(f"found  {found.description}; using its flags")
        if not server_build and found.program.is_file():
            server = f"{back}/{found.program.relative_to(here)}"
    builds = " && ".join(line for line in (build, server_build) if line)
    installed = f"{{install}}/{Path(server).name}"
    words = {
        "NAME": re.sub(r"[^a-z0-9]+", "-", here.name.lower()).strip("-") or "mine",
        "BUILD": _build_line(builds),
        "SERVER": server,
        "SERVER_NAME": Path(server).name,
        "FOLDER": str(folder),
        "SOURCE": requirement(),
        "START": _listed([*STARTED_BY.get(Path(server).suffix, "").split(), installed]),
        "CLIENT": _listed(run),
        "FLAGS": _listed(found.flags if found else FLAGS),
        "COMMENT": "# " if found and not found.each_peer else "",
        "EACH_PEER": _listed(found.each_peer if found and found.each_peer else ("{peer.name}={peer.raft}",)),
        "PORTS": _listed(found.ports if found else ("raft", "client")),
        "PORT": "client",
        "PEER_PORT": "client" if found and "raft" not in found.ports else "raft",
        "COMPOSE": "",
        "SPEC_CLASS": client.spec_class,
    }
    described, dockerfile = "system.toml", find_dockerfile()
    compose, cluster = _containers(
        has_server=dockerfile is not None or server != f"{back}/{NO_SERVER}", runs=found is not None
    )
    if cluster.names:
        described = "known.toml" if cluster.known and not (lang or spec) else "containers.toml"
        words |= cluster.words(compose, folder) | {"BUILD": _build_line(build)}
    elif dockerfile is not None:
        config, line = dockerfile_config(dockerfile), dockerfile_line(dockerfile, back)
        start = list(
            takewhile(lambda word: not word.startswith("--"), [*config.get("Entrypoint", ()), *config.get("Cmd", ())])
        )
        if not programs or (start and engine_if_any() is not None):
            print(f"found  {dockerfile}; the nodes run its image")
            words |= {"DOCKERFILE": line, "BUILD": _build_line(build), "START": _listed(start or [NO_SERVER])}
        else:
            print(f"note   to test the image instead, replace `files` by: {line}")
    own = described != "known.toml"
    wanted = {
        folder / "system.toml": _filled(described, words, spec=spec),
        **{folder / name: text for name, text in client.texts.items() if own},
        folder / "test_capsize.py": _filled("test_capsize.py", words, spec=spec),
        folder / ".gitignore": _filled("gitignore.txt", words, spec=spec),
        Path(".github/workflows/capsize.yml"): _filled("workflow.yml", words, spec=spec),
    }
    if cluster.names:
        print(f"found  {cluster.description}")
    for note in cluster.note.splitlines():
        print(f"note   {note}")
    if own:
        for note in client.notes:
            print(f"note   {note}")
    else:
        print(f"note   capsize's own clients ask {cluster.known}; to test yours, too, add --lang python, go, rust …")
    unchanged = {_filled(name, words, spec=side) for name in DESCRIPTIONS for side in (False, True)}
    for target, text in wanted.items():
        if target.exists() and target.read_text() not in unchanged - {text}:
            print(f"kept   {target}, which already exists")
            continue
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(text)
        print(f"wrote  {target}")
    for edit in what_to_fill_in(words["SOURCE"]):
        print(f"note   in .github/workflows/capsize.yml, {edit}")
    system = folder / "system.toml"
    if own:
        todo = [f"(1) in {system}: {'which containers' if cluster.names else 'how to start a node'}"]
        todo = [] if cluster.names and cluster.alike else todo
        if run[-1] not in system.read_text():
            line = f'command = [{words["CLIENT"]}, "{{reach.{words["PORT"]}}}"]'
            todo = [f"(1) in {system}, {line} under [client]; or delete the file and repeat this command"]
        todo += client.todo
        if spec and SPEC_FILE not in system.read_text():
            todo.append(f"at the top of {system}: {SPEC_LINE.replace('@SPEC_CLASS@', client.spec_class)}")
        if todo:
            print(f"\nnow    fill in {f'{chr(10)}       and '.join(todo)}")
    print(f"{'' if own else chr(10)}then   capsize doctor {system}\n       capsize run --system {system}")
    if not _has_pytest():
        print(f"       {shlex.join([sys.executable, '-m', 'pip', 'install', 'pytest'])}")
    print(f"       {_pytest()} {folder}")
    return 0


def _containers(*, has_server: bool, runs: bool) -> tuple[Path | None, MadeContainers]:
    """Return the compose file and the containers to test. Beside a server of this folder, only a cluster counts."""
    files = compose_files()
    if not files:
        return None, NO_CONTAINERS if has_server or runs else made_containers(None) or NO_CONTAINERS
    try:
        compose, made = find_composed(files)
    except AdapterError as error:
        if (
            not has_server
            and engine_if_any() is not None
            and files[0].match("*compose.y*ml")
            and files[0].parent == Path()
        ):
            raise UsageError(f"{error}; or run `{create_command(files[0])}`, then this command again") from None
        print(f"note   {files[0]} is not used: {error}")
        return None, NO_CONTAINERS
    if has_server and not (made.alike and len(made.names) > 1):
        print(f"note   {compose} is not used: it has no replicated service")
        return None, NO_CONTAINERS
    return compose, made


def _build_line(build: str) -> str:
    return f"build = {json.dumps(build)}    # runs in this folder, once for each capsize command\n" if build else ""


def _filled(template: str, words: Mapping[str, str], *, spec: bool) -> str:
    """Return the text of a template with these words in its places."""
    text = fit_operations((TEMPLATES / template).read_text(), spec=spec)
    if "DOCKERFILE" in words:
        text = re.sub(r'files = \["@SERVER@"\].*', "@DOCKERFILE@", text)
    for name, value in words.items():
        text = text.replace(f"@{name}@", value)
    return text


def _has_pytest() -> bool:
    return importlib.util.find_spec("pytest") is not None


def _pytest() -> str:
    """Return the command for the pytest that has capsize: another one would not know its fixtures."""
    own = Path(sys.executable).with_name("pytest")
    usual = shutil.which("pytest")
    if usual is not None and Path(usual).absolute() == own:
        return "pytest"
    return shlex.quote(str(own)) if own.exists() or not _has_pytest() else shlex.join([sys.executable, "-m", "pytest"])


def _listed(words: Iterable[str]) -> str:
    return ", ".join(map(json.dumps, words))
