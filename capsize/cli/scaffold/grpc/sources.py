"""Find a project's .proto files, and make them compile without the project's own build.

A build takes annotations such as google/api/annotations.proto from elsewhere, and has its own import paths. Custom
options change nothing on the wire, so they are removed, and each import is looked up in the project.
"""

import os
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath

from capsize.text.decoding import decode

WELL_KNOWN = "google/protobuf/"
NEVER_SEARCHED = frozenset({"node_modules", "target", "site-packages", "__pycache__"})
FOREIGN = frozenset({"vendor", "third_party", "third-party", "thirdparty", "3rdparty", "external", "deps", "_deps"})
"""Folders whose files may be imported, but whose services are not the project's."""
FOREIGN_PACKAGES = ("google.", "grpc.", "opentelemetry.")
SECONDARY = frozenset({"example", "examples", "test", "tests", "testdata", "docs", "build", "bench", "benches"})
TOKEN = re.compile(r"""//[^\n]*|/\*.*?\*/|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|[\w.]+|\s+|.""", re.DOTALL)
SERVICE = re.compile(r"//[^\n]*|/\*.*?\*/|\"[^\"\n]*\"|\bservice\s+(\w+)\s*\{", re.DOTALL)
"""Matches a service and captures its name. Comments and strings match, too, but capture nothing."""
CLOSING = {"{": "}", "[": "]", "(": ")"}


@dataclass(slots=True)
class Source:
    """One .proto file without comments and custom options. Its lines keep their numbers."""

    name: str
    """Its path from the project's folder."""
    tokens: list[str] = field(default_factory=list[str])
    package: str = ""
    imports: dict[str, slice] = field(default_factory=dict[str, slice])
    """Each imported path, and the tokens of its statement."""
    methods: list[str] = field(default_factory=list[str])
    """As Service.Method."""
    http_gets: set[str] = field(default_factory=set[str])
    """The methods that are annotated as HTTP GET, which declares that they change nothing."""
    has_other_rpc: bool = False
    """Whether it asks for C++'s generic services, as brpc does. gRPC's compiler refuses such a file."""


def find_protos(project: Path) -> list[str]:
    """Return the paths of all .proto files from `project`, the nearest first."""
    names: list[str] = []
    for folder, folders, files in os.walk(project):
        folders[:] = [each for each in folders if not each.startswith(".") and each not in NEVER_SEARCHED]
        paths = (Path(folder, file) for file in files if file.lower().endswith(".proto"))
        names += [path.relative_to(project).as_posix() for path in paths if path.is_file()]
    return sorted(names, key=lambda name: (name.count("/"), name))


def own_services(project: Path, names: Sequence[str]) -> list[Source]:
    """Return the files that define the project's services. Those of examples and tests count only without others."""
    sources = [read_source(project, name) for name in names if FOREIGN.isdisjoint(name.split("/"))]
    services = [each for each in sources if each.methods and not each.has_other_rpc]
    own = [each for each in services if not each.package.startswith(FOREIGN_PACKAGES)]
    return [each for each in own if SECONDARY.isdisjoint(each.name.split("/"))] or own


def service_names(project: Path, name: str) -> list[str]:
    """Return the services of a file. It is much faster than `read_source`: a project may vendor thousands of files."""
    return [service for service in SERVICE.findall(decode((project / name).read_bytes(), "replace")) if service]


def why_passed_over(project: Path, name: str) -> str:
    """Return why a file with a service is not among `own_services`."""
    if not FOREIGN.isdisjoint(name.split("/")):
        return "they belong to a dependency"
    source = read_source(project, name)
    if source.has_other_rpc:
        return "cc_generic_services says that they do not use gRPC"
    if source.package.startswith(FOREIGN_PACKAGES):
        return "they belong to a dependency"
    return "they are in a folder of examples, tests or builds" if source.methods else "they have no methods"


def resolve_import(path: str, importer: str, names: Sequence[str]) -> str | None:
    """Return the file whose path ends most like the imported one; of several, the nearest to the importer."""
    wanted, origin = PurePosixPath(path).parts[::-1], PurePosixPath(importer).parts

    def fit(name: str) -> tuple[int, int]:
        parts = PurePosixPath(name).parts
        return _shared_length(wanted, parts[::-1]), _shared_length(origin, parts)

    # google/rpc/status.proto is never the project's own status.proto
    least = len(wanted) if path.startswith("google/") else 1
    return max((name for name in names if name != importer and fit(name)[0] >= least), key=fit, default=None)


def _shared_length(one: Sequence[str], other: Sequence[str]) -> int:
    return next((at for at, (a, b) in enumerate(zip(one, other, strict=False)) if a != b), min(len(one), len(other)))


def read_source(project: Path, name: str) -> Source:
    """Read a file. What is no valid protobuf stays in it, for protoc to report."""
    tokens = TOKEN.findall(decode((project / name).read_bytes(), "replace"))
    source = Source(name, [blank(token) if token.startswith(("//", "/*")) else token for token in tokens])
    service = ""
    for words, span in _statements(source.tokens):
        match words:
            case ["package", package, ";"]:
                source.package = package
            case ["import", *_, path, ";"] if path[0] in "\"'":
                source.imports[path[1:-1]] = span
            case ["service", service, "{"]:
                pass
            case ["rpc", method, "(", *_]:
                source.methods.append(f"{service}.{method}")
            case ["option", "cc_generic_services", "=", "true", ";"]:
                source.has_other_rpc = True
            case ["option", "(", option, *rest]:
                if option == "google.api.http" and source.methods and {"get", ".get"} & set(rest):
                    source.http_gets.add(source.methods[-1])
                _erase(source.tokens, span)
            case ["extend", _, "{", *_]:
                _erase(source.tokens, span)
            case [*_, "]", ";"]:
                _erase_custom_field_options(source.tokens, span)
            case _:
                pass
    return source


def _statements(tokens: Sequence[str]) -> Iterator[tuple[list[str], slice]]:
    """Yield the words of each statement, or of the head of a block. An option or an `extend` is one statement."""
    words: list[str] = []
    awaited: list[str] = []
    start = 0
    for at, token in enumerate(tokens):
        if token.isspace():
            continue
        if not words:
            start = at
        words.append(token)
        if token in CLOSING and (token != "{" or awaited or words[0] in ("option", "extend")):
            awaited.append(CLOSING[token])
        elif awaited and token == awaited[-1]:
            awaited.pop()
        if not awaited and (token == ";" or (token in ("{", "}") and words[0] != "option")):
            yield words, slice(start, at + 1)
            words = []


def _erase_custom_field_options(tokens: list[str], statement: slice) -> None:
    """Of `[packed = true, (validate.rules).string = {…}]`, keep only protobuf's own options."""
    if "[" not in tokens[statement]:
        return
    start = tokens.index("[", statement.start)
    options, depth = [""], 0
    for token in tokens[start : statement.stop - 1]:
        depth += (token in CLOSING) - (token in CLOSING.values())
        if depth == 1 and token in ("[", ","):
            options.append("")
        elif depth and not token.isspace():
            options[-1] += token
    kept = [option for option in options if option and "(" not in option.partition("=")[0]]
    _erase(tokens, slice(start, statement.stop - 1))
    tokens[start] = f"[{', '.join(kept)}]" if kept else " "


def _erase(tokens: list[str], span: slice) -> None:
    tokens[span] = map(blank, tokens[span])


def blank(text: str) -> str:
    """Return white space with as many lines as `text`."""
    return "\n" * text.count("\n") or " "
