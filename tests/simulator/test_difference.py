"""The first difference between two answers to one event."""

import base64
from collections.abc import Callable

import pytest

from capsize.simulator.difference import OTHER_ORDER, describe_difference


@pytest.mark.parametrize("encode", [lambda data: base64.b64encode(data).decode(), bytes.hex, bytes.decode])
def test_long_data_is_decoded_and_cut_around_the_first_difference(encode: Callable[[bytes], str]) -> None:
    first, second = (
        {"do": [["sync"], ["send", 2, encode(b"." * 900 + at + b"." * 900), "Vote"]]} for at in (b"at=17", b"at=19")
    )
    text = describe_difference(first, second)
    assert all(part in text for part in ("step 2", "Vote to n2", "at=17", "at=19"))
    assert len(text) < 200
    assert OTHER_ORDER not in text


def test_messages_in_another_order_get_a_hint_even_if_their_data_has_a_counter() -> None:
    first, second = ({"do": [["send", to, str(n), "Vote"] for n, to in enumerate(order)]} for order in ((2, 3), (3, 2)))
    assert OTHER_ORDER in describe_difference(first, second)


def test_a_missing_step_and_a_panic_are_named() -> None:
    assert describe_difference({"do": [["sync"]]}, {"do": []}) == 'step 1 was "sync", then missing.'
    assert describe_difference({"do": [["sync"]]}, {"died": "oops"}) == '"died" was null, then "oops".'
