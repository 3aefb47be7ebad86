"""CI's share of the long tests depends on the commit alone, and ends when its time is up."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

TESTS = "import pytest\n@pytest.mark.parametrize('n', range(20))\ndef test_n(n):\n    assert n != 7\n"


@pytest.mark.slow
def test_the_seed_decides_the_order_and_the_time_the_number(tmp_path):
    (tmp_path / "test_many.py").write_text(TESTS)
    env = os.environ | {"PYTHONPATH": str(Path(__file__).with_name("fakes")), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}

    def share(seed, minutes):
        argv = [sys.executable, "-m", "pytest", "-v", "-p", "share", f"--share={seed}", f"--share-minutes={minutes}"]
        done = subprocess.run(argv, cwd=tmp_path, env=env, capture_output=True, text=True, timeout=120)
        return re.findall(r"test_n\[(\d+)\] [PF]", done.stdout), done.returncode

    order, code = share("a", 60)
    assert (len(order), code) == (20, 1)
    assert share("b", 60)[0] != order
    assert share("a", 0)[0] == order[:1]
