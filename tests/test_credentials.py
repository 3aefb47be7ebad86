"""A password in an option reaches the adapter, but no file and no output."""

import subprocess
import sys

import pytest

from capsize import credentials

ADAPTER = """
from capsize.cluster.systems.raft import ReferenceRaft

class Private(ReferenceRaft):
    options = {**ReferenceRaft.options, "source": "a URL"}

    def __init__(self, source=None, **options):
        assert source is None or "hunter" + "2" in source
        super().__init__(**options)
"""


def test_only_the_credentials_of_options_are_masked(monkeypatch):
    monkeypatch.setattr(credentials, "_noted", {})
    credentials.note_credentials(["version=https://me:hunter2@example.invalid/a?sig=abc"])
    text = "https://me:hunter2@example.invalid/a?sig=abc, read amqp://a:b@example.invalid"
    assert credentials.masked(text) == "https://***@example.invalid/a?sig=***, read amqp://a:b@example.invalid"


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(
    "command",
    [
        "run --junit store/junit.xml",
        pytest.param("campaign --runs 3 --workers 2", marks=pytest.mark.long),
        pytest.param("hunt --runs 3 --workers 2", marks=pytest.mark.long),
    ],
)
def test_a_password_is_in_no_file_and_no_output(command, tmp_path):
    (tmp_path / "private.py").write_text(ADAPTER)
    options = "--system private:Private --backend local --nodes 3 --faults kill --time-limit 2 --rate 30"
    argv = [sys.executable, "-m", "capsize", *command.split(), *options.split()]
    argv += ["--opt", "source=https://me:hunter2@example.invalid/server"]
    done = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, timeout=250)
    assert done.returncode in (0, 2), done.stderr
    assert "hunter2" not in done.stdout + done.stderr
    files = {path: path.read_bytes() for path in (tmp_path / "store").rglob("*") if path.is_file()}
    assert any(b"https://***@example.invalid/server" in content for content in files.values())
    assert [path for path, content in files.items() if b"hunter2" in content] == []
