"""Write the part of docs/reference/python.md that describes the names in `__all__`, from their docstrings."""

import ast
import inspect
import textwrap
from importlib import import_module
from itertools import pairwise
from pathlib import Path
from typing import Any, is_typeddict

from capsize import api

PAGE = Path(__file__).resolve().parent.parent / "docs" / "reference" / "python.md"
MARK = "<!-- tools/api_page.py writes the rest of this page from the code. -->\n"
WITH_A_PAGE = {
    "adapter": "[Hooks](hooks.md)",
    "spec": "[The Spec class](spec.md)",
    "workloads": "[Add a workload](../how-to/extend.md)",
    "nemesis": "[Add a fault](../how-to/extend.md)",
    "testing": "[Test from pytest](../how-to/pytest.md)",
    "checker.models": "[Models](models.md)",
    "checker.transactions": "[Transactions](transactions.md)",
    "history.logs": "[The log format](log-format.md#a-function-for-any-log)",
}
"""The modules for extending capsize that another page explains. This one only lists their names."""


def definition(value: Any) -> Any:
    """Return the syntax tree of a function or a class."""
    return ast.parse(textwrap.dedent(inspect.getsource(value))).body[0]


def summary(text: str | None) -> str:
    """Return the first paragraph of a docstring as the cell of a table."""
    return " ".join((text or "").split("\n\n")[0].split()).replace("|", "\\|")


def function_section(function: Any) -> str:
    """Return the signature of a function, as it is in the source, and its docstring."""
    tree = definition(function)
    lines = inspect.getsource(function).splitlines()[tree.lineno - 1 : tree.body[0].lineno - 1]  # without decorators
    return "\n".join(
        ["```text", "\n".join(lines).removeprefix("def ").removesuffix(":"), "```", "", inspect.getdoc(function)]
    )


def class_section(cls: type) -> str:
    """Return the docstring of a class and a table of its members. A member without a docstring is not public."""
    body = definition(cls).body
    if is_typeddict(cls):
        return "\n".join([inspect.getdoc(cls), "", "```text", *map(ast.unparse, body[1:]), "```"])
    rows: list[tuple[str, str]] = []
    for node, following in pairwise([*body, None]):
        if isinstance(node, ast.AnnAssign) and isinstance(following, ast.Expr):
            rows.append((f"{node.target.id}: {ast.unparse(node.annotation)}", following.value.value))
        elif isinstance(node, ast.FunctionDef) and not node.name.startswith("_") and ast.get_docstring(node):
            arguments = ", ".join(argument.arg for argument in node.args.args[1:])
            call = ":" if isinstance(vars(cls)[node.name], property) else f"({arguments}) ->"
            rows.append((f"{node.name}{call} {ast.unparse(node.returns)}", ast.get_docstring(node)))
    table = [
        "",
        "| member | meaning |",
        "|---|---|",
        *(f"| `{summary(name)}` | {summary(text)} |" for name, text in rows),
    ]
    return "\n".join([inspect.getdoc(cls), *(table if rows else ())])


def names_table() -> str:
    """Return a row for each module that has a page, with the names that it exports."""
    lines = ["`help()` describes each of these names.", "", "| module | names | see |", "|---|---|---|"]
    for name, link in WITH_A_PAGE.items():
        names = ", ".join(f"`{exported}`" for exported in import_module(f"capsize.{name}").__all__)
        lines.append(f"| `capsize.{name}` | {names} | {link} |")
    return "\n".join(lines)


def page() -> str:
    """Return the text of the page: what stands before the mark, and the sections."""
    values = {name: getattr(api, name) for name in api.__all__}
    parts = ["## Functions"]
    parts += [
        f"### `{name}`\n\n{function_section(value)}" for name, value in values.items() if inspect.isfunction(value)
    ]
    parts += ["## Classes"]
    parts += [f"### `{name}`\n\n{class_section(value)}" for name, value in values.items() if inspect.isclass(value)]
    parts += ["## Modules for extending capsize", names_table()]
    return PAGE.read_text(encoding="utf-8").partition(MARK)[0] + MARK + "\n" + "\n\n".join(parts) + "\n"


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
