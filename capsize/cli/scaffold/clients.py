"""Chooses the client that `capsize init` writes."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from capsize.cli.scaffold.operations import SPEC_FILE, fit_operations
from capsize.errors import UsageError

TEMPLATES = Path(__file__).parent / "templates"
CLIENTS = {
    "python": ("client.py", ("python3", "client.py"), ""),
    "go": ("client.go", ("./client",), "go build -o client client.go"),
    "rust": ("client.rs", ("./client",), "rustc -O -o client client.rs"),
    "java": ("Client.java", ("java", "-cp", ".", "Client"), "javac Client.java"),
    "node": ("client.mjs", ("node", "client.mjs"), ""),
}
"""Language -> the client's file, the command that runs it, and the command that builds it."""


@dataclass(frozen=True, slots=True)
class ClientFiles:
    """A client, and what the description and the user must know about it."""

    texts: Mapping[str, str]
    """File name -> content; with `--spec`, also the class."""
    command: tuple[str, ...]
    """Runs it in its folder; the address of a node follows."""
    build: str = ""
    spec_class: str = "Jobs"
    todo: tuple[str, ...] = ()
    """The places that the user must fill in."""
    notes: tuple[str, ...] = ()
    protocol: str = "http"
    """Or "grpc", which is also the extra that the client needs."""
    generated: Mapping[str, bytes] = field(default_factory=dict[str, bytes])
    """Files that no user edits. Each `init` replaces them."""
    problem: str | None = None
    """Why there is no client."""
    operations: tuple[str, ...] = ()
    """The operations on keys that it is known to have."""
    has_status: bool = False


def http_client(folder: Path, language: str, *, spec: bool) -> ClientFiles:
    """Return the client that speaks HTTP, to be written to `folder`."""
    if language not in CLIENTS:
        raise UsageError(f"--lang: there is no client in {language}, only in {', '.join(CLIENTS)}")
    file, command, build = CLIENTS[language]
    names, todo = [file], [f"(2) in {folder / file}: how to ask your server"]
    if spec:
        names.append(SPEC_FILE)
        todo.append(f"(3) in {folder / SPEC_FILE}: your server's operations")
    texts = {name: fit_operations((TEMPLATES / name).read_text(), spec=spec) for name in names}
    return ClientFiles(texts, command, build, todo=tuple(todo))
