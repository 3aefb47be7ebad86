"""Fill in the gRPC client: its methods, how it reads and writes a key, and how it follows a stream."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass

from google.protobuf.descriptor import Descriptor, FieldDescriptor, MethodDescriptor

from capsize.cli.scaffold.clients import TEMPLATES
from capsize.cli.scaffold.grpc.arguments import CLIENT_IDS, REQUEST_ID, TEXTS, is_integer
from capsize.cli.scaffold.grpc.methods import fields_within, snake_case, why_switched_off
from capsize.cli.scaffold.grpc.watch import Watch
from capsize.cli.scaffold.operations import fit_operations

FieldPath = tuple[FieldDescriptor, ...]

READS = ("get", "read", "range", "lookup", "fetch", "load", "query")
WRITES = ("put", "set", "write", "store", "upsert", "save", "put_append")
KEYS = ("key", "k", "name", "path", "id")
VALUES = ("value", "val", "v", "data", "payload", "content", "result")
WATCH_PART = re.compile(r"^ *# @IF WATCH@\n(.*?)^ *# @END WATCH@\n", re.MULTILINE | re.DOTALL)
UNFILLED = """\
    # if f == "read":
    #     return "get", {"key": str(key)}
    # if f == "write":  # a value is a number or a text
    #     return "put", {"key": str(key), "value": json.dumps(value)}
"""
UNFILLED_RESULT = """\
    # if f == "read":
    #     return json.loads(reply["value"] or "null")
"""


@dataclass(frozen=True, slots=True)
class KeyAccess:
    """The methods that seem to read and to write a key, as lines of the client."""

    read: str
    write: str
    requests: str
    results: str
    unsent: tuple[str, ...]
    """The fields of the two requests that stay empty, as Method.field."""
    unread: tuple[str, ...]
    """The fields of their replies beside the value."""


def client_text(
    methods: dict[str, MethodDescriptor], access: KeyAccess | None, watch: Watch | None, *, spec: bool
) -> str:
    """Return the client for these methods, by their names in the class."""
    if watch:
        methods = methods | {"watch": watch.method}
    rows = [f'    "{name}": "{each.containing_service.full_name}/{each.name}",\n' for name, each in methods.items()]
    words = {
        "import time\n": "import time\nimport zlib\n",
        "    # @METHODS@\n": "".join(rows),
        "    # @REQUESTS@\n": access.requests if access else UNFILLED,
        "    # @RESULTS@\n": access.results if access else UNFILLED_RESULT,
        "    # @WATCH_REQUEST@\n": watch.request if watch else "",
        "    return []  # @EVENTS@\n": watch.events if watch else "",
    }
    text = fit_operations((TEMPLATES / "grpc_client.py").read_text(), spec=spec)
    text = WATCH_PART.sub(r"\1" if watch else "", text)
    for mark, value in words.items():
        text = text.replace(mark, value)
    for module in re.findall(r"^import (\w+)$", text, re.MULTILINE):
        if not re.search(rf"\b{module}\.\w", text):
            text = text.replace(f"import {module}\n", "")
    return text


def find_key_access(methods: dict[str, MethodDescriptor]) -> KeyAccess | None:
    """Return how to read and write a key, if one service has methods with the usual names and fields."""
    for write in _named(methods, WRITES):
        request = methods[write].input_type
        key, value = _find(request, KEYS), _find(request, VALUES)
        for read in _named(methods, READS):
            if methods[read].containing_service.full_name != methods[write].containing_service.full_name:
                continue
            read_key = _find(methods[read].input_type, KEYS)
            result = _find(methods[read].output_type, VALUES, in_lists=True)
            if key and value and read_key and result:
                stored = "json.dumps(value)" if value[-1].type in TEXTS else "value + 1"
                remark = "a value is a number or a text" if value[-1].type in TEXTS else "0 means that it is absent"
                fields = [(key, _key_code(key)), (value, stored), *_request_ids(request)]
                read_fields = [(read_key, _key_code(read_key)), *_request_ids(methods[read].input_type)]
                requests = (
                    f'    if f == "read":\n        return "{read}", {_dict_code(read_fields)}\n'
                    f'    if f == "write":  # {remark}\n        return "{write}", {_dict_code(fields)}\n'
                )
                reader, writer = methods[read], methods[write]
                unsent = _other_fields(writer.name, request, [path for path, _ in fields])
                unsent += _other_fields(reader.name, reader.input_type, [path for path, _ in read_fields])
                unread = _other_fields(writer.name, writer.output_type, [])
                unread += _other_fields(reader.name, reader.output_type, [result])
                return KeyAccess(read, write, requests, _result_code(result), unsent, unread)
    return None


def _other_fields(method: str, message: Descriptor, used: Sequence[FieldPath]) -> tuple[str, ...]:
    """Return the outermost fields that are on none of the `used` paths."""
    touched = {(), *(path[:length] for path in used for length in range(1, len(path) + 1))}
    paths = [path for path, _ in fields_within(message) if path not in touched and path[:-1] in touched]
    return tuple(".".join([method, *(field.name for field in path)]) for path in paths)


def _named(methods: dict[str, MethodDescriptor], verbs: Sequence[str]) -> list[str]:
    """Return the methods with one of these verbs in their names, the plainest first."""
    names = {name: snake_case(method.name) for name, method in methods.items() if not why_switched_off(method)}
    exact = [name for verb in verbs for name, words in names.items() if words == verb]
    partial = [name for verb in verbs for name, words in names.items() if verb in words.split("_")]
    return exact + [name for name in partial if not re.search(r"(^|_)(and|or|if|nx|all|compare)(_|$)", names[name])]


def _find(message: Descriptor, names: Sequence[str], *, in_lists: bool = False) -> FieldPath | None:
    paths = [
        path
        for path, field in fields_within(message)
        if (field.type in TEXTS or is_integer(field))
        and not field.is_repeated
        and (in_lists or not any(step.is_repeated for step in path))
    ]
    return next((path for name in names for path in paths if snake_case(path[-1].name) == name), None)


def _key_code(path: FieldPath) -> str:
    return "str(key)" if path[-1].type in TEXTS else "zlib.crc32(str(key).encode()) >> 1"


def _request_ids(request: Descriptor) -> list[tuple[FieldPath, str]]:
    """A server that drops repeated requests would take all for one if their ids were left empty."""
    codes: list[tuple[FieldPath, str]] = []
    for field in request.fields:
        words = snake_case(field.name)
        if field.is_repeated or not (field.type in TEXTS or is_integer(field)):
            continue
        if words in CLIENT_IDS:
            code = "os.getpid()"
        elif REQUEST_ID.search(words):
            is_short = field.cpp_type in (field.CPPTYPE_INT32, field.CPPTYPE_UINT32)
            code = "time.monotonic_ns() // 100_000 % 2**31" if is_short else "time.monotonic_ns()"
        else:
            continue
        codes.append(((field,), f"str({code})" if field.type in TEXTS else code))
    return codes


def _dict_code(fields: Sequence[tuple[FieldPath, str]]) -> str:
    items: list[str] = []
    for name in dict.fromkeys(path[0].name for path, _ in fields):
        inner = [(path[1:], code) for path, code in fields if path[0].name == name]
        items.append(f'"{name}": {_dict_code(inner) if inner[0][0] else inner[0][1]}')
    return f"{{{', '.join(items)}}}"


def _result_code(path: FieldPath) -> str:
    code, present = "reply", list[str]()
    for field in path:
        code += f'["{field.name}"]'
        present.append(code)
        if field.is_repeated:
            code += "[0]"
    value = f"json.loads({code})" if path[-1].type in TEXTS else f"{code} - 1"
    return f'    if f == "read" and {" and ".join(present)}:\n        return {value}\n'
