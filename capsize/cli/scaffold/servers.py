"""The candidates for the server: programs, Dockerfiles and clusters of containers; and the user's choice among them."""

import os
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path

import click

from capsize.cli.scaffold.container_files import compose_files, engine_if_any, is_usual
from capsize.cli.scaffold.discover_containers import MadeContainers, create_command, find_composed, made_containers
from capsize.cli.scaffold.discover_processes import Running
from capsize.cli.scaffold.discover_programs import TOOL_NAME, find_programs, program_in_file
from capsize.cli.scaffold.dockerfiles import DOCKERFILE, Dockerfile, find_dockerfiles, read_dockerfile
from capsize.cli.scaffold.programs.program import Program
from capsize.cli.scaffold.project import Project
from capsize.errors import AdapterError, UsageError

Server = Program | Dockerfile | MadeContainers
MAX_LISTED = 10
MAX_COMPOSE_FILES = 12
"""Compose takes some tenths of a second for each."""


def find_servers(project: Project, running: Running | None) -> dict[str, Server]:
    """Return the candidates by their names for `--server`, the most likely one first."""
    dockerfiles = find_dockerfiles(project)
    programs = _running_first(project, find_programs(project, dockerfiles), running)
    usual = [each for each in dockerfiles if each.is_usual]
    has_server = bool(programs or usual)
    composed = _composed(project, has_server=has_server)
    clusters = [each for each in composed if each.is_replicated]
    own = [each for each in clusters if each.has_replicas and _is_own(each)]
    images = [each for each in dockerfiles if each.start and each.is_complete]
    servers: list[Server] = [*own]
    if programs and (ready := [each for each in images if each.is_usual]) and engine_if_any() is not None:
        servers.append(ready[0])
    servers += [*programs, *clusters, *images]
    if not servers:
        servers += usual[:1] or [each for each in composed if each.source and is_usual(each.source)][:1]
    if not servers and not running and not composed and (made := made_containers(None)) and made.names:
        servers.append(made)
    merged = {file for each in servers if isinstance(each, MadeContainers) for file in each.compose_files}
    for each in composed:
        if each.source and each not in servers and each.source not in merged and (is_usual(each.source) or not servers):
            project.notes.append(f"{each.source} is not used: it has no replicated service")
    return _by_name(list({id(server): server for server in servers}.values()))


def _running_first(project: Project, programs: list[Program], running: Running | None) -> list[Program]:
    """Put the program first that runs now."""
    if running is None or not running.program.is_file():
        return programs
    file = running.program.relative_to(project.root)
    same = [each for each in programs if each.source == file] or [each for each in programs if each.name == file.name]
    if not same and not (programs and programs[0].build):
        same = [program_in_file(project, file)]
    return [*same, *(each for each in programs if each not in same)]


def _composed(project: Project, *, has_server: bool) -> list[MadeContainers]:
    """Return the containers of each compose file; note the files that cannot be read."""
    files = compose_files(project)
    if more := files[MAX_COMPOSE_FILES:]:
        project.notes.append(f"further compose files, for --server: {_some([str(file) for file in more])}")
    composed, errors = find_composed(files[:MAX_COMPOSE_FILES])
    by_error: dict[str, list[str]] = {}
    for file, error in errors.items():
        is_main = file.parent == Path() and file.match("*compose.y*ml")
        if is_main and not composed and not has_server and engine_if_any() is not None:
            raise UsageError(f"{error}; or run `{create_command(file)}`, then this command again")
        by_error.setdefault(str(error), []).append(str(file))
    project.notes += [f"not used: {_some(names)}: {error}" for error, names in by_error.items()]
    return composed


def _is_own(cluster: MadeContainers) -> bool:
    """Return whether a compose file runs the project's server. One deep in the tree may run anything."""
    if cluster.source is None or is_usual(cluster.source):
        return True
    return cluster.is_built and not TOOL_NAME.search(str(cluster.source).lower().replace("_", "-"))


def _by_name(servers: Sequence[Server]) -> dict[str, Server]:
    """Name a program by itself, unless another one has the same name; and all else by its file."""
    counts = Counter(server.name for server in servers if isinstance(server, Program))
    named: dict[str, Server] = {}
    for server in servers:
        is_unique = isinstance(server, Program) and counts[server.name] == 1
        named.setdefault(server.name if isinstance(server, Program) and is_unique else str(server.source), server)
    return named


def describe(server: Server) -> str:
    """Return what a candidate is, in a few words."""
    if isinstance(server, Program):
        return f"{server.kind} program in {server.source}" if server.kind != "file" else f"the file {server.source}"
    if isinstance(server, Dockerfile):
        return f"an image that runs {' '.join(server.start)}" if server.start else "an image without a server's command"
    return server.description


def named_server(project: Project, servers: Mapping[str, Server], name: str) -> Server:
    """Return the server that `--server` names: a candidate, or any file."""
    path = project.relative(project.root / name)
    same = [servers[name]] if name in servers else [each for each in servers.values() if each.source == path]
    if same:
        return same[0]
    if not project.has(path):
        expected = f"one of {', '.join(servers)}, or " if servers else ""
        raise UsageError(f"--server: there is no {name!r}; expected {expected}a program, Dockerfile or compose file")
    if path.suffix not in (".yml", ".yaml"):
        return read_dockerfile(project, path) if DOCKERFILE.fullmatch(path.name) else program_in_file(project, path)
    composed, errors = find_composed([path])
    if not composed:
        raise UsageError(f"--server: {errors.get(path, AdapterError(f'{name} has no service that stays up'))}")
    return composed[0]


def choose(servers: Mapping[str, Server], likely: str, *, may_ask: bool) -> Server:
    """Print the candidates; return the one that the user picks at a terminal, else the `likely` one."""
    names = [likely, *(name for name in servers if name != likely)]
    if len(names) == 1:
        server = servers[likely]
        print(f"found  {f'{likely}: ' if server.source else ''}{describe(server)}")
        return server
    print(f"found  {len(names)} candidates for the server:")
    width = max(map(len, names[:MAX_LISTED]))
    for number, name in enumerate(names[:MAX_LISTED], 1):
        print(f"       {number:2}  {name:{width}}  {describe(servers[name])}")
    if more := names[MAX_LISTED:]:
        print(f"       and {_some(more)}")
    if not (may_ask and os.isatty(0) and os.isatty(1)):
        print(f"note   taking {likely}; for another one, repeat this command with --server NAME")
        return servers[likely]
    choices = {str(number): name for number, name in enumerate(names, 1)} | {name: name for name in names}
    answer = click.prompt(
        "Which one is your server?", "1", type=click.Choice([*choices]), show_choices=False, prompt_suffix=" "
    )
    return servers[choices[answer]]


def _some(names: Sequence[str]) -> str:
    more = len(names) - 2 * MAX_LISTED
    return ", ".join(names[: 2 * MAX_LISTED]) + (f" and {more:,} more" if more > 0 else "")
