"""Compile the files of a project's services with protoc. This needs the extra `grpc`."""

import re
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from google.protobuf.descriptor import MethodDescriptor
from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet
from google.protobuf.descriptor_pool import DescriptorPool

from capsize.cli.scaffold.grpc.sources import WELL_KNOWN, Source, blank, read_source, resolve_import

MISSING = "capsize_missing"
"""The package of the empty messages that stand for the types of imports outside the project."""
UNDEFINED = re.compile(r'^(?:\./)?(.+?):\d+:\d+: "([\w.]+)" is (?:not defined|resolved to)', re.MULTILINE)
PROTOC_S = 60


class NotCompiled(Exception):
    """protoc's first error."""


@dataclass(slots=True)
class Compiled:
    """The files that protoc took, each after its imports, and the methods of the project's services."""

    files: dict[str, FileDescriptorProto] = field(default_factory=dict[str, FileDescriptorProto])
    methods: list[MethodDescriptor] = field(default_factory=list[MethodDescriptor])
    notes: list[str] = field(default_factory=list[str])
    is_complete: bool = True
    """Whether protoc took every file."""

    def serialized(self) -> bytes:
        """Return the descriptor set, as `protoc --descriptor_set_out` writes it."""
        return FileDescriptorSet(file=self.files.values()).SerializeToString(deterministic=True)


def compile_services(project: Path, services: Sequence[Source], names: Sequence[str]) -> Compiled:
    """Compile each file on its own, so that a broken or copied one leaves the others usable.

    `names` are all .proto files of the project.
    """
    compiled = Compiled()
    for source in services:
        try:
            files = compiled.files | {file.name: file for file in _compile(project, source.name, names, compiled.notes)}
            pool = DescriptorPool()
            for file in files.values():
                pool.Add(file)
        except NotCompiled as error:
            compiled.is_complete = False
            compiled.notes.append(f"{source.name} is left out, because protoc refuses it: {error}")
        except TypeError:  # a name is defined twice
            compiled.notes.append(f"{source.name} is left out, because another .proto file defines the same names")
        else:
            compiled.files = files
            for service in pool.FindFileByName(source.name).services_by_name.values():
                compiled.methods += service.methods
    return compiled


def _compile(project: Path, name: str, names: Sequence[str], notes: list[str]) -> Sequence[FileDescriptorProto]:
    sources: dict[str, Source] = {}
    missing: dict[str, list[str]] = {}
    waiting = [name]
    while waiting:
        if (current := waiting.pop()) not in sources:
            sources[current] = read_source(project, current)
            imported, missing[current] = _point_imports_at_files(sources[current], names)
            waiting += imported
    texts = {each.name: "".join(each.tokens) for each in sources.values()}
    try:
        return _protoc(name, texts)
    except NotCompiled as error:
        undefined = [(file, kind) for file, kind in UNDEFINED.findall(str(error)) if missing.get(file)]
        if not undefined:
            raise NotCompiled(_first_error(error)) from None
    for file in dict(undefined):
        kinds = sorted({kind for its_file, kind in undefined if its_file == file})
        texts |= _with_empty_messages(sources[file], kinds)
        note = (
            f"{file} imports {', '.join(missing[file])}, which the project lacks; the client skips {', '.join(kinds)}"
        )
        if note not in notes:
            notes.append(note)
    try:
        return _protoc(name, texts)
    except NotCompiled as error:
        raise NotCompiled(_first_error(error)) from None


def _point_imports_at_files(source: Source, names: Sequence[str]) -> tuple[list[str], list[str]]:
    """Rewrite the imports to paths from the project's folder. Return these, and the imports that were dropped."""
    found: list[str] = []
    missing: list[str] = []
    for path, span in source.imports.items():
        if path.startswith(WELL_KNOWN) and not path.endswith("_features.proto"):
            continue
        statement = source.tokens[span]
        source.tokens[span] = map(blank, statement)
        name = resolve_import(path, source.name, names)
        if name is None:
            missing.append(path)
        elif name not in found:
            found.append(name)
            source.tokens[span.start] = f'import {"public " if "public" in statement else ""}"{name}";'
    return found, missing


def _with_empty_messages(source: Source, kinds: Sequence[str]) -> dict[str, str]:
    """Return the text of `source` with an empty message for each of `kinds`, and that of the file which has them."""
    package = f"{MISSING}.{_identifier(source.name)}"
    file = f"{package}.proto"
    text = "".join(f".{package}.{_identifier(token)}" if token in kinds else token for token in source.tokens)
    messages = "".join(f"message {name} {{}}\n" for name in sorted(set(map(_identifier, kinds))))
    return {source.name: f'{text}\nimport "{file}";\n', file: f'syntax = "proto3";\npackage {package};\n{messages}'}


def _identifier(text: str) -> str:
    return "_" + re.sub(r"\W", "_", text, flags=re.ASCII)


def _protoc(name: str, texts: dict[str, str]) -> Sequence[FileDescriptorProto]:
    """Return `name` and all that it imports. Raises NotCompiled with protoc's output."""
    with tempfile.TemporaryDirectory(prefix="capsize-proto-") as folder:
        for file, text in texts.items():
            Path(folder, file).parent.mkdir(parents=True, exist_ok=True)
            Path(folder, file).write_text(text, encoding="utf-8")
        flags = ["-I.", "--include_imports", "--descriptor_set_out=set.binpb", f"./{name}"]
        argv = [sys.executable, "-m", "grpc_tools.protoc", *flags]
        done = subprocess.run(argv, cwd=folder, capture_output=True, timeout=PROTOC_S, check=False)
        if done.returncode:
            raise NotCompiled(done.stderr.decode(errors="replace"))
        return FileDescriptorSet.FromString(Path(folder, "set.binpb").read_bytes()).file


def _first_error(error: NotCompiled) -> str:
    lines = [line for line in str(error).splitlines() if "warning" not in line.lower()]
    return next(iter(lines), "it gave no reason")
