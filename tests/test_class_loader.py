"""`pkg.py:Class` is a file if there is one, and else a submodule."""

import sys
from pathlib import Path

import pytest

from capsize.class_loader import load_class
from capsize.errors import UsageError


def test_a_submodule_may_be_called_py(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    with pytest.raises(UsageError, match="no file"):
        load_class("has_py.py:Own", flag="--workload", what="workload")
    Path("has_py").mkdir()
    Path("has_py/py.py").write_text("class Own: where = 'module'")
    assert load_class("has_py.py:Own", flag="--workload", what="workload").where == "module"
    Path("has_py.py").write_text("class Own: where = 'file'")
    assert load_class("has_py.py:Own", flag="--workload", what="workload").where == "file"
