"""Find fields of a message by their usual names, and write the code that fills them."""

from collections.abc import Sequence

from google.protobuf.descriptor import Descriptor, FieldDescriptor

from capsize.cli.scaffold.grpc.arguments import TEXTS, is_integer
from capsize.cli.scaffold.grpc.methods import fields_within, snake_case

FieldPath = tuple[FieldDescriptor, ...]
Filled = tuple[FieldPath, str]
"""A field of a request, and the code of its value."""


def find_field(message: Descriptor, names: Sequence[str], *, in_lists: bool = False) -> FieldPath | None:
    """Return the text or number with the earliest of these names, also in an inner message."""
    paths = [
        path
        for path, field in fields_within(message)
        if (field.type in TEXTS or is_integer(field))
        and not field.is_repeated
        and (in_lists or not any(step.is_repeated for step in path))
    ]
    return next((path for name in names for path in paths if snake_case(path[-1].name) == name), None)


def own_field(message: Descriptor, names: Sequence[str]) -> FieldDescriptor | None:
    """Return the message's own single field with the earliest of these names."""
    fields = {snake_case(field.name): field for field in message.fields if not field.is_repeated}
    return next((fields[name] for name in names if name in fields), None)


def other_fields(method: str, message: Descriptor, used: Sequence[FieldPath]) -> tuple[str, ...]:
    """Return the outermost fields that are on none of the `used` paths, as Method.field."""
    touched = {(), *(path[:length] for path in used for length in range(1, len(path) + 1))}
    paths = [path for path, _ in fields_within(message) if path not in touched and path[:-1] in touched]
    return tuple(".".join([method, *(field.name for field in path)]) for path in paths)


def dict_code(fields: Sequence[Filled]) -> str:
    """Return the code of a request with these fields."""
    items: list[str] = []
    for name in dict.fromkeys(path[0].name for path, _ in fields):
        inner = [(path[1:], code) for path, code in fields if path[0].name == name]
        items.append(f'"{name}": {dict_code(inner) if inner[0][0] else inner[0][1]}')
    return f"{{{', '.join(items)}}}"
