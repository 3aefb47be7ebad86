"""Small projects for `capsize init`."""

import os
import tomllib
from pathlib import Path

from capsize.cli import invoke


def write(files):
    """Write the files into the current folder. Later files are newer."""
    for time, (name, text) in enumerate(files.items()):
        path = Path(name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(text if isinstance(text, bytes) else text.encode())
        os.utime(path, (time, time))


def described(files, *flags):
    """Return the description that `capsize init` writes for these files."""
    write(files)
    assert invoke(["init", "--lang", "python", *flags]) == 0
    return tomllib.loads(Path("capsize-tests/system.toml").read_text())
