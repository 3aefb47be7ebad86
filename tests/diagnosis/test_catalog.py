"""Every anomaly name of a built-in checker has a row, and every kind of violation has a sentence."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from capsize.checker.invariants import INVARIANTS
from capsize.checker.liveness import stall
from capsize.checker.transactions.anomalies import HEADLINES
from capsize.diagnosis.catalog import CATALOG, ROWS, most_severe_first
from capsize.diagnosis.root_cause.violations import AFTER, KINDS, SEVERAL
from capsize.history.verdict import Anomaly, Verdict

ROOT = Path(__file__).resolve().parents[2]
IDENTIFIER = re.compile(r"[a-z]+(-[a-z]+)+")
NAMING_CALLS = {"Anomaly", "Hint", "Match", "match"}
"""Calls whose first argument is the name of an anomaly."""


def parse(*folders: str) -> list[ast.Module]:
    """Return the modules of these folders that may report anomalies."""
    sources = (path.read_text() for folder in folders for path in sorted((ROOT / folder).rglob("*.py")))
    return [ast.parse(source) for source in sources if re.search("Anomaly|Hint|Match|Invariant", source)]


def values_of(expression: ast.expr, module: ast.Module, depth: int = 3) -> Iterator[str]:
    """Yield the texts that an expression can have: literals, both branches, and what its module assigns to a name."""
    if isinstance(expression, ast.Constant) and isinstance(expression.value, str):
        yield expression.value
    elif isinstance(expression, ast.IfExp):
        yield from values_of(expression.body, module, depth)
        yield from values_of(expression.orelse, module, depth)
    elif isinstance(expression, ast.Name) and depth:
        for value in assigned_to(expression.id, module):
            yield from values_of(value, module, depth - 1)


def assigned_to(name: str, module: ast.Module) -> Iterator[ast.expr]:
    for node in ast.walk(module):
        if not isinstance(node, ast.Assign):
            continue
        pairs = [(node.targets[0], node.value)]
        if isinstance(node.targets[0], ast.Tuple):
            values = [node.value.body, node.value.orelse] if isinstance(node.value, ast.IfExp) else [node.value]
            tuples = [value for value in values if isinstance(value, ast.Tuple)]
            pairs = [pair for value in tuples for pair in zip(node.targets[0].elts, value.elts, strict=False)]
        yield from (value for target, value in pairs if isinstance(target, ast.Name) and target.id == name)


def reported_names(module: ast.Module) -> Iterator[str]:
    for node in ast.walk(module):
        if not isinstance(node, ast.Call):
            continue
        function = getattr(node.func, "id", None) or getattr(node.func, "attr", "")
        if function in NAMING_CALLS or function.endswith("_anomaly"):
            for name in (*node.args[:1], *(keyword.value for keyword in node.keywords if keyword.arg == "name")):
                yield from values_of(name, module)


@pytest.mark.slow
def test_every_name_that_a_checker_can_report_has_a_row() -> None:
    modules = parse("checker", "workloads", "capsize/simulator", "capsize/analysis")
    names = {name for module in modules for name in reported_names(module)}
    assert {"crashed", "lost-increment", "not-linearizable", "not-sequential", "term-forgotten"} <= names
    names |= {*HEADLINES, *(invariant.name for invariant in INVARIANTS.values())}
    names |= stall.STALLS
    assert names <= CATALOG.keys()


def test_a_name_has_one_row_with_a_sentence_and_its_invariant() -> None:
    assert len(CATALOG) == len(ROWS)
    assert all(row.meaning.endswith(".") for row in ROWS)
    numbers = {row.invariant: row.name for row in ROWS if row.invariant}
    assert numbers == {number: invariant.name for number, invariant in INVARIANTS.items()}


def test_the_kinds_of_violations_and_their_sentences_agree() -> None:
    constants = (node for module in parse("checker/invariants") for node in ast.walk(module))
    texts = {node.value for node in constants if isinstance(node, ast.Constant) and isinstance(node.value, str)}
    identifiers = set(filter(IDENTIFIER.fullmatch, texts))
    known = KINDS.keys() | AFTER.keys()
    assert identifiers - known - CATALOG.keys() == {"raft-invariants"}
    of_cluster = {
        "process-crashed",
        "process-ended",
        "vote-before-sync",
        "data-race",
        "memory-error",
        "undefined-behavior",
    }
    assert known - identifiers == of_cluster


def test_every_kind_can_be_said_of_several_nodes() -> None:
    for wording in (*KINDS.values(), *AFTER.values()):
        assert not re.search(
            r"\bits\b|\bit (had|was not)\b|as (a new leader|a follower|leader\b)", wording.format_map(SEVERAL)
        )


def test_losses_come_before_stale_reads_and_both_before_violated_invariants() -> None:
    stale, lost = (Anomaly(name, (), details={"proven_by": "wgl"}) for name in ("stale-read", "lost-write"))
    unexplained, other = Anomaly("not-linearizable", ()), Anomaly("voted-twice", ())
    ordered = most_severe_first(Verdict("run", {}, (unexplained, other, stale, lost)))
    assert ordered.anomalies == (lost, stale, unexplained, other)


def test_the_anomalies_of_other_checkers_keep_their_order() -> None:
    verdict = Verdict("set", {}, (Anomaly("dirty-read", ()), Anomaly("lost-element", ())))
    assert most_severe_first(verdict) == verdict
