"""Fills the templates of `capsize init` for one server and one client."""

import json
import re
from collections.abc import Iterable, Mapping
from pathlib import Path

from capsize.cli.scaffold.clients import TEMPLATES, ClientFiles
from capsize.cli.scaffold.discover_containers import MadeContainers
from capsize.cli.scaffold.discover_processes import Running
from capsize.cli.scaffold.discover_programs import program_in_file
from capsize.cli.scaffold.dockerfiles import Dockerfile
from capsize.cli.scaffold.operations import FURTHER_OPERATIONS, fit_operations
from capsize.cli.scaffold.project import Project
from capsize.cli.scaffold.servers import Server

DESCRIPTIONS = ("system.toml", "containers.toml", "known.toml")
"""The templates for a description of the system."""
WITH_STATUS = 'use this once the client answers "status": then capsize can make any node lead'
NO_SERVER = "my-server"
"""Written in place of a server if none is found."""


def words_for(
    server: Server | None, project: Project, folder: Path, client: ClientFiles, running: Running | None
) -> dict[str, str]:
    """Return the words for the places of the templates."""
    flags = (
        "--id={name}",
        "--raft={listen.raft}",
        f"--{client.protocol}={{listen.client}}",
        "--data={data}",
        "--peers={peers}",
    )
    each_peer = running.each_peer if running else ()
    words = {
        "NAME": re.sub(r"[^a-z0-9]+", "-", project.root.name.lower()).strip("-") or "mine",
        "BUILD": _build_line(client.build),
        "FOLDER": str(folder),
        "CLIENT": listed(client.command),
        "FLAGS": listed(running.flags if running else flags),
        "COMMENT": "# " if running and not each_peer else "",
        "EACH_PEER": listed(each_peer or ("{peer.name}={peer.raft}",)),
        "PORTS": listed(running.ports if running else ("raft", "client")),
        "PORT": "client",
        "PEER_PORT": "client" if running and "raft" not in running.ports else "raft",
        "CWD": "",
        "COMPOSE": "",
        # What the runner builds may need a newer glibc or Python than the nodes have in Docker.
        "BACKEND": "" if isinstance(server, MadeContainers | Dockerfile) else " --backend local",
        "SPEC_CLASS": client.spec_class,
        "LACKS": listed(f for f in FURTHER_OPERATIONS if f not in client.operations),
        "STATUS": "status = true\n" if client.has_status else f"# status = true    # {WITH_STATUS}\n",
    }
    if isinstance(server, MadeContainers):
        return words | server.for_protocol(client.protocol).words(folder)
    if isinstance(server, Dockerfile):
        return words | {"FILES": server.line(project), "START": listed(server.start or [NO_SERVER])}
    program = server or program_in_file(project, Path(NO_SERVER))
    return words | {
        "BUILD": _build_line(" && ".join(filter(None, [client.build, program.build]))),
        "FILES": f"files = [{listed(program.files)}]    # copied to {{install}} on every node",
        "START": listed(program.start),
        "CWD": f"cwd = {listed([program.cwd])}\n" if program.cwd else "",
    }


def filled(template: str, words: Mapping[str, str], *, spec: bool) -> str:
    """Return the text of a template with these words in its places."""
    text = fit_operations((TEMPLATES / template).read_text(encoding="utf-8"), spec=spec)
    return re.sub(r"@([A-Z_]+)@", lambda match: words.get(match[1], match[0]), text)


def listed(words: Iterable[str]) -> str:
    """Return the items of a TOML array."""
    return ", ".join(json.dumps(word, ensure_ascii=False) for word in words)


def _build_line(build: str) -> str:
    return f"build = {listed([build])}    # runs in this folder, once for each capsize command\n" if build else ""
