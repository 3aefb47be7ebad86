import html
import json
import random
import shlex

import pytest

from capsize import credentials, masking
from capsize.masking import add_secret, masked

pytestmark = pytest.mark.usefixtures("forget_secrets")


@pytest.mark.parametrize("write", [str, json.dumps, html.escape])
def test_a_secret_is_masked_in_a_command_that_quotes_it(write):
    credentials.note_options({"password": "it's-Zq81hx"})
    assert "Zq81hx" not in masked(write(shlex.join(["--opt", "password=it's-Zq81hx"])))


@pytest.mark.parametrize("count", [3, 500])
def test_exactly_the_secrets_are_masked_also_where_they_overlap(count):
    rng = random.Random(count)
    secrets = ["A1" + "".join(rng.choices("A1b", k=rng.randint(4, 9))) for _ in range(count)]
    for secret in secrets:
        add_secret(secret)
    text = "".join(rng.choice([rng.choice(secrets), "A1", "b", " "]) for _ in range(400))
    expected = list(text)
    for start in range(len(text)):
        for secret in secrets:
            if text.startswith(secret, start):
                expected[start : start + len(secret)] = "*" * len(secret)
    assert masked(text, keep_length=True) == "".join(expected) != text


def test_the_work_of_masking_does_not_grow_with_the_number_of_secrets():
    class Counted(str):
        __slots__ = ()
        passes = 0

        def find(self, *arguments):
            Counted.passes += 1
            return super().find(*arguments)

        def __contains__(self, part):
            return self.find(part) >= 0

    rng = random.Random(1)
    tokens = [f"T{rng.getrandbits(80):x}" for _ in range(1200)]
    credentials.note_content(json.dumps([{"token": token} for token in tokens]).encode(), "users.json")
    assert masked(Counted(" ".join(tokens))) == " ".join(["***"] * 1200)
    assert Counted.passes <= masking.MAX_SEARCHES
