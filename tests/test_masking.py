import html
import json
import shlex

import pytest

from capsize import credentials
from capsize.masking import masked


@pytest.mark.parametrize("write", [str, json.dumps, html.escape])
def test_a_secret_is_masked_in_a_command_that_quotes_it(write):
    credentials.note_options({"password": "it's-Zq81hx"})
    assert "Zq81hx" not in masked(write(shlex.join(["--opt", "password=it's-Zq81hx"])))
