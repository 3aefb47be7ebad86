"""An independent judge: generated classes, each of which is its own server."""

import pytest
from generated_classes import Generated

from capsize.checker.linearizability import check_linearizable
from capsize.checker.models.model import SpecError
from capsize.checker.spec.model import model_of
from capsize.class_loader import load_class
from capsize.history import History

SEEDS = [
    pytest.param(range(4), id="few"),
    pytest.param(range(4, 40), id="more", marks=pytest.mark.slow),
    pytest.param(range(40, 600), id="many", marks=[pytest.mark.slow, pytest.mark.long]),
]


def verdicts(generated, seed, folder):
    """Return the verdicts of two sound histories, and of two with one impossible answer."""
    model = model_of(load_class(generated.write(folder), flag="--model", what="model"))
    concurrent, sequential = generated.history(seed), generated.history(seed, clients=1, lost_share=0)
    wrong = (
        generated.with_impossible_answer(concurrent, seed),
        generated.with_impossible_answer(sequential, seed, off_by=1),
    )
    results = []
    for events in (concurrent, sequential, *wrong):
        try:
            results.append(check_linearizable(History.from_events(events), model()).valid)
        except SpecError as error:
            results.append(str(error))
    return results


@pytest.mark.parametrize("seeds", SEEDS)
def test_a_class_accepts_its_own_answers_and_no_impossible_one_whatever_its_names(seeds, tmp_path):
    for seed in seeds:
        generated = Generated(seed)
        results = verdicts(generated, seed, tmp_path)
        assert results[:2] == [True, True], (seed, generated.source)
        # A copy of a dict is not the module's dict, so capsize cannot confirm a wrong answer of such a class.
        may_be_refused = "{'seats'" in generated.source
        for result in results[2:]:
            assert result is False or (may_be_refused and "ordinary instance" in result), (seed, generated.source)
        renamed = verdicts(Generated(seed, names=seed + 1, order=seed + 1), seed, tmp_path)
        assert [type(each) is str or each for each in renamed] == [type(each) is str or each for each in results], seed
        assert list(map(type, renamed)) == list(map(type, results)), seed
