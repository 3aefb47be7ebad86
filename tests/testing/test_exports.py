"""The names of `capsize.testing` are the classes that tests and scenarios really get."""

import ast
from importlib import import_module
from pathlib import Path
from typing import get_type_hints

import pytest

from capsize import testing

IMPORTS = [each for each in ast.walk(ast.parse(Path(testing.__file__).read_text())) if isinstance(each, ast.ImportFrom)]
DECLARED = {alias.name: each.module for each in IMPORTS for alias in each.names}


@pytest.mark.parametrize("name", testing.__all__)
def test_a_name_is_what_type_checkers_take_it_for(name):
    assert getattr(testing, name) is getattr(import_module(DECLARED[name]), name)


def test_a_client_returns_the_exported_answer():
    assert get_type_hints(testing.RecordedClient.invoke)["return"] is testing.Answer
    assert testing.Answer("ok", 1).result == 1
