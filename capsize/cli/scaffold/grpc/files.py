"""Decide whether a project has a gRPC API for clients, and return the files for it."""

from __future__ import annotations

import importlib.util
import shlex
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from capsize.cli.scaffold.clients import ClientFiles, http_client
from capsize.cli.scaffold.grpc.methods import is_for_peers, is_named_like_peer_method, why_switched_off
from capsize.cli.scaffold.grpc.sources import Source, find_protos, own_services
from capsize.cli.scaffold.operations import SPEC_FILE

CLIENT_FILE, DESCRIPTORS_FILE = "client.py", "api.binpb"
GUIDE = "docs/how-to/test-a-grpc-server.md"
EMPTY = ClientFiles({}, ("{python}", CLIENT_FILE), spec_class="Api", protocol="grpc")


def grpc_client(project: Path, folder: Path, lang: str | None, *, spec: bool) -> ClientFiles | None:
    """Return the files for `folder`; None if no .proto file has a method for clients.

    `lang` is the language that the user named. Only Python has a gRPC client.
    """
    names = find_protos(project)
    services = own_services(project, names)
    protos = [
        source.name
        for source in services
        if not all(is_named_like_peer_method(*method.split(".", 1)) for method in source.methods)
    ]
    if not protos:
        return None
    found = f"{', '.join(protos)} {'has a gRPC service' if len(protos) == 1 else 'have gRPC services'}"
    if lang not in (None, "python"):
        note = f"{found}, but this client speaks HTTP; leave out --lang for a gRPC client, or see {GUIDE}"
        return replace(http_client(folder, lang, spec=spec), notes=(note,))
    if importlib.util.find_spec("grpc_tools") is None:
        install = shlex.join([sys.executable, "-m", "pip", "install", "grpcio", "grpcio-tools"])
        notes = [f"no client was written: run `{install}`, then this command again"]
        files: ClientFiles | None = replace(EMPTY, notes=tuple(notes))
    else:
        files = _generate(project, folder, services, names, spec=spec)
    note = f"{found}; if clients use HTTP instead, delete {folder} and add --http"
    return files and replace(files, notes=(note, *files.notes))


def _generate(
    project: Path, folder: Path, services: Sequence[Source], names: Sequence[str], *, spec: bool
) -> ClientFiles | None:
    from capsize.cli.scaffold.grpc.client import client_text, find_key_access
    from capsize.cli.scaffold.grpc.descriptors import compile_services
    from capsize.cli.scaffold.grpc.spec_class import is_declared_query, python_names, spec_text

    compiled = compile_services(project, services, names)
    notes, todo = compiled.notes, list[str]()
    for_clients = [method for method in compiled.methods if not is_for_peers(method)]
    if compiled.is_complete and for_clients != compiled.methods and all(map(why_switched_off, for_clients)):
        return None  # gRPC seems to be only for the nodes and their operators
    if not for_clients:
        return replace(EMPTY, notes=(*notes, "no client was written: correct that, then run this command again"))
    if for_peers := [method.name for method in compiled.methods if method not in for_clients]:
        notes.append(f"left out, because Raft's nodes call them: {', '.join(for_peers)}")
    if streams := [method for method in for_clients if method.client_streaming or method.server_streaming]:
        notes.append(f"left out, because they are streams: {', '.join(method.name for method in streams)}")
    methods = python_names([method for method in for_clients if method not in streams])
    access = None if spec else find_key_access(methods)
    texts = {CLIENT_FILE: client_text(methods, access, spec=spec)}
    if "reply.get(" in texts[CLIENT_FILE]:
        notes.append(f"some replies seem to report errors in their fields; see reports_error in {CLIENT_FILE}")
    if spec:
        http_gets = {method for source in services for method in source.http_gets}
        texts[SPEC_FILE] = spec_text(EMPTY.spec_class, methods, http_gets)
        active = [method for method in methods.values() if not why_switched_off(method)]
        if switched_off := [method.name for method in methods.values() if method not in active]:
            notes.append(f"switched off in {SPEC_FILE}, until you want them: {', '.join(switched_off)}")
        step = "check the" if any(is_declared_query(method, http_gets) for method in active) else "mark the"
        todo.append(f"(3) in {folder / SPEC_FILE}: {step} queries, and remove what does not belong")
    elif access:
        notes.append(
            f"the client reads keys with {methods[access.read].name}, and writes with {methods[access.write].name}"
        )
    else:
        todo.append(
            f"(2) in {folder / CLIENT_FILE}: how to read and write a key; without keys, delete {folder} and add --spec"
        )
    generated = {DESCRIPTORS_FILE: compiled.serialized()}
    return replace(EMPTY, texts=texts, generated=generated, notes=tuple(notes), todo=tuple(todo))
