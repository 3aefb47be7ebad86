"""Each public name of each released state can still be imported, and called with the same arguments.

`tools/public_names.py` wrote the lists in `public_names/`. Add one for each release, and never edit them.
"""

import inspect
import re
from enum import EnumType
from importlib import import_module
from pathlib import Path

import pytest

from capsize.cluster.former_methods import METHODS
from capsize.cluster.node import Node

LISTS = sorted(Path(__file__).with_name("public_names").glob("*.txt"))
LINE = re.compile(r"([\w.]+):(\w+)(?:\.(\w+))?(?:\((.*)\))?")

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


def what_broke(line: str) -> str | None:
    module_name, name, member, arguments = LINE.fullmatch(line).groups()
    try:
        module = import_module(module_name)
        value = getattr(module, name) if hasattr(module, name) else import_module(f"{module_name}.{name}")
    except ImportError:
        return "it is gone"
    if member is not None:
        if value is Node and member in METHODS:
            return None
        if not hasattr(value, member) and not any(member in inspect.get_annotations(cls) for cls in value.__mro__):
            return "it is gone"
        value = getattr(value, member, None)
    if arguments is None or isinstance(value, EnumType):  # an enum's signature is Python's, and changes with it
        return None
    by_position, _, by_name = (re.findall(r"\w+", part) for part in arguments.partition("*"))
    signature = inspect.signature(value)
    try:
        named = signature.bind(**{each: each for each in (*by_position, *by_name)})
        placed = signature.bind(*by_position, **{each: each for each in by_name})
    except TypeError as error:
        return str(error)
    return None if named.arguments == placed.arguments else "the order of its arguments has changed"


@pytest.mark.parametrize("names", LISTS, ids=lambda path: path.stem)
def test_no_public_name_is_lost(names: Path) -> None:
    lines = names.read_text().splitlines()
    assert lines
    assert {line: why for line in lines if (why := what_broke(line))} == {}


def test_each_state_with_a_kit_has_a_list() -> None:
    kits = Path(__file__).with_name("compat").glob("*/check")
    assert {kit.parent.name for kit in kits} == {path.stem for path in LISTS}


@pytest.mark.parametrize(
    "line",
    [
        "capsize.gone:name",
        "capsize.adapter:Gone",
        "capsize.adapter:System.gone",
        "capsize.adapter:System.client(self, node)",
        "capsize.adapter:System.client(self, process, node)",
        "capsize.adapter:System.client(self, node, process, *, gone)",
    ],
)
def test_a_break_is_noticed(line: str) -> None:
    assert what_broke(line)
