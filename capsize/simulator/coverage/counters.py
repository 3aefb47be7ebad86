"""Collects the counters that an instrumented driver writes when it exits."""

import os
import posixpath
import re
import shlex
import shutil
from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from capsize.errors import UsageError
from capsize.simulator.coverage import go, llvm
from capsize.simulator.coverage.summary import Coverage, summarize

MAX_FOLDERS_SHOWN = 8
NOT_INSTRUMENTED = """--coverage: the driver wrote no counters. It must exit when its stdin ends, and be built with
  Go    go build -cover -coverpkg=.,MODULE_OF_THE_LIBRARY/...
  Rust  RUSTFLAGS='-C instrument-coverage' cargo build
  C     clang -fprofile-instr-generate -fcoverage-mapping"""


@dataclass(frozen=True, slots=True)
class Counters:
    """The folder into which the driver `command` writes. `files` matches the paths of the library."""

    folder: Path
    command: str
    files: re.Pattern[str]

    def take(self) -> Coverage:
        """Return what the drivers reached that have exited since the last call.

        Raises UsageError if they wrote no counters, a tool is missing, or no file matches.
        """
        words = [shutil.which(word) for word in shlex.split(self.command)]
        programs = [Path(word).absolute() for word in words if word]
        if any(self.folder.glob(go.COUNTERS)):
            profiles = go.read_profiles(self.folder, programs)
        elif any(self.folder.glob(llvm.COUNTERS)):
            profiles = llvm.read_profiles(self.folder, programs)
        else:
            raise UsageError(NOT_INSTRUMENTED)
        for path in self.folder.iterdir():
            path.unlink()
        chosen = [profile for profile in profiles if self.files.search(profile.path)]
        if not chosen:
            folders = sorted({posixpath.dirname(profile.path) for profile in profiles})
            raise UsageError(
                f"--coverage: no instrumented file matches {self.files.pattern!r}; name a part of the library's path. "
                f"The driver has files in {', '.join(folders[:MAX_FOLDERS_SHOWN])}"
            )
        return summarize(chosen)


@contextmanager
def collect_counters(command: str, files: str) -> Generator[Counters]:
    """Let the drivers that start within the block write their counters to a temporary folder."""
    if command.lower().endswith(".wasm"):
        raise UsageError("--coverage: does not work in WebAssembly, where a node never exits to write its counters")
    try:
        pattern = re.compile(files)
    except re.error as error:
        raise UsageError(f"--coverage: {files!r} is not a regular expression: {error}") from None
    with TemporaryDirectory(prefix="capsize-coverage-") as folder:
        # With %m, LLVM adds the counters of all processes in one file.
        variables = {"GOCOVERDIR": folder, "LLVM_PROFILE_FILE": f"{folder}/%m.profraw"}
        before = {name: os.environ[name] for name in variables if name in os.environ}
        os.environ.update(variables)
        try:
            yield Counters(Path(folder), command, pattern)
        finally:
            for name in variables:
                del os.environ[name]
            os.environ.update(before)
