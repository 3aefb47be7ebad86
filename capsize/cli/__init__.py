"""The command line; `commands/` has one file for each command.

stdout gets the result, stderr the progress. A usage error is one line on stderr, without a traceback. Exit codes: 0
valid, 1 invalid, 2 unknown, 254 usage, 255 could not run. Several runs exit with the most severe code, 1 first.

This module imports almost nothing, so that Ctrl-C is handled properly even during the imports, which take a second.
"""

import contextlib
import gc
import os
import sys
import threading
from collections.abc import Sequence

__all__ = ["invoke", "main"]

COULD_NOT_RUN = 255


def main(argv: Sequence[str] | None = None) -> None:
    """Run one command line and exit with its code. Without `argv`, run that of this process and end the process."""
    gc.set_threshold(100_000, 20, 20)  # imports make many objects that stay: the usual 700 costs a tenth of the start
    os.environ.setdefault("OPENBLAS_THREAD_TIMEOUT", "4")  # else numpy's import leaves a thread spinning on each core
    code = COULD_NOT_RUN
    arguments = list(sys.argv[1:] if argv is None else argv) or ["--help"]
    try:
        from capsize.cli.streams import guarded

        with guarded():
            code = invoke(arguments)
    except KeyboardInterrupt:
        print("capsize: interrupted", file=sys.stderr)
    if argv is None:
        gc.freeze()  # Python's end need not search for garbage: that takes a twentieth of a short command
    if argv is None and any(not thread.daemon for thread in threading.enumerate()[1:]):
        import logging

        logging.shutdown()  # Python would wait for these threads, and an adapter's thread may never end
        for stream in (sys.stdout, sys.stderr):
            with contextlib.suppress(Exception):
                stream.flush()
        os._exit(code)
    sys.exit(code)


def invoke(arguments: list[str]) -> int:
    """Run one command line and return its exit code. Errors are printed to stderr, one line each."""
    from capsize.cli.invocation import invoke as execute

    return execute(arguments)
