"""The Python files outside the package still import what they need of capsize."""

import ast
import importlib
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[1]


@pytest.mark.parametrize("folder", ["bench", "examples", "findings", "tools", "tests/soak"])
def test_every_name_that_a_script_imports_from_capsize_exists(folder: str) -> None:
    """Reads the imports, also those inside functions, instead of running the scripts."""
    statements = [
        (path, node)
        for path in sorted((ROOT / folder).rglob("*.py"))
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8")))
        if isinstance(node, ast.ImportFrom) and (node.module or "").partition(".")[0] == "capsize"
    ]
    assert statements
    missing = []
    for path, node in statements:
        for alias in node.names:
            try:
                if not hasattr(importlib.import_module(node.module), alias.name):
                    importlib.import_module(f"{node.module}.{alias.name}")
            except ImportError:
                missing.append(f"{path.relative_to(ROOT)}:{node.lineno}: {node.module}.{alias.name}")
    assert missing == []
