"""Histories of others whose verdict is known, read and judged by every engine that applies."""

import re

import pytest
from others import DATA, needs_histories

from capsize.api.checking.path_result import analyze_path
from capsize.checker.budget import Budget
from capsize.checker.linearizability import check_linearizable
from capsize.checker.linearizability.general import decide_general
from capsize.checker.linearizability.outcome import Exhausted, Illegal
from capsize.checker.models import infer_model, model_named
from capsize.history.formats import read_history


def known() -> dict[str, bool]:
    """Return the files below DATA and whether each is linearizable."""
    found: dict[str, bool] = {}
    verdicts = DATA / "porcupine-etcd" / "verdicts.tsv"
    if verdicts.exists():
        for line in verdicts.read_text().splitlines()[1:]:
            name, verdict = line.split("\t")
            found[f"porcupine-etcd/{name}"] = verdict == "true"
    for path in (DATA / "porcupine-kv").glob("*.txt"):
        found[f"porcupine-kv/{path.name}"] = "ok" in path.stem
    for path in (DATA / "knossos").glob("*/*.edn"):
        found[f"knossos/{path.parent.name}/{path.name}"] = path.parent.name == "good"
    if (DATA / "elle-cli" / "set.edn").exists():
        found["elle-cli/set.edn"] = True
    return found


KNOWN = known()
pytestmark = [pytest.mark.slow, needs_histories]


@pytest.mark.parametrize("name", sorted(KNOWN) or ["none"])
def test_the_general_engine_gives_the_known_verdict(name: str) -> None:
    history = read_history(DATA / name)
    model = model_named(infer_model(history) or "")
    outcomes = [decide_general(part, model, Budget(steps=3_000_000)) for _, part in model.partition(history)]
    assert not any(isinstance(outcome, Exhausted) for outcome in outcomes)
    assert (not any(isinstance(outcome, Illegal) for outcome in outcomes)) is KNOWN[name]


@pytest.mark.parametrize("name", sorted(KNOWN) or ["none"])
def test_the_checker_gives_the_known_verdict(name: str) -> None:
    history = read_history(DATA / name)
    verdict = check_linearizable(history, model_named(infer_model(history) or ""))
    assert verdict.valid is KNOWN[name]


@pytest.mark.parametrize(("name", "word"), [("bank", "VALID"), ("bank-tidb", "INVALID")])
def test_transfers_are_held_to_their_total(name: str, word: str) -> None:
    path = DATA / "elle-cli" / f"{name}.edn"
    assert analyze_path(path).word == word


NOT_JUDGED = {
    "elle-cli/counter.edn": "",  # 287 adds and no read
    "elle-cli/bank-neg.edn": "no model has the operations read",
    "elle-cli/comments.edn": "invokes 'write' while its 'read' is open",  # of several clients, and does not say which
    "elle-cli/set_full.edn": r"expected \[key value\]",  # asked for [0 nil], answered with elements and no key
}
"""What `capsize check` says of the others: an error in one line, or unknown."""


@pytest.mark.parametrize("name", NOT_JUDGED)
def test_what_cannot_be_judged_is_refused_or_unknown_and_never_invalid(name: str) -> None:
    judged = analyze_path(DATA / name)
    assert re.search(NOT_JUDGED[name], judged.error), judged
    assert judged.word == ("ERROR" if NOT_JUDGED[name] else "UNKNOWN")
