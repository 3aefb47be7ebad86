"""`capsize init` for a server: chooses it, writes its description, client and test, and says what is left to do."""

import importlib.util
import os
import shlex
import shutil
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

from capsize.cli.scaffold.clients import CLIENTS, ClientFiles, http_client
from capsize.cli.scaffold.container_files import unset_variables_note
from capsize.cli.scaffold.description import DESCRIPTIONS, NO_SERVER, filled, words_for
from capsize.cli.scaffold.discover_containers import MadeContainers
from capsize.cli.scaffold.discover_processes import running
from capsize.cli.scaffold.discover_programs import doubt_about
from capsize.cli.scaffold.dockerfiles import Dockerfile
from capsize.cli.scaffold.grpc.files import passed_over_notes
from capsize.cli.scaffold.operations import SPEC_FILE, SPEC_LINE
from capsize.cli.scaffold.programs.program import Program
from capsize.cli.scaffold.project import Project, read_text, write_file
from capsize.cli.scaffold.requirement import requirement, what_to_fill_in
from capsize.cli.scaffold.servers import Server, choose, describe, find_servers, named_server
from capsize.errors import UsageError
from capsize.text.paths import relative

WORKFLOW = Path(".github/workflows/capsize.yml")


def init_system(folder: Path, client: ClientFiles, name: str | None, *, spec: bool, needs_client: bool) -> int:
    """Write the files for the server that `--server` names, or else for the one that is found.

    Without `needs_client`, a system for which capsize has its own clients gets none.
    """
    here, system = Path.cwd(), folder / "system.toml"
    project, process = Project(here, os.path.relpath(here, folder.absolute())), running(here)
    servers = find_servers(project, process)

    def is_generated(server: Server | None) -> bool:
        """Return whether the description is still as an earlier `init` wrote it for this server."""
        clients = [client, *(http_client(folder, language, spec=False) for language in CLIENTS)]
        words = (words_for(server, project, folder, each, process) for each in clients)
        texts = (
            filled(template, each, spec=side) for each in words for template in DESCRIPTIONS for side in (False, True)
        )
        return read_text(system) in texts

    earlier = [key for key, server in servers.items() if system.exists() and is_generated(server)]
    is_free = not system.exists() or bool(earlier) or is_generated(None)
    server: Server | None = None
    if name is not None:
        server = named_server(project, servers, name)
        print(f"found  {name}: {describe(server)}")
    elif servers:
        server = choose(servers, [*earlier, *servers][0], may_ask=is_free)
    else:
        print("found  no server: no program in a build that capsize reads, no Dockerfile, and no cluster of containers")
    if process is not None and not isinstance(server, MadeContainers):
        print(f"found  {process.description}; using its flags")

    known = server.known if isinstance(server, MadeContainers) and not needs_client else ""
    if isinstance(server, MadeContainers):
        server = server.for_protocol(client.protocol)
    notes = [*project.notes, *_notes(project, server), *([] if known else client.notes)]
    if client.problem is not None and not known:
        if not (folder / client.command[-1]).exists():
            raise UsageError(f"no client was written: {client.problem}. If clients use HTTP, add --http")
        notes.append(client.problem)
    if known:
        notes.append(f"capsize's own clients ask {known}; to test yours, too, add --lang python, go, rust …")
        notes += passed_over_notes(here, f"capsize has its own clients for {known}")
    for note in dict.fromkeys(notes):
        print(f"note   {note}")

    source = requirement()
    if client.protocol != "http" and not known:
        source = source.replace("capsize", f"capsize[{client.protocol}]", 1)
    words = words_for(server, project, folder, client, process) | {"SOURCE": source}
    template = "known.toml" if known else "containers.toml" if isinstance(server, MadeContainers) else "system.toml"
    write_file(system, filled(template, words, spec=spec), may_replace=is_free or is_generated(server))
    if not known:
        earlier_client = read_text(folder / client.command[-1])
        for file, text in client.texts.items():
            write_file(folder / file, text)
        for file, data in client.generated.items():
            is_ours = file in earlier_client or (folder / "test_capsize.py").exists()  # an earlier `init` made it
            write_file(folder / file, data, may_replace=is_ours)
    others = {
        folder / "test_capsize.py": "test_capsize.py",
        folder / ".gitignore": "gitignore.txt",
        WORKFLOW: "workflow.yml",
    }
    for target, template in others.items():
        write_file(target, filled(template, words, spec=spec))
    for edit in what_to_fill_in(source):
        print(f"note   in {WORKFLOW}, {edit}")

    print()
    if not known and (todo := [*_to_fill_in(system, server, client, words, spec=spec)]):
        print("now    fill in " + "\n       and ".join(todo))
    print(f"then   capsize doctor {system}\n       capsize run --system {system}")
    if not _has_pytest():
        print(f"       {_program(Path(sys.executable))} -m pip install pytest")
    print(f"       {_pytest()} {folder}")
    return 0


def _notes(project: Project, server: Server | None) -> Iterator[str]:
    """Yield what the user should know about the chosen server."""
    if isinstance(server, MadeContainers):
        yield from filter(None, server.note.splitlines())
        yield from filter(None, [unset_variables_note(server.compose_files) if server.is_readable else None])
    elif isinstance(server, Dockerfile) and not server.is_complete:
        yield f"{server.source} copies files that do not exist yet; make them in `build`"
    elif isinstance(server, Program):
        if doubt := doubt_about(project, server):
            yield f"{server.name} may not be your server: {doubt}. If it is not, name yours with --server"
        if server.start[0] in ("java", "node"):
            yield f"the nodes need `{server.start[0]}`: add --backend local, or name an `image` that has it"
        yield from filter(None, [server.note])


def _to_fill_in(
    system: Path, server: Server | None, client: ClientFiles, words: Mapping[str, str], *, spec: bool
) -> Iterator[str]:
    """Yield the places that the user must edit."""
    text = read_text(system)
    for number, line in enumerate(text.splitlines(), 1):
        if NO_SERVER in line and line.startswith(("files", "command")):
            yield f"line {number} of {system}: your server in `{line.split()[0]}`, instead of {NO_SERVER}"
    if client.command[-1] not in text:
        line = f'command = [{words["CLIENT"]}, "{{reach.{words["PORT"]}}}"]'
        yield f"(1) in {system}, {line} under [client]; or delete the file and repeat this command"
    elif not isinstance(server, MadeContainers):
        yield f"(1) in {system}: how to start a node"
    elif not server.alike:
        yield f"(1) in {system}: which containers"
    yield from client.todo
    if spec and SPEC_FILE not in text:
        yield f"at the top of {system}: {SPEC_LINE.replace('@SPEC_CLASS@', client.spec_class)}"


def _has_pytest() -> bool:
    return importlib.util.find_spec("pytest") is not None


def _pytest() -> str:
    """Return the command for the pytest that has capsize: another one would not know its fixtures."""
    own = Path(sys.executable).with_name("pytest")
    usual = shutil.which("pytest")
    if usual is not None and Path(usual).absolute() == own:
        return "pytest"
    return _program(own) if own.exists() or not _has_pytest() else f"{_program(Path(sys.executable))} -m pytest"


def _program(path: Path) -> str:
    """Return how a shell in this folder starts a program."""
    near = relative(path)
    return shlex.quote(str(near) if len(near.parts) > 1 else str(path))
