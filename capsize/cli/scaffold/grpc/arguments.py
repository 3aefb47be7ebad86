"""Propose values for the fields of a request, as keywords of a Spec's decorators."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from google.protobuf.descriptor import Descriptor, FieldDescriptor, MethodDescriptor

from capsize.cli.scaffold.grpc.methods import MAX_DEPTH, fields_within, own_message, snake_case

NAMES = ("a", "b", "c")
NUMBERS = (1, 2, 3)
LONG_S = 3600
"""A lifetime that outlasts a run: without a model, state that expires would look lost."""
MAX_REQUIRED = 3
"""In a request with more fields, most are options, and all of them at once would hardly be valid."""
IDENTITY = re.compile(r"(^|_)(key|name|id|path|queue|topic|bucket|namespace|table|account|owner|user)s?$")
PAYLOAD = re.compile(r"(^|_)(value|val|data|payload|body|text|message|content)$")
REQUEST_ID = re.compile(r"^(request|req|command|cmd|op|operation)_id$|^(seq|sequence|serial)(_|$)|idempotency|nonce")
CLIENT_IDS = ("client_id", "clientid", "clerk_id")
LIFETIME = re.compile(r"(^|_)(ttl|duration|lifetime|expir\w*|visibility_timeout|lease_time(out)?)(_|$)")
ESSENTIAL = (IDENTITY, PAYLOAD, REQUEST_ID, LIFETIME)
PAGE_SIZE = re.compile(r"^(limit|page_size|max_(results|items|count|entries))$")
NEVER_SENT = re.compile(r"(^|_)(timeout|deadline|wait|delay|page_token|cursor)(_|$)|_at$")
"""They make the server wait or depend on its clock, or need a value that only it knows."""
TEXTS = (FieldDescriptor.TYPE_STRING, FieldDescriptor.TYPE_BYTES)
FRACTIONS = (FieldDescriptor.TYPE_FLOAT, FieldDescriptor.TYPE_DOUBLE)


@dataclass(frozen=True, slots=True)
class Argument:
    """A field of a request, or a oneof."""

    name: str
    values: str | None
    """Python code; None if it is not sent."""
    is_optional: bool = False


def arguments_of(
    method: MethodDescriptor, *, is_query: bool, commands: dict[str, MethodDescriptor]
) -> Sequence[Argument]:
    """Return all arguments of a method. `commands`, by their names in the class, may answer ids that it needs."""
    message = method.input_type
    if message.full_name.startswith("google.protobuf."):
        return [Argument("value", _code(_examples(message.fields[0], 1)))] if _is_wrapper(message) else []
    groups = _alternatives(message)
    arguments: list[Argument] = []
    for position, (name, fields) in enumerate(groups.items()):
        field, words = fields[0], snake_case(name)
        if field.name != name:
            options = [{each.name: value} for each in fields for value in _examples(each, 1)[:2]]
            arguments.append(Argument(name, _code(options)))
            continue
        is_essential = (
            position == 0
            or field.is_required
            or (field.type != field.TYPE_BOOL and any(each.search(words) for each in ESSENTIAL))
        )
        is_option = not is_essential and (len(groups) > MAX_REQUIRED or field.type == field.TYPE_BOOL)
        if is_query and PAGE_SIZE.search(words) and is_integer(field):
            arguments.append(Argument(name, "[100]"))
        elif is_query and (is_option or (PAYLOAD.search(words) and position > 0)):
            arguments.append(Argument(name, None))
        else:
            arguments.append(Argument(name, _values(method, field, is_query, commands), is_option))
    return arguments


def _values(
    method: MethodDescriptor, field: FieldDescriptor, is_query: bool, commands: dict[str, MethodDescriptor]
) -> str | None:
    words = snake_case(field.name)
    if not field.is_repeated and (field.type in TEXTS or is_integer(field)):
        # If clients shared a session, the server would drop each request that another one overtakes.
        is_numbered = any(REQUEST_ID.search(snake_case(each.name)) for each in method.input_type.fields)
        if (
            REQUEST_ID.search(words)
            or (is_numbered and words in CLIENT_IDS)
            or (PAYLOAD.search(words) and not is_query)
        ):
            return "unique()" if is_integer(field) else 'unique("v{}")'
        if sources := _sources(method, field, commands):
            return sources[0] if len(sources) == 1 else f"[{', '.join(sources)}]"
    return _code(_examples(field, 1))


def _sources(method: MethodDescriptor, field: FieldDescriptor, commands: dict[str, MethodDescriptor]) -> list[str]:
    """Return a `seen` for each command that answers this id without taking it: there the server chooses it."""
    words = snake_case(field.name)
    if not re.search(r"(^|_)(id|token|handle|receipt)$", words):
        return []

    def is_same_id(other: FieldDescriptor) -> bool:
        name = snake_case(other.name)
        with_type = f"{snake_case(other.containing_type.name)}_{name}" if other.containing_type else name
        return other.type == field.type and (words in (name, with_type) or (words == "id" and name.endswith("_id")))

    found: list[tuple[int, str]] = []
    for name, command in commands.items():
        if command is method or any(is_same_id(each) for _, each in fields_within(command.input_type)):
            continue
        for path, each in fields_within(command.output_type):
            is_about_nodes = re.search(r"leader|node|member|cluster|request", snake_case(each.name))
            if is_same_id(each) and not is_about_nodes and (command.input_type.fields or not path[0].is_repeated):
                found.append((len(path), ".".join([name, *(step.name for step in path)])))
                break
    return [f'seen("{source}")' for depth, source in found if depth == min(found)[0]]


def _examples(field: FieldDescriptor, depth: int) -> list[Any]:
    """Return a few JSON values for a field; none if it should not be sent."""
    message = field.message_type
    if message is not None and message.GetOptions().map_entry:
        keys, values = (_examples(each, depth) for each in message.fields)
        return [{str(key).lower(): value} for key, value in zip(keys, values, strict=False)]
    items = _items(field, depth)
    return [items[:1], items[1:]] if field.is_repeated and items else items


def _items(field: FieldDescriptor, depth: int) -> list[Any]:
    words, message = snake_case(field.name), field.message_type
    is_lifetime = LIFETIME.search(words) is not None and not words.endswith("_at")
    if NEVER_SENT.search(words) and not is_lifetime and not field.is_required:
        return []
    if inner := own_message(field):
        return _messages(inner, depth + 1) if depth < MAX_DEPTH else []
    if message is not None:
        if _is_wrapper(message):
            return _items(message.fields[0], depth)
        known: dict[str, list[Any]] = {
            "Duration": [f"{LONG_S}s"],
            "Empty": [{}],
            "Struct": [{name: 1} for name in NAMES],
            "Value": list(NAMES),
        }
        return known.get(message.name, [])
    if field.enum_type is not None:
        names = [value.name for value in field.enum_type.values]
        return [name for name in names if not re.search("UNSPECIFIED|UNKNOWN|INVALID", name.upper())] or names
    if field.type == field.TYPE_BOOL:
        return [True, False]
    if field.type in TEXTS:
        return list(NAMES)
    if is_lifetime:
        return [LONG_S * units_per_second(words)]
    return [0.5, 2.0] if field.type in FRACTIONS else list(NUMBERS)


def units_per_second(words: str) -> int:
    """Return how many of the unit that ends a field's name make a second; 1 if it names none."""
    units = {"ms|millis|milliseconds": 10**3, "us|micros|microseconds": 10**6, "ns|nanos|nanoseconds": 10**9}
    return next((number for unit, number in units.items() if re.search(f"_({unit})$", words)), 1)


def _messages(message: Descriptor, depth: int) -> list[Any]:
    """Return a few messages, which together have every field of a oneof."""
    groups = list(_alternatives(message).values())
    if len(groups) > 2 * MAX_REQUIRED:
        groups = [each for at, each in enumerate(groups) if at < MAX_REQUIRED or each[0].is_required]
    examples: list[Any] = []
    for number in range(max(len(NAMES), *map(len, groups), 0)):
        example: dict[str, Any] = {}
        for fields in groups:
            field = fields[number % len(fields)]
            if values := _examples(field, depth):
                example[field.name] = values[number % len(values)]
        if example not in examples:
            examples.append(example)
    return examples


def _alternatives(message: Descriptor) -> dict[str, list[FieldDescriptor]]:
    """Return each oneof with its fields, and each other field alone. protoc makes a oneof of an optional field, too."""
    groups: dict[str, list[FieldDescriptor]] = {}
    for field in message.fields:
        oneof = field.containing_oneof
        groups.setdefault(oneof.name if oneof and len(oneof.fields) > 1 else field.name, []).append(field)
    return groups


def is_integer(field: FieldDescriptor) -> bool:
    """Return whether a field holds whole numbers."""
    return field.cpp_type in (field.CPPTYPE_INT32, field.CPPTYPE_INT64, field.CPPTYPE_UINT32, field.CPPTYPE_UINT64)


def _is_wrapper(message: Descriptor) -> bool:
    return message.file.name == "google/protobuf/wrappers.proto"


def _code(values: list[Any]) -> str | None:
    """Return Python code with double quotes. Names in .proto files have no quotes of their own."""
    return repr(values).replace("'", '"') if values else None
