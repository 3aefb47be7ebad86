"""Decide whether a project has a gRPC API for clients, and return the files for it."""

import importlib.util
import shlex
import sys
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from capsize.cli.scaffold.clients import ClientFiles, http_client
from capsize.cli.scaffold.grpc.methods import (
    is_for_peers,
    is_named_like_peer_method,
    is_named_like_query,
    why_doubtful,
    why_switched_off,
)
from capsize.cli.scaffold.grpc.sources import Source, find_protos, own_services, service_names, why_passed_over
from capsize.cli.scaffold.operations import SPEC_FILE

if TYPE_CHECKING:
    from google.protobuf.descriptor import MethodDescriptor

CLIENT_FILE, DESCRIPTORS_FILE = "client.py", "api.binpb"
GUIDE = "docs/how-to/test-a-grpc-server.md"
STREAMS = "left out, because they are streams"
MAX_NAMED = 8
"""The most services that one note names."""
MAY_REFUSE = "fields of replies that may report a refusal; the doctor finds out what they mean"
ASKS_STATUS = "the client asks a node whether it leads with"
EMPTY = ClientFiles({}, ("{python}", CLIENT_FILE), spec_class="Api", protocol="grpc")


def grpc_client(project: Path, folder: Path, lang: str | None, *, spec: bool) -> ClientFiles | None:
    """Return the files for `folder`; None if no .proto file has a method for clients.

    `lang` is the language that the user named. Only Python has a gRPC client.
    """
    names = find_protos(project)
    services = own_services(project, names)
    if all(is_named_like_peer_method(*method.split(".", 1)) for source in services for method in source.methods):
        return None
    protos = [source.name for source in services]
    found = f"{', '.join(protos)} {'has a gRPC service' if len(protos) == 1 else 'have gRPC services'}"
    if lang not in (None, "python"):
        note = f"{found}, but this client speaks HTTP; leave out --lang for a gRPC client, or see {GUIDE}"
        return replace(http_client(folder, lang, spec=spec), notes=(note,))
    if not _has_extra():
        install = shlex.join(
            [sys.executable, "-m", "pip", "install", "--upgrade", "grpcio", "grpcio-tools", "protobuf"]
        )
        problem = f"{found}, whose client needs grpcio-tools and protobuf 6.31 or later; run `{install}`"
        return replace(EMPTY, problem=problem)
    files = _generate(project, folder, services, names, spec=spec)
    note = f"{found}; if clients use HTTP instead, delete {folder} and add --http"
    return files and replace(files, notes=(note, *files.notes))


def unused_services_notes(project: Path) -> tuple[str, ...]:
    """Return a note for a project that has gRPC services, but gets no client for them."""
    services = own_services(project, find_protos(project))
    names = [f"{', '.join(source.methods)} in {source.name}" for source in services]
    return tuple(_naming("the client speaks HTTP, because these gRPC methods seem to be for nodes or operators", names))


def passed_over_notes(project: Path, why_own: str | None = None) -> tuple[str, ...]:
    """Return a note for each reason why services get no client. With `why_own`, the project's own get none either."""
    names = find_protos(project)
    own = {source.name for source in own_services(project, names)}
    by_reason: dict[str, list[str]] = {}
    for name in names:
        if (services := service_names(project, name)) and (
            why := why_own if name in own else why_passed_over(project, name)
        ):
            by_reason.setdefault(why, []).extend(f"{service} in {name}" for service in services)
    notes: list[str] = []
    for why, services in by_reason.items():
        more = [f"and {len(services) - MAX_NAMED} more"] if len(services) > MAX_NAMED else []
        notes += _naming(f"services that are passed over, because {why}", [*services[:MAX_NAMED], *more])
    return tuple(notes)


def _has_extra() -> bool:
    if importlib.util.find_spec("grpc_tools") is None:
        return False
    from google.protobuf.descriptor import FieldDescriptor

    return hasattr(FieldDescriptor, "is_repeated")


def _generate(
    project: Path, folder: Path, services: Sequence[Source], names: Sequence[str], *, spec: bool
) -> ClientFiles | None:
    from capsize.cli.scaffold.grpc.descriptors import compile_services

    compiled = compile_services(project, services, names)
    for_clients = [method for method in compiled.methods if not is_for_peers(method)]
    if compiled.is_complete and for_clients != compiled.methods and all(map(why_switched_off, for_clients)):
        return None  # gRPC seems to be only for the nodes and their operators
    if not for_clients:
        return replace(EMPTY, problem="; ".join(compiled.notes))
    for_peers = [method for method in compiled.methods if method not in for_clients]
    notes = compiled.notes + _naming("left out, because Raft's nodes call them", (each.name for each in for_peers))
    if spec:
        http_gets = {method for source in services for method in source.http_gets}
        files = _files_for_class(folder, for_clients, http_gets)
    else:
        files = _files_for_keys(folder, for_clients)
    return replace(files, generated={DESCRIPTORS_FILE: compiled.serialized()}, notes=(*notes, *files.notes))


def _files_for_keys(folder: Path, for_clients: Sequence[MethodDescriptor]) -> ClientFiles:
    from capsize.cli.scaffold.grpc.client import client_text
    from capsize.cli.scaffold.grpc.keys import find_key_access
    from capsize.cli.scaffold.grpc.spec_class import python_names
    from capsize.cli.scaffold.grpc.status import find_status

    methods = python_names([method for method in for_clients if not _is_stream(method)])
    access, status = find_key_access(methods), find_status(methods)
    notes, todo = _naming(STREAMS, (each.name for each in for_clients if _is_stream(each))), list[str]()
    notes += _naming(ASKS_STATUS, [methods[status.name].name] if status else [])
    place = f"(2) in {folder / CLIENT_FILE}"
    if access is None:
        todo.append(f"{place}: how to read and write a key; without keys, delete {folder} and add --spec")
    else:
        used = [access.methods["read"], access.methods["write"]]
        notes.append(f"the client reads keys with {used[0].name}, and writes with {used[1].name}")
        notes += [f"it sends {f} with {method.name}" for f, method in access.methods.items() if method not in used]
        notes += _doubts("check these", dict.fromkeys([*used, *access.methods.values()]))
        known = [*access.methods.values(), access.unclear_cas, status and methods[status.name]]
        notes += _naming("not used", (each.name for each in methods.values() if each not in known))
        notes += _naming("every fourth write sets these; remove one if it changes what a read returns", access.optional)
        notes += _naming(MAY_REFUSE, access.unread) + _request_id_notes([used[1]])
        todo += _naming(f"{place}, if a write or a linearizable read needs one of these empty fields", access.unsent)
        if access.unclear_cas is not None:
            todo.append(f'{place}: how {access.unclear_cas.name} reports a mismatch; then remove "cas" from `lacks`')
    return replace(
        EMPTY,
        texts={CLIENT_FILE: client_text(methods, access, status, None, spec=False)},
        notes=tuple(notes),
        todo=tuple(todo),
        operations=tuple(access.methods if access else ()),
        has_status=status is not None,
    )


def _request_id_notes(commands: Iterable[MethodDescriptor]) -> list[str]:
    """Only the user knows whether the server remembers ids, and a wrong guess would raise false alarms."""
    from capsize.cli.scaffold.grpc.keys import id_fields

    fields = (f"{method.name}.{each.name}" for method in commands for each in id_fields(method.input_type)[1])
    return _naming("if the server applies a repeated id only once, switch on `deduplicates_requests`; ids", fields)


def _files_for_class(folder: Path, for_clients: Sequence[MethodDescriptor], http_gets: Collection[str]) -> ClientFiles:
    from capsize.cli.scaffold.grpc.client import client_text
    from capsize.cli.scaffold.grpc.spec_class import is_declared_query, open_fields, python_names, spec_text
    from capsize.cli.scaffold.grpc.status import find_status
    from capsize.cli.scaffold.grpc.watch import find_watch

    methods = python_names([method for method in for_clients if not _is_stream(method)])
    active = [method for method in methods.values() if not why_switched_off(method)]
    watch = None if "watch" in methods else find_watch(for_clients)
    streams = [each.name for each in for_clients if _is_stream(each) and not (watch and each is watch.method)]
    switched_off = [method.name for method in methods.values() if method not in active]
    status = find_status(methods)
    unsent, made_up = open_fields(methods, http_gets)
    signals = [
        f"{method.name}.{field.name}"
        for method in active
        for field in method.output_type.fields
        if field.type in (field.TYPE_BOOL, field.TYPE_ENUM) or field.containing_oneof
    ]
    notes = [
        *_naming(STREAMS, streams),
        *_naming(f"switched off in {SPEC_FILE}, until you want them", switched_off),
        *_naming("in the class", (each.name for each in active if not why_doubtful(each))),
        *_doubts("in the class, but remove those that are not for clients", active),
        *([watch.note] if watch else []),
        *_naming("left empty", [*unsent, *(watch.unsent if watch else ())]),
        *_naming("made-up values; change those that must match an earlier answer or another field", made_up),
        *_naming(MAY_REFUSE, signals),
        *_naming(ASKS_STATUS, [methods[status.name].name] if status else []),
        *_request_id_notes(active),
    ]
    if likely := [each.name for each in active if is_named_like_query(each) and not is_declared_query(each, http_gets)]:
        step = f"mark the queries (perhaps {', '.join(likely)})"
    elif any(is_declared_query(method, http_gets) for method in active):
        step = "check the queries"
    else:
        step = "the class needs a query, but no method looks like one; mark one, or add one to your server"
    todo = f"(3) in {folder / SPEC_FILE}: {step}, and remove what does not belong"
    texts = {
        CLIENT_FILE: client_text(methods, None, status, watch, spec=True),
        SPEC_FILE: spec_text(EMPTY.spec_class, methods, http_gets),
    }
    return replace(EMPTY, texts=texts, notes=tuple(notes), todo=(todo,), has_status=status is not None)


def _is_stream(method: MethodDescriptor) -> bool:
    return method.client_streaming or method.server_streaming


def _doubts(advice: str, methods: Iterable[MethodDescriptor]) -> list[str]:
    """Return one line for each reason to doubt that some of these methods are for clients."""
    by_reason: dict[str, list[str]] = {}
    for method in methods:
        if why := why_doubtful(method):
            by_reason.setdefault(why, []).append(method.name)
    return [line for why, names in by_reason.items() for line in _naming(f"{advice}; {why}", names)]


def _naming(what: str, names: Iterable[str]) -> list[str]:
    """Return one line with the names; none if there are none."""
    listed = ", ".join(names)
    return [f"{what}: {listed}"] if listed else []
