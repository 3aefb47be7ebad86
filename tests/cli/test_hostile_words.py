"""Hostile input from users, servers and adapters: it ends in one error line that is safe to print."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from capsize.cli import invoke
from capsize.cli.progress import Progress
from capsize.cluster.backends.nodes_file import Host
from capsize.errors import UsageError
from capsize.nemesis.schedule import parse

ESCAPES = "\x1b]0;your title\x07\x1b[2J gone"


def told(words: list[str], capsys: pytest.CaptureFixture[str]) -> tuple[int, str]:
    code = invoke(words)
    out = capsys.readouterr()
    assert "Traceback" not in out.err, out.err
    assert len(out.err.splitlines()) == 1, out.err
    return code, out.err


@pytest.mark.parametrize("flag", ["--schedule", "--nodes-file", "--system"])
@pytest.mark.parametrize("content", [b"\xff\xfe\x00", b"[" * 5000, b"a = " + b"[" * 5000, None])
def test_an_unreadable_file_is_one_line(
    flag: str, content: bytes | None, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "given.toml"
    if content is None:
        path.symlink_to("/dev/zero")
    else:
        path.write_bytes(content)
    place = ["--backend", "ssh"] if flag == "--nodes-file" else ["--backend", "local"]
    code, line = told(["run", flag, str(path), *place, "--store", str(tmp_path / "store")], capsys)
    assert code in (254, 255)
    assert "given.toml" in line


def test_an_error_never_carries_escape_codes_or_megabytes_to_the_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    _, line = told(["run", "--schedule", ESCAPES + "x" * 1_000_000], capsys)
    assert "\x1b" not in line
    assert "\x07" not in line
    assert len(line) < 5000


def test_what_a_run_says_while_it_goes_on_is_visible_too(capsys: pytest.CaptureFixture[str]) -> None:
    with Progress() as progress:
        progress.log(f"warning   {ESCAPES}")
    assert "\\u001b]0;your title\\u0007" in capsys.readouterr().err


@pytest.mark.parametrize("name", ["latest", "campaigns"])
def test_a_run_does_not_take_a_folder_of_the_store_itself(
    name: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    code, line = told(["run", "--name", name, "--store", str(tmp_path), "--backend", "local"], capsys)
    assert code == 254
    assert f"the store itself has a folder called {name}" in line


@pytest.mark.parametrize("seconds", ["Infinity", "NaN", "-1", "1e300"])
@pytest.mark.parametrize("key", ["at_s", "duration_s"])
def test_a_time_that_means_nothing_is_refused(key: str, seconds: str) -> None:
    times = {"at_s": "1", "duration_s": "1"} | {key: seconds}
    step = ", ".join(f'"{word}": {value}' for word, value in times.items())
    with pytest.raises(UsageError, match=f"{key} is .*; expected seconds"):
        parse(f'{{"steps": [{{{step}, "fault": {{"fault": "kill", "target": "leader"}}}}]}}', where="given")


def test_a_host_name_of_a_hundred_thousand_letters_is_refused() -> None:
    with pytest.raises(UsageError, match="is not a host") as error:
        Host.parse("h" * 100_000)
    assert len(str(error.value)) < 300


def test_stdout_is_the_answer_alone_whatever_is_printed_while_a_run_goes_on() -> None:
    code = (
        "import os, subprocess, sys\n"
        "from capsize.cli.progress import Progress\n"
        "with Progress(quiet=True):\n"
        "    print('an adapter'); subprocess.run(['echo', 'its program']); os.write(1, b'its library\\n')\n"
        "print('{}')"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=60, check=True)
    assert json.loads(done.stdout) == {}
    assert {"an adapter", "its program", "its library"} <= set(done.stderr.splitlines())
