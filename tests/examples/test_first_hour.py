"""A reader who knows only docs/how-to/test-your-server.md plugs in raftkv, and gets a verdict."""

import re
import shutil
from pathlib import Path

import pytest
from retry import expect_exit

from capsize.cli import invoke

ROOT = Path(__file__).resolve().parents[2]
PAGE = (ROOT / "docs" / "how-to" / "test-your-server.md").read_text()
SYSTEM = "capsize-tests/system.toml"


def test_the_page_stays_short():
    assert len(PAGE.split()) <= 2000


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.realtime
@pytest.mark.download
@pytest.mark.program("go")
@pytest.mark.timeout(900)
def test_the_files_of_the_page_are_healthy_and_find_its_bug(tmp_path, monkeypatch, capfd):
    without = shutil.ignore_patterns("system.toml", "client", "bin", "store")
    monkeypatch.chdir(shutil.copytree(ROOT / "bench" / "planted" / "raftkv", tmp_path / "raftkv", ignore=without))
    assert invoke(["init", "--lang", "python"]) == 0
    description = re.search(r"```toml\n(.*?)```", PAGE, re.DOTALL)[1]
    answer = re.search(r"```python\n(.*?)```", PAGE, re.DOTALL)[1]
    client = Path("capsize-tests/client.py")
    client.write_text(re.sub(r"(?s)def answer\(.*?\n(?=\n\ndef )", lambda _: answer, client.read_text()))
    Path(SYSTEM).write_text(description)
    expect_exit(invoke(["doctor", SYSTEM, "--backend", "local"]), 0, "".join(capfd.readouterr()))

    Path(SYSTEM).write_text(description.replace('"--id=', re.search(r'"--bug=.*?"', PAGE)[0] + ', "--id='))
    code = invoke(["run", "--system", SYSTEM, "--backend", "local", "-k", "old-leader", "--stop-at-anomaly"])
    output = "".join(capfd.readouterr())
    expect_exit(code, 1, output)
    assert "stale-read" in output
