"""Which fit stands out. Most cases come in pairs that differ in one thing."""

from random import Random

import pytest

from capsize.checker.assumptions.fit import Fit
from capsize.checker.assumptions.ranking import rank
from capsize.checker.assumptions.table import try_assumptions
from capsize.checker.linearizability import check_linearizable

from .stories import story


def cause(words: str, *anomalies: str, model_name: str = "cas-register") -> Fit | None:
    history, model = story(model_name, words)
    attempt = try_assumptions(history, model, check_linearizable(history, model), anomalies=anomalies)
    assert attempt.fits
    return attempt.cause


LOST_TAILS = "x=1 y=1@n2 x=2 x:2@n3 z=1 y=2 y:2 {} x:1$ x:1$@n2 x:1$@n3 y:1$ y:1$@n2 y:1$@n3 z:1$"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "family"),
    [
        ("x=1@n3 x=2 x:1@n2", None),
        ("x=1@n3 x=2 partition[n2 x:1@n2 ]", "old"),
        ("x=1@n3 x=2 partition[n3 x:1@n2 ]", None),
        ("x=1@n3 x=2 snapshot[n2 x:1@n2 ]", None),
        ("partition[n2 ] x=1@n3 x=2 x:1@n2", None),
        ("x=1@n3 partition[n1 x=2 ] x:1@n2", "lost"),
        ("x=1@n3 x=2 power-loss[n1,n3 ] x:1@n2", "lost"),
        ("x=1@n3 x=2 power-loss[n3 ] x:1@n2", None),
        ("x=1?@n3 x:1 x=2 x:2 x:1@n2", None),
        ("lose-replies[n3 x=1?@n3 ] x:1 x=2 x:2 x:1@n2", "applied-twice"),
        ("lose-replies[n3 x=1@n3 ] x:1 x=2 y=1 x:2 x:1@n2 y:1", "old"),  # the second time would follow the answer
        (LOST_TAILS.format("power-loss[n1,n2,n3 ]"), "lost"),
        (LOST_TAILS.format(""), None),
        ("x=1 x:9@n2 x:1", None),
        ("x=1 x~1>2/no x:2", "applied-twice"),
    ],
)
def test_a_cause_needs_fewer_mistakes_or_a_fault_that_speaks_for_it(words: str, family: str | None) -> None:
    fit = cause(words)
    assert (fit and fit.family) == family


@pytest.mark.slow
@pytest.mark.parametrize("words", ["x=1 x=2 x:2 x:1@n2", "kill[n1 x=1 ] x=2 x:2 x:1$@n2 x:1$", "x=1 x~1>2 x~1>3@n2"])
def test_a_late_repeat_of_a_write_fits_any_old_value_and_so_is_no_cause(words):
    history, model = story("cas-register", words)
    attempt = try_assumptions(history, model, check_linearizable(history, model))
    assert "applied-twice" in attempt.names
    assert attempt.cause is None or attempt.cause.assumption != "applied-twice"


@pytest.mark.parametrize(
    ("anomaly", "assumption"),
    [("stale-read", "old-reads"), ("diverged-replicas", "own-state"), ("acknowledged-before-durable", None)],
)
def test_evidence_of_another_checker_decides(anomaly: str, assumption: str | None) -> None:
    fit = cause("x=1 x=2 x:1@n2 x:2", anomaly)
    assert (fit and fit.assumption) == assumption


@pytest.mark.parametrize(("undecided", "stands_out"), [("two-groups", True), ("state-went-back", False)])
def test_a_wide_fit_does_not_stand_out_while_a_rival_is_undecided(undecided: str, stands_out: bool) -> None:
    history, _ = story("cas-register", "x=1 x=2 x:1@n2")
    assert rank([Fit("own-state", 1, (2,), ("n2",))], history, [], [undecided], [])[1] is stands_out


def two_sides(seed: int, group: set[str], nodes: int, *, is_split: bool) -> str:
    """Return a history in whose middle the group keeps its own writes, or else reads a few writes behind."""
    random, words = Random(seed), list[str]()
    states, apart = [{"x": "-", "y": "-"}], dict[str, str]()
    for number in range(100):
        node, key = f"n{random.randint(1, nodes)}", random.choice("xy")
        apart = dict(states[-1]) if number == 20 else apart
        is_odd = node in group and 20 <= number < 80
        if random.random() < 0.6:
            state = states[-1] if not is_odd else apart if is_split else states[-3:][0]
            words.append(f"{key}:{state[key]}@{node}")
            continue
        words.append(f"{key}={number}@{node}")
        if is_odd and is_split:
            apart[key] = str(number)
        else:
            states.append(states[-1] | {key: str(number)})
    return " ".join(words)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize(("group", "nodes"), [({"n2", "n5"}, 5), ({"n3"}, 3)])
def test_a_split_brain_differs_from_nodes_that_lag(seed: int, group: set[str], nodes: int) -> None:
    split, lagging = (cause(two_sides(seed, group, nodes, is_split=is_split)) for is_split in (True, False))
    assert (split and (split.assumption, set(split.nodes))) == ("two-groups", group)
    assert (lagging and lagging.assumption) == "old-reads"


@pytest.mark.parametrize(
    ("model", "words"),
    [
        ("cas-register", "x=1 x=2@n3 x:1@n2 x:2@n4 x=3@n2 x:2@n5 x:3 x=4@n4 x:3@n2 x:4@n3"),
        ("cas-register", "x=1 x=2@n3 x:1@n2 x:2@n4 x=3@n2 x=4@n5 x:3 x:4@n3"),
        ("set", "x+1 x+2@n3 x:1@n2 x+3@n2 x:2@n4 x+4@n5 x:1,3 x:2,4@n3"),
    ],
)
def test_two_groups_that_keep_their_own_writes_are_a_split_brain(model: str, words: str) -> None:
    fit = cause(words, model_name=model)
    assert (fit and (fit.assumption, fit.nodes, fit.narrow)) == ("two-groups", ("n1", "n2"), True)


def test_a_node_that_is_cut_off_and_takes_no_writes_is_no_split_brain() -> None:
    fit = cause("x=1 y=1 partition[n1 x=2@n2 y=2@n3 x:1 y:1 x:2@n3 y:2@n2 ]")
    assert (fit and fit.assumption) == "old-reads"
