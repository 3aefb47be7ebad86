"""capsize's own scenarios use only what the manual offers to those of its users."""

import ast
import re
from pathlib import Path

import pytest

from capsize import testing
from capsize.checker.cluster import expectations
from capsize.test.scenarios.crash_points import ArmedFault
from capsize.test.scenarios.node_watch import NodeWatch

ROOT = Path(__file__).resolve().parents[3]
FOLDER = ROOT / "capsize" / "test" / "scenarios"
FILES = [file for name in ("builtin", "generated") for file in sorted((FOLDER / name).glob("[!_]*.py"))]
PAGE = (ROOT / "docs" / "reference" / "session.md").read_text(encoding="utf-8")
DOCUMENTED = {name for code in re.findall(r"`(.+?)`", PAGE) for name in re.findall(r"\w+", code)}
IMPORTABLE = {*testing.__all__, "Node", "NodeStatus", "Refused", "NodeWatch", "FULL_FAULT"}
IMPORTABLE |= {*filter(str.isupper, vars(expectations))}
OF_PARTS = ("capsize.test.scenarios.builtin", "capsize.test.scenarios.generated", "capsize.nemesis.parts")


def receiver(attribute):
    value = attribute.value
    return value.id if isinstance(value, ast.Name) else value.attr if isinstance(value, ast.Attribute) else ""


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.stem)
def test_a_scenario_uses_only_documented_members(file):
    nodes = list(ast.walk(ast.parse(file.read_text(encoding="utf-8"))))
    attributes = [node for node in nodes if isinstance(node, ast.Attribute)]
    ours = {name for kind in (testing.Objects, testing.ManualNemesis, NodeWatch, ArmedFault) for name in vars(kind)}
    ours -= {"close"}  # an ExitStack has that, too
    attributes = [each for each in attributes if receiver(each) != "stage" and not each.attr.startswith("__")]
    used = {each.attr for each in attributes if receiver(each) in ("session", "nemesis") or each.attr in ours}
    assert used - DOCUMENTED == set()
    assert [each.attr for each in attributes if each.attr.startswith("_")] == []
    imports = [node for node in nodes if isinstance(node, ast.ImportFrom) and node.module.startswith("capsize")]
    imported = {each.name for node in imports if not node.module.startswith(OF_PARTS) for each in node.names}
    assert imported - IMPORTABLE == set()


def test_the_plumbing_of_the_session_is_not_documented():
    assert DOCUMENTED.isdisjoint({"test", "leadership", "compaction", "requests", "sender", "waiter"})
