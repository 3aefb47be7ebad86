"""`capsize init`: write the files that are needed to test the system in this folder."""

from dataclasses import replace
from pathlib import Path

import click

from capsize.cli.scaffold.clients import CLIENTS, http_client
from capsize.cli.scaffold.driver import CORES, init_core
from capsize.cli.scaffold.grpc.files import grpc_client, passed_over_notes, unused_services_notes
from capsize.cli.scaffold.system_files import init_system
from capsize.errors import UsageError

MARKS = {
    "go.mod": "go",
    "Cargo.toml": "rust",
    "pom.xml": "java",
    "build.gradle": "java",
    "build.gradle.kts": "java",
    "package.json": "node",
}
"""File -> the language of a folder that has it."""


@click.command("init")
@click.argument("folder", type=click.Path(path_type=Path), required=False)
@click.option(
    "--lang",
    type=click.Choice(tuple({**CLIENTS, **CORES})),
    show_default="detected from this folder",
    help="Language of the client, or of the driver.",
)
@click.option(
    "--server",
    metavar="NAME",
    show_default="the most likely one",
    help="The program, Dockerfile or compose file to test.",
)
@click.option("--http", is_flag=True, help="Write an HTTP client although the project has a gRPC service.")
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
def init(
    folder: Path | None,
    lang: str | None,
    server: str | None,
    http: bool,
    spec: bool,
    core: bool,
    goroutines: bool,
    reader: Path | None,
) -> int:
    """Write the files that you need to test the system in this folder.

    FOLDER (default: capsize-tests) gets a description of the system, a client and a pytest test; .github/workflows gets
    a workflow. Then fill in the places marked (1) and (2). Files that you changed are never replaced. The client speaks
    HTTP, or gRPC if the project has a .proto service (docs/how-to/test-a-grpc-server.md).

    The server is a program of the project's build, a Dockerfile or a compose file (docs/how-to/test-an-image.md). If
    there are several candidates, choose one at the prompt, or with --server.

    Use --spec if the server is not a key-value store. FOLDER then also gets a class, in which you describe its
    operations (docs/how-to/test-a-state-machine.md).

    With --core, FOLDER (default: capsize-core) gets a program that `capsize simulate --core` can run at once. Put your
    Raft library into it (docs/how-to/simulate-a-library.md).

    With --reader, FOLDER (default: this folder) gets a Python file whose function converts the records of your own log
    (docs/how-to/check-a-log.md).
    """
    for flag, is_given in {"--spec": spec, "--server": server is not None, "--http": http}.items():
        if is_given and (core or goroutines or reader):
            raise UsageError(f"{flag}: cannot be combined with --core, --goroutines or --reader")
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
    client = http_client(folder, language, spec=spec) if http else grpc_client(here, folder, lang, spec=spec)
    if client is None:
        client = replace(http_client(folder, language, spec=spec), notes=unused_services_notes(here))
    client = replace(client, notes=(*client.notes, *passed_over_notes(here, "of --http" if http else None)))
    return init_system(folder, client, server, spec=spec, needs_client=bool(lang or spec or http))
