"""`capsize init --core`: write a core that `capsize simulate` can run at once, with the protocol done."""

import shlex
from pathlib import Path

from capsize.cli.scaffold.project import write_file
from capsize.errors import UsageError
from capsize.simulator.drivers.wasm.compiled import BUILD

TEMPLATES = Path(__file__).parent / "templates" / "cores"
CORES = {
    "go": ("main.go", "go build -o driver .", "./driver"),
    "rust": ("src/main.rs", "cargo build --release", "target/release/driver"),
    "java": ("Driver.java", "javac *.java", "java Driver"),
    "c": ("driver.c", "cc -std=gnu23 -O2 -o driver driver.c", "./driver"),
    "python": ("core.py", "", "python3 core.py"),
}
"""Language -> the file to change, the command that builds the driver, and the command that starts it."""


def init_core(folder: Path, language: str, *, goroutines: bool = False) -> int:
    """Write the shared protocol file of a language and a first core; existing files are kept."""
    if language not in CORES:
        raise UsageError(f"--lang: there is no core in {language}, only in {', '.join(CORES)}")
    source = TEMPLATES / ("goroutines" if goroutines else language)
    for template in sorted(path for path in source.rglob("*") if path.is_file() and "__pycache__" not in path.parts):
        write_file(folder / template.relative_to(source), template.read_bytes())
    file, build, run = ("main.go", BUILD, "driver.wasm") if goroutines else CORES[language]
    steps = [f"cd {folder}", build, f"capsize simulate --core {shlex.quote(run)} --runs 20"]
    print(f"\nnow    {' && '.join(step for step in steps if step)}")
    print(f"then   {WHAT.get(language, NEXT).format(file=folder / file)}")
    return 0


NEXT = "put your library into {file}, at (1) to (5)"
WHAT = {"python": "break a line of {file}, a small Raft, and see what capsize says; or put your own in its place"}
