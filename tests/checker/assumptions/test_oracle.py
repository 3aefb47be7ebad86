"""Every assumption that is said to fit is compared with a search through all orders."""

from collections import Counter
from random import Random

import pytest

from capsize.checker.assumptions.fit import Fit, Return
from capsize.checker.assumptions.table import try_assumptions
from capsize.checker.linearizability import check_linearizable
from capsize.checker.models import MODELS

from .oracle import KINDS, is_linearizable, is_true, random_history
from .stories import SECOND, story


@pytest.mark.slow
@pytest.mark.parametrize("histories", [25, pytest.param(300, marks=pytest.mark.long)])
@pytest.mark.parametrize("kind", KINDS)
def test_brute_force_confirms_every_fit(kind: str, histories: int) -> None:
    model, checked = MODELS[KINDS[kind][0]](), Counter[str]()
    refuted: list[tuple[int, str]] = []
    for seed in range(histories):
        history = random_history(kind, model, Random(seed))
        verdict = check_linearizable(history, model)
        assert verdict.valid is is_linearizable(list(history), model), seed
        for fit in () if verdict.valid else try_assumptions(history, model, verdict).fits:
            checked[fit.family] += 1
            if not is_true(fit, history, model):
                refuted.append((seed, fit.assumption))
    assert refuted == []
    assert len(checked) >= 4, "too few families of assumptions were compared"


@pytest.mark.parametrize(
    "fit",
    [
        Fit("never-applied", 1, (1,)),
        Fit("applied-twice", 1, (0,)),
        Fit("old-reads", 1, (3,)),
        Fit("values-vanished", 1, (2,)),
        Fit("own-state", 1, (2,), ("n3",)),
        Fit("state-went-back", 1, (1,), returns=(Return(5 * SECOND, 5 * SECOND, 6 * SECOND),)),
    ],
    ids=lambda fit: fit.assumption,
)
def test_brute_force_refutes_a_false_fit(fit: Fit) -> None:
    assert not is_true(fit, *story("cas-register", "x=1 x=2 x:1@n2 x:2"))
