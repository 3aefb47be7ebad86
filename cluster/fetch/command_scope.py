"""The folder in which all processes of one command share what they have built."""

import contextlib
import os
import shutil
import tempfile
from collections.abc import Callable, Generator
from pathlib import Path

VARIABLE = "CAPSIZE_COMMAND"
"""Names the command by its pid and a random word. Workers on this machine inherit it."""

running_builds: set[Callable[[], None]] = set()
"""For each build of this process, a function that stops it. A hook's thread does not notice an interrupt."""


@contextlib.contextmanager
def one_command() -> Generator[None]:
    """Let all runs in this block share their builds. At its end, stop the builds and remove their results."""
    outer = os.environ.get(VARIABLE)
    label = os.environ[VARIABLE] = f"builds-{os.getpid()}-{os.urandom(6).hex()}"
    try:
        yield
    finally:
        stop_builds()
        if outer is None:
            os.environ.pop(VARIABLE, None)
        else:
            os.environ[VARIABLE] = outer
        with contextlib.suppress(FileNotFoundError):  # nothing was built
            manifest = (_folder(label) / "manifest").readlink()
            shutil.rmtree(_folder(label), ignore_errors=True)
            manifest.unlink()


def stop_builds() -> None:
    """Stop the builds that this process still runs."""
    for stop in list(running_builds):
        stop()


def command_pid() -> int:
    """Return the pid of the current command, also in its workers."""
    label = os.environ.get(VARIABLE)
    return os.getpid() if label is None else int(label.split("-")[1])


def command_folder() -> Path | None:
    """Return the folder of the current command; None outside `one_command`."""
    from capsize.cluster.backends.run_manifest import ProcessIdentity, RunManifest

    label = os.environ.get(VARIABLE)
    if label is None:
        return None
    folder = _folder(label)
    with contextlib.suppress(FileExistsError):
        folder.mkdir(mode=0o700)
        manifest = RunManifest(label, ProcessIdentity.of(command_pid()))
        manifest.record("folder", path=str(folder))
        (folder / "manifest").symlink_to(manifest.path)
    return folder


def _folder(label: str) -> Path:
    return Path(tempfile.gettempdir(), f"capsize-{label}-files")
