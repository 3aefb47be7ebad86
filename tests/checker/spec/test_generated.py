"""An independent judge: generated classes, each of which is its own server."""

import pytest
from generated_classes import Generated

from capsize.checker.linearizability import check_linearizable
from capsize.checker.spec.model import model_of
from capsize.class_loader import load_class
from capsize.history import History

SEEDS = [
    pytest.param(range(2), id="few"),
    pytest.param([310], id="a made-up text comes before the first numeric id"),
    pytest.param(range(2, 12), id="more", marks=pytest.mark.slow),
    pytest.param(range(12, 400), id="many", marks=[pytest.mark.slow, pytest.mark.long]),
]


def verdicts(generated, seed, folder):
    """Return the verdicts of two sound histories, and of two with one impossible answer."""
    model = model_of(load_class(generated.write(folder), flag="--model", what="model"))
    concurrent, sequential = generated.history(seed), generated.history(seed, clients=1, lost_share=0)
    wrong = (
        generated.with_impossible_answer(concurrent, seed),
        generated.with_impossible_answer(sequential, seed, off_by=1),
    )
    histories = map(History.from_events, (concurrent, sequential, *wrong))
    return [check_linearizable(history, model()).valid for history in histories]


@pytest.mark.parametrize("seeds", SEEDS)
def test_a_class_accepts_its_own_answers_and_no_impossible_one_whatever_its_names(seeds, tmp_path):
    for seed in seeds:
        for generated in (Generated(seed), Generated(seed, names=seed + 1, order=seed + 1)):
            assert verdicts(generated, seed, tmp_path) == [True, True, False, False], (seed, generated.source)
