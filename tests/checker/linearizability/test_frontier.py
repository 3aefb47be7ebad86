"""The frontier engine: examples to judge by eye, all searches against an oracle, and dominance broken on purpose."""

import random
import subprocess
import sys
from pathlib import Path

import pytest

from capsize.checker.budget import Budget
from capsize.checker.linearizability import check_linearizable, frontier
from capsize.checker.linearizability.automaton import Automaton, register_automaton, string_automaton
from capsize.checker.linearizability.encoding import encode
from capsize.checker.linearizability.frontier import BEAMS, Frontier, check_frontier
from capsize.checker.linearizability.kernels import frontier as frontier_kernel
from capsize.checker.linearizability.outcome import Exhausted, Illegal, Legal, Outcome
from capsize.checker.linearizability.wgl import decide_wgl
from capsize.checker.models import CasRegister, KeyValue
from capsize.history.columns import History
from capsize.history.formats import read_history
from tests.checker.random_histories import draw, mutate
from tests.checker.scripts import history


def automaton(drawn: History) -> Automaton | None:
    encoded = encode(drawn, None)
    if encoded is None or not len(encoded[0]):
        return None
    columns, appends = encoded
    return string_automaton(columns, None, drawn.table) if appends[0] else register_automaton(columns, drawn.table)


def judged(text: str, budget: Budget | None = None) -> Outcome:
    built = automaton(history(text))
    assert built is not None
    assert not built.impossible
    return check_frontier(built, budget or Budget(), compiled=False)


def test_a_write_seen_twice_with_another_in_between_needs_two_writes() -> None:
    once = """
        w:1     |--|
        r->1         |--|
        w:2              |--|
        r->2                  |--|
        r->1                       |--|
    """
    assert isinstance(judged(once), Illegal)
    assert isinstance(judged(once.replace("w:2 ", "w:1                 |-------------|\n        w:2 ")), Legal)


def test_a_pending_write_may_take_effect_late_but_only_once() -> None:
    text = """
        w:1     |--|...
        w:2              |--|
        r->2                  |--|
        r->1                       |--|
        w:2                             |--|
        r->2                                 |--|
    """
    assert isinstance(judged(text), Legal)
    assert isinstance(judged(text.rstrip() + "\n        r->1                                      |--|\n"), Illegal)


def test_a_short_key_that_the_relaxed_search_cannot_refute_needs_no_beam(monkeypatch) -> None:
    monkeypatch.delattr(Frontier, "widening")
    outcome = judged("""
        w:1     |--|...
        r->1         |--|
        w:2              |--|
        r->1                  |--|
    """)
    assert (type(outcome), outcome.reason["mode"]) == (Illegal, "exact")


def test_a_covered_append_may_be_seen_by_nobody() -> None:
    text = """
        put:a      |--------|
        append:b   |------------|
        get->a                       |--|
    """
    assert isinstance(judged(text), Legal)


def test_two_appends_that_end_one_by_one_after_a_put_may_both_be_seen() -> None:
    text = """
        append:b   |---------------------|
        put:c      |------|
        append:b        |------------|
        get->c               |---|
        get->cbb                             |--|
    """
    assert isinstance(judged(text), Legal)


@pytest.mark.parametrize(
    ("text", "state"),
    [
        ("w:1 |--|\nw:2      |--|\nr->1          |--|", "a value that was never observed"),
        ("put:é |--|\nappend:b      |--|\nget->ébc           |--|\nappend:c                |--|", "éb"),
        ("append:a |--|\nappend:b         |--|\nget->abc              |--|\nappend:c                   |--|", "ab"),
    ],
)
def test_an_illegal_key_names_the_return_and_what_the_last_configurations_were(text: str, state: str) -> None:
    answer = judged(text)
    assert isinstance(answer, Illegal)
    assert answer.reason["at"] == 2
    assert answer.reason["last"][0]["state"] == state


@pytest.mark.slow
@pytest.mark.xdist_group("compiles the search")
def test_out_of_steps_is_unknown_with_the_place() -> None:
    lines = [f"        w:{n % 3}     |----------|" for n in range(9)]
    lines += [f"        r->{n % 3}     |----------|" for n in range(9)]
    answer = judged("\n".join(lines), Budget(steps=3))
    assert isinstance(answer, Exhausted)
    assert (answer.what, answer.open) == ("steps", 18)


def disagreements(count: int, *, compiled: bool = False) -> int:
    """How many random histories some search judges otherwise than Wing, Gong and Lowe."""
    wrong = 0
    for number in range(count):
        dice = random.Random(f"frontier/{number}")
        name = dice.choice(["cas-register", "kv"])
        count, pending = dice.randrange(2, 14), dice.choice([0, 0, 0.3])
        operations = draw(name, dice, count=count, clients=5, pending=pending, unique=False)
        for _ in range(number % 3):
            operations = mutate(operations, dice)
        drawn = History.of(operations)
        legal = isinstance(decide_wgl(drawn, CasRegister() if name == "cas-register" else KeyValue(), Budget()), Legal)
        built = automaton(drawn)
        if built is None:
            continue
        if built.impossible:
            wrong += legal
            continue
        run = Frontier(built, Budget(), compiled=compiled)
        exact, refuted, wide = run.search_exactly(), run.refute(), run.widening(BEAMS[:3])
        wrong += not isinstance(exact, Legal if legal else Illegal)
        wrong += refuted is not None if legal else isinstance(wide, Legal)
    return wrong


@pytest.mark.slow
def test_every_search_agrees_with_the_oracle(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(frontier, "CHECKPOINT_EVENTS", 2)
    monkeypatch.setattr(frontier, "ROOM_AT_FIRST", 1)  # no configuration may be lost when the room is full
    monkeypatch.setattr("capsize.checker.linearizability.automaton.ROOM_AT_FIRST", 1)
    assert disagreements(600) == 0


@pytest.mark.slow
@pytest.mark.xdist_group("compiles the search")
def test_the_compiled_form_agrees_with_the_oracle() -> None:
    assert disagreements(200, compiled=True) == 0


@pytest.mark.long
@pytest.mark.slow
def test_it_is_shown_wrong_when_dominance_is_broken(monkeypatch: pytest.MonkeyPatch) -> None:
    def same_state_is_enough(*_: object) -> bool:
        return True

    monkeypatch.setattr(frontier_kernel, "dominates", same_state_is_enough)
    assert disagreements(600) > 0


@pytest.mark.long
@pytest.mark.slow
def test_it_is_shown_wrong_when_dominance_forgets_pending_uses_and_obligations(monkeypatch: pytest.MonkeyPatch) -> None:
    right = frontier_kernel.dominates

    def only_reads(rows: list[int], one: int, other: int, words: int, width: int, *rest: object) -> bool:
        return all(rows[other + 2 + w] & ~rows[one + 2 + w] == 0 for w in range(words)) or right(
            rows, one, other, words, width, *rest
        )

    monkeypatch.setattr(frontier_kernel, "dominates", only_reads)
    assert disagreements(600) > 0


@pytest.mark.long
@pytest.mark.slow
def test_keys_of_many_clients_with_few_values_and_frequent_timeouts_are_decided(tmp_path: Path) -> None:
    script = Path(__file__).resolve().parents[3] / "bench/histories.py"
    subprocess.run([sys.executable, script, tmp_path, "kv_c50_small_p5_100k_ok"], check=True)
    history = read_history(tmp_path / "kv_c50_small_p5_100k_ok.txt")
    assert check_linearizable(history, KeyValue()).valid is True
