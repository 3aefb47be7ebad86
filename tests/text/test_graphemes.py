"""Shortened text keeps every emoji whole."""

from __future__ import annotations

import pytest

from capsize.checker.explain.anomalies.phrases import short
from capsize.text.formatting import visible
from capsize.text.graphemes import head, middle_out, tail

WHOLE = ["👨\u200d👩\u200d👧\u200d👦", "👍🏽", "🇩🇪", "1\ufe0f\u20e3", "e\u0301", "🏳\ufe0f\u200d🌈", "👩🏽\u200d🚀"]


@pytest.mark.parametrize("character", WHOLE)
def test_no_cut_falls_inside_a_character_of_several_code_points(character: str) -> None:
    text = character * 100
    for longest in range(3, 40):
        assert head(text, longest) == tail(text, longest) == character * (longest // len(character))
        assert middle_out(text, longest).replace(character, "") == "…"
        assert visible(text, longest).replace(character, "").startswith("… (")
    assert short(text).replace(character, "") == "…"


def test_a_joiner_outside_an_emoji_is_shown_and_an_endless_pile_of_marks_is_cut() -> None:
    assert visible("a\u200db") == "a\\u200db"
    assert len(head("a" + "\u0301" * 500, 100)) == 100
