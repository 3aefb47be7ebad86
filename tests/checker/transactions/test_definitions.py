"""The checker against the definitions, on thousands of tiny histories, each told otherwise now and then.

`python bench/fuzz.py --only transactions --histories 1000000` runs a million.
"""

from collections import Counter

import pytest

from tests.checker.fuzz import compare


@pytest.mark.slow
def test_no_level_is_refuted_that_an_interpretation_has_and_none_holds_that_none_has() -> None:
    for number in range(200):
        compare("transactions", f"few/{number}")


@pytest.mark.slow
def test_clients_with_copies_that_lag_behind_have_the_levels_that_all_pairs_of_writes_allow() -> None:
    seen = Counter(word for number in range(40) for word in compare("transactions, longer", f"few/{number}"))
    assert seen["valid"] > 5 < seen["invalid"]


@pytest.mark.long
@pytest.mark.slow
@pytest.mark.parametrize("batch", range(4))
def test_the_same_for_twenty_thousand_histories(batch: int) -> None:
    seen = Counter(word for number in range(5_000) for word in compare("transactions", f"{batch}/{number}"))
    assert seen["undecided"] < 20, seen
