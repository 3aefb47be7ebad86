"""`python3 -m raft --config n1.json` runs one node until a signal or an error ends it.

Exit codes: 0 stopped by a signal · 2 invalid configuration · 3 unusable data directory · 4 cannot listen on the
address · 70 the node stopped itself, because its disk failed or it could not continue safely.
"""

from __future__ import annotations

import argparse
import asyncio
import gc
import logging
import sys
from pathlib import Path

from .mutants import UnknownMutant, with_mutants
from .persistence.segments import Corrupt
from .quirks import UnknownQuirk, with_quirks
from .runtime.config import ConfigError, load_config
from .runtime.node import Node
from .server import Unrecoverable


def main(argv: list[str] | None = None) -> int:
    """Run a node; return the exit code."""
    parser = argparse.ArgumentParser(prog="raft", description="One node of the reference Raft.")
    parser.add_argument(
        "--config",
        required=True,
        type=Path,
        action="append",
        help="the node's configuration, a JSON file; later ones add keys",
    )
    parser.add_argument("--verbose", action="store_true", help="log more")
    arguments = parser.parse_args(argv)
    logging.basicConfig(
        level=logging.DEBUG if arguments.verbose else logging.INFO,
        format="%(asctime)s %(levelname)s %(message)s",
        stream=sys.stderr,
    )
    try:
        config = load_config(*arguments.config)
        node = with_quirks(with_mutants(Node, config.mutants), config.quirks)(config)
    except (ConfigError, UnknownMutant, UnknownQuirk) as error:
        return _refuse(2, str(error))
    except (Corrupt, Unrecoverable) as error:
        return _refuse(3, str(error))
    except OSError as error:
        return _refuse(3, f"data_dir or trace: {error}")
    gc.freeze()
    gc.set_threshold(50_000, 20, 100)  # few cycles, but a long log to scan
    try:
        why = asyncio.run(node.run())
    except OSError as error:
        host, port = config.listen
        return _refuse(4, f"cannot listen on {host}:{port}: {error.strerror or error}")
    return 0 if why is None else 70


def _refuse(code: int, why: str) -> int:
    print(f"raft: {why}", file=sys.stderr)  # noqa: T201 (the one line a person sees)
    return code


if __name__ == "__main__":
    sys.exit(main())
