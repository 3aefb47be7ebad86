"""A part of the siege (`make siege`)."""

import subprocess
import sys
from pathlib import Path

import pytest

SIEGE = Path(__file__).with_name("siege.py")


@pytest.mark.long
@pytest.mark.realtime
@pytest.mark.slow
@pytest.mark.timeout(1800)
def test_ten_minutes_of_siege_hold(tmp_path: Path) -> None:
    words = [sys.executable, str(SIEGE), "--minutes", "10", "--store", str(tmp_path / "store")]
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
