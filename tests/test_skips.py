"""With CAPSIZE_REQUIRE_ALL=1 every kind of skip fails, unless its reason is listed."""

import os
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest
import skips

SUITE = """
import pytest

@pytest.fixture(scope="module")
def server(): pytest.skip("cannot fetch etcd")

def test_passes(): pass
def test_listed(): pytest.skip("needs gradle")
def test_in_the_body(): pytest.skip("cannot fetch etcd")
def test_in_a_fixture(server): pass
@pytest.mark.skipif(True, reason="no tool")
def test_by_a_marker(): pass
@pytest.mark.parametrize("case", [])
def test_without_cases(case): pass
@pytest.mark.xfail
def test_expected_to_fail(): assert False
"""


@pytest.mark.slow
@pytest.mark.parametrize(("required", "failures"), [("1", 6), ("0", 0)])
def test_only_a_listed_reason_may_skip_a_test(required, failures, tmp_path):
    (tmp_path / "test_suite.py").write_text(SUITE)
    (tmp_path / "test_import.py").write_text("import pytest\npytest.importorskip('no_such_package')\n")
    env = {"PYTHONPATH": str(Path(skips.__file__).parent), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    env = {**os.environ, **env, "CAPSIZE_REQUIRE_ALL": required}
    argv = [sys.executable, "-m", "pytest", "-p", "skips", "--junitxml=junit.xml", "--continue-on-collection-errors"]
    done = subprocess.run(argv, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
    cases = ElementTree.parse(tmp_path / "junit.xml").iter("testcase")
    failed = {case.get("name") for case in cases if any(part.tag in ("failure", "error") for part in case)}
    assert (done.returncode, len(failed)) == (min(failures, 1), failures), done.stdout + done.stderr
    assert failed.isdisjoint({"test_passes", "test_listed"})
