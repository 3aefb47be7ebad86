"""The helpers that other tests trust to find the facts in a sentence."""

import pytest
from mentions import mentions, mentions_only


@pytest.mark.parametrize("text", ["n5", "#5", "-5", "0.5", "5.1", "15", "50", ""])
def test_a_part_of_another_name_or_number_is_no_mention(text: str) -> None:
    assert not mentions(text, "5")


def test_facts_count_in_their_order_and_once_each() -> None:
    assert mentions("n1 led term 5.", "n1", "5")
    assert not mentions("n1 led term 5.", "5", "n1")
    assert not mentions("n1 led term 5.", "n1", "n1")


def test_a_further_node_or_number_is_noticed() -> None:
    assert mentions_only("n1 led term 5.", "n1", "5")
    assert not mentions_only("n1 and n2 led term 5.", "n1", "5")
    assert not mentions_only("n1 led term 5 of 6.", "n1", "5")
    assert not mentions_only("n1 led.", "n1", "5")
