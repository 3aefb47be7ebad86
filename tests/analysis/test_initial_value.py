"""Guess the initial value of the keys in a history."""

import re
import shlex
from pathlib import Path

import pytest

from capsize.api.checking.path_result import analyze_path
from capsize.cli import invoke

from .edn_text import edn

WRITTEN = (0, "write", "5", "5")
SEEN = (1, "read", "nil", "5")
ONE_WRITTEN = ((0, "write", "[1 5]", "[1 5]"), (1, "read", "[1 nil]", "[1 5]"))


@pytest.mark.parametrize(
    ("text", "option"),
    [
        (edn((2, "write", "77", ":timeout", "info"), (1, "read", "nil", "0"), WRITTEN, SEEN), "register=0"),
        (edn((1, "read", "nil", "-1"), WRITTEN, SEEN), "register=-1"),
        (edn((1, "read", "nil", '"none"'), WRITTEN, SEEN), 'register="none"'),
        (edn((1, "read", "nil", "[1 2]"), WRITTEN, SEEN), "register=[1, 2]"),
        (edn((0, "write", "0", "0", "fail"), (1, "read", "nil", "0"), WRITTEN, SEEN), "register=0"),
        (edn((1, "cas", "[0 3]", "[0 3]"), (1, "read", "nil", "3")), "cas-register=0"),
        (edn((1, "get", "nil", "0"), (0, "put", "5", "5"), (1, "get", "nil", "5")), "kv=0"),
        (edn((1, "read", "nil", "7"), (0, "add", "2", "2"), (1, "read", "nil", "9")), "counter=7"),
        (edn((0, "incr", "nil", "8"), (1, "read", "nil", "8")), "counter=7"),
        (edn((1, "read", "[1 nil]", "[1 0]"), (1, "read", "[2 nil]", "[2 0]"), *ONE_WRITTEN),
         "register=0"),
    ],
)  # fmt: skip
def test_a_value_that_was_there_before_any_write_is_offered_as_the_first_one(
    text: str, option: str, tmp_path: Path
) -> None:
    path = tmp_path / "history.edn"
    path.write_text(text)
    judgement = analyze_path(path)
    assert judgement.word == "INVALID"
    (note,) = judgement.notes
    (offered,) = re.findall(r"--model (.*)", note)
    assert shlex.split(offered) == [option]
    assert invoke(["check", str(path), "--model", option]) == 0


@pytest.mark.parametrize(
    "text",
    [
        edn(WRITTEN, (1, "read", "nil", "0")),  # after a write: nothing explains it
        # keys that begin differently
        edn((1, "read", "[1 nil]", "[1 0]"), (1, "read", "[2 nil]", "[2 3]"), *ONE_WRITTEN),
        edn((1, "read", "[1 nil]", "[1 0]"), (1, "read", "[2 nil]", "[2 nil]"), *ONE_WRITTEN),
        edn(WRITTEN, (0, "write", "6", "6"), (1, "read", "nil", "5")),
        edn((0, "add", "2", "2"), (1, "read", "nil", "3")),
    ],
)
def test_nothing_is_offered_that_would_not_explain_it(text: str, tmp_path: Path) -> None:
    (tmp_path / "history.edn").write_text(text)
    judgement = analyze_path(tmp_path / "history.edn")
    assert (judgement.word, judgement.notes) == ("INVALID", ())
