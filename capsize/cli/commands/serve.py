"""`capsize serve`: show the store in a browser, including runs that are still going on."""

import contextlib
import secrets
import sys
from pathlib import Path

import click

from capsize.cli import options
from capsize.errors import StoreError
from capsize.text.paths import relative
from capsize.text.progress_lines import warning

HOST, PORT = "127.0.0.1", 8080


@click.command("serve")
@options.store
@click.option("--host", default=HOST, help="Address to listen on; by default only this machine can connect.")
@click.option("--port", "-p", type=options.Number(int), default=PORT, help="Port to listen on; 0 picks a free one.")
@options.quiet
def serve(store: Path, host: str, port: int, quiet: bool) -> int:
    """Show earlier runs in a browser.

    Lists runs and campaigns, with their reports and logs. Changes nothing. Press Ctrl-C to end it.
    """
    from capsize.report.serve.server import is_loopback, listen
    from capsize.report.serve.server import serve as execute

    if store.exists() and not store.is_dir():
        raise StoreError(f"{store}: this is a file, not a folder; name another with --store")
    made, token = listen(host, port), secrets.token_urlsafe(24)
    shown = f"[{host}]" if ":" in host else host
    with made:
        print(f"http://{shown}:{made.getsockname()[1]}/?token={token}", flush=True)
        if not quiet:
            empty = "" if store.exists() else " (not there yet)"
            print(
                f"          serving {relative(store.resolve())}{empty}, read-only; Ctrl-C ends it",
                file=sys.stderr,
                flush=True,
            )
        if not is_loopback(host):
            print(
                warning("the connection is not encrypted: the network can see the token and the pages"),
                file=sys.stderr,
                flush=True,
            )
        with contextlib.suppress(KeyboardInterrupt):
            execute(store, made, host=host, token=token)
    return 0
