"""The page of operations is that of today's workloads."""

import runpy
from pathlib import Path


def test_the_page_has_the_operations_of_every_workload() -> None:
    tool = runpy.run_path(str(Path(__file__).resolve().parents[2] / "tools" / "operations_page.py"))
    assert tool["PAGE"].read_text(encoding="utf-8") == tool["page"](), "run `make pages`"
