"""Write a Spec class without bodies for the unary methods of a project's services."""

import keyword
from collections import Counter
from collections.abc import Collection, Sequence

from google.protobuf.descriptor import MethodDescriptor
from google.protobuf.descriptor_pb2 import MethodOptions

from capsize.checker.spec.definition import RESERVED, Spec
from capsize.cli.scaffold.grpc.arguments import Argument, arguments_of
from capsize.cli.scaffold.grpc.methods import fields_within, is_named_like_query, snake_case, why_switched_off

IMPORTED = ("command", "query", "seen", "unique")
MAX_LINE = 120
HEAD = '''"""(3) YOUR SERVER'S OPERATIONS: write @query where a method changes nothing. Remove what does not belong.

The methods have no bodies, so capsize checks that all nodes agree, and that the state survives restarts.
Give them bodies, and it checks every answer. More: docs/how-to/test-a-grpc-server.md
"""

from capsize.spec import {imports}


class {name}(Spec, one_state=True):
    """{services}."""
'''


def python_names(methods: Sequence[MethodDescriptor]) -> dict[str, MethodDescriptor]:
    """Return the methods by their names in the class. An ambiguous or reserved name begins with that of its service."""
    uses = Counter(snake_case(method.name) for method in methods)
    named: dict[str, MethodDescriptor] = {}
    for method in methods:
        name = snake_case(method.name)
        is_reserved = keyword.iskeyword(name) or name in (*RESERVED, *IMPORTED, "range") or hasattr(Spec, name)
        if is_reserved or uses[name] > 1:
            name = f"{snake_case(method.containing_service.name)}_{name}"
        if name in named:
            name = snake_case(method.full_name.replace(".", "_"))
        named[name] = method
    return named


def is_declared_query(method: MethodDescriptor, http_gets: Collection[str]) -> bool:
    """Return whether the .proto file says that a method changes nothing. A name is no proof: think of GetNextId."""
    is_http_get = f"{method.containing_service.name}.{method.name}" in http_gets
    return is_http_get or method.GetOptions().idempotency_level == MethodOptions.NO_SIDE_EFFECTS


def spec_text(name: str, methods: dict[str, MethodDescriptor], http_gets: Collection[str]) -> str:
    """Return the file with the class `name`. Methods that are switched off come last, as comments."""
    arguments = _arguments(methods, http_gets)
    active: list[str] = []
    switched_off: list[str] = []
    for each, method in methods.items():
        lines = _method_lines(each, method, arguments[each], is_declared=is_declared_query(method, http_gets))
        if reason := why_switched_off(method):
            switched_off += ["", f"# Switched off: {reason}.", *(f"# {line}" for line in lines)]
        else:
            active += ["", *lines]
    body = "".join(f"    {line}\n" if line else "\n" for line in (*active, *switched_off))
    imports = [each for each in IMPORTED if each in ("command", "query") or f"{each}(" in body]
    services = dict.fromkeys(method.containing_service.full_name for method in methods.values())
    return HEAD.format(imports=", ".join(["Spec", *imports]), name=name, services=", ".join(services)) + body


def open_fields(methods: dict[str, MethodDescriptor], http_gets: Collection[str]) -> tuple[list[str], list[str]]:
    """Return the fields that the class leaves empty, and those whose values it makes up, as Method.field."""
    unsent: list[str] = []
    made_up: list[str] = []
    for name, arguments in _arguments(methods, http_gets).items():
        method = methods[name]
        if why_switched_off(method):
            continue
        code = " ".join(f'"{each.name}": {each.values}' for each in arguments if each.values)
        for path, _ in fields_within(method.input_type):
            *outer, is_sent = (f'"{field.name}":' in code for field in path)
            if all(outer) and not is_sent:
                unsent.append(".".join([method.name, *(field.name for field in path)]))
        made_up += [f"{method.name}.{each.name}" for each in arguments if each.values and "seen(" not in each.values]
    return unsent, made_up


def _arguments(methods: dict[str, MethodDescriptor], http_gets: Collection[str]) -> dict[str, Sequence[Argument]]:
    queries = {
        name for name, each in methods.items() if is_declared_query(each, http_gets) or is_named_like_query(each)
    }
    commands = {name: each for name, each in methods.items() if name not in queries and not why_switched_off(each)}
    return {name: arguments_of(each, is_query=name in queries, commands=commands) for name, each in methods.items()}


def _method_lines(
    name: str, method: MethodDescriptor, arguments: Sequence[Argument], *, is_declared: bool
) -> list[str]:
    sent = sorted((each for each in arguments if each.values), key=lambda each: each.is_optional)
    keywords = [f"{_parameter(each.name)}={each.values}" for each in sent]
    parameters = ["self", *(_parameter(each.name) + ("=None" if each.is_optional else "") for each in sent)]
    decorator = "@query" if is_declared else "@command"
    lines = _call(decorator, keywords, "") if keywords else [decorator]
    if is_named_like_query(method) and not is_declared:
        lines[0] += "  # a query?"
    if unsent := [each.name for each in arguments if not each.values]:
        lines.insert(0, f"# not sent: {', '.join(unsent)}")
    return [*lines, *_call(f"def {name}", parameters, ": ...")]


def _call(head: str, items: Sequence[str], tail: str) -> list[str]:
    line = f"{head}({', '.join(items)}){tail}"
    return [line] if len(line) <= MAX_LINE - 20 else [f"{head}(", *(f"    {item}," for item in items), f"){tail}"]


def _parameter(field: str) -> str:
    """The client removes the _ again. A field must not take the place of a decorator's option."""
    return f"{field}_" if keyword.iskeyword(field) or field in ("self", "local", "ignore") else field
