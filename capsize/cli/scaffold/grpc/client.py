"""Fill in the gRPC client: its methods, how it reads and writes a key, and which replies report an error."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from google.protobuf.descriptor import Descriptor, FieldDescriptor, MethodDescriptor

from capsize.cli.scaffold.clients import TEMPLATES
from capsize.cli.scaffold.grpc.arguments import REQUEST_ID, TEXTS, is_integer
from capsize.cli.scaffold.grpc.methods import fields_within, snake_case, why_switched_off
from capsize.cli.scaffold.operations import fit_operations

FieldPath = tuple[FieldDescriptor, ...]

READS = ("get", "read", "range", "lookup", "fetch", "load", "query")
WRITES = ("put", "set", "write", "store", "upsert", "save", "put_append")
KEYS = ("key", "k", "name", "path", "id")
VALUES = ("value", "val", "v", "data", "payload", "content", "result")
SUCCESS = re.compile(r"^(is_)?(ok|success(ful)?|succeeded|leader)$")
FAILURE = re.compile(r"^(is_)?(wrong_leader|not_leader|redirect\w*|failed|error|err)$")
ERROR_TEXT = re.compile(r"^(err|error)(_(msg|message|text|code))?$|^redirect")
ERROR_NUMBER = re.compile(r"^((ret|return|result|status|err|error)_?)?code$|^(status|errno)$")
LEADER_HINT = re.compile(r"^leader_(hint|addr|address)$")
GOOD_CODE = re.compile(r"(^|_)(OK|SUCCESS|SUCCEEDED|NO_ERROR)$")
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


def client_text(methods: dict[str, MethodDescriptor], access: KeyAccess | None, *, spec: bool) -> str:
    """Return the client for these methods, by their names in the class."""
    rows = [f'    "{name}": "{each.containing_service.full_name}/{each.name}",\n' for name, each in methods.items()]
    used = [methods[access.read], methods[access.write]] if access else methods.values()
    tests = error_tests(each.output_type for each in used if not why_switched_off(each))
    expression = " or ".join(tests) or "False"
    if len(expression) > 100:
        expression = "(\n        " + "\n        or ".join(tests) + "\n    )"
    requests = access.requests if access else UNFILLED
    imports = "".join(
        f"import {module}\n" for module in ("time", "zlib") if f" {module}." in requests.replace("(", " ")
    )
    words = {
        "import sys\n": f"import sys\n{imports}",
        "    # @METHODS@\n": "".join(rows),
        "    # @REQUESTS@\n": requests,
        "    # @RESULTS@\n": access.results if access else UNFILLED_RESULT,
        "False  # @REPORTS_ERROR@": expression,
    }
    text = fit_operations((TEMPLATES / "grpc_client.py").read_text(), spec=spec)
    for mark, value in words.items():
        text = text.replace(mark, value)
    return text


def error_tests(replies: Iterable[Descriptor]) -> list[str]:
    """Return Python conditions on `reply`, for the fields with which these messages seem to report errors."""
    tests: list[str] = []
    for reply in replies:
        own = [test for path, _ in fields_within(reply) if (test := _error_test(path))]
        hints = [field.name for field in reply.fields if LEADER_HINT.search(snake_case(field.name))]
        tests += own or [f'reply.get("{name}")' for name in hints]
    return list(dict.fromkeys(tests))


def _error_test(path: FieldPath) -> str | None:
    field, words = path[-1], snake_case(path[-1].name)
    if field.is_repeated or len(path) > 2:
        return None
    value = f'reply.get("{field.name}")'
    if len(path) == 2:
        if path[0].is_repeated or snake_case(path[0].name) not in ("header", "status"):
            return None
        value = f'(reply.get("{path[0].name}") or {{}}).get("{field.name}")'
    if field.type == field.TYPE_BOOL:
        if SUCCESS.search(words):
            return f"{value} is False"
        return value if FAILURE.search(words) else None
    if field.enum_type is not None:
        names = [each.name for each in field.enum_type.values]
        good = [name for name in names if GOOD_CODE.search(snake_case(name).upper())]
        if not good and (ERROR_TEXT.search(words) or any("leader" in name.lower() for name in names[1:])):
            good = names[:1]
        bad = ", ".join(f'"{name}"' for name in names[1:] + names[:1] if name not in good and "UNSPECIFIED" not in name)
        return f"{value} in {{{bad}}}" if good and bad else None
    if is_integer(field) and ERROR_NUMBER.search(words):
        return f"{value} not in (None, 0, 200)"
    if ERROR_TEXT.search(words):
        return f'{value} not in (None, "", "OK")' if field.type in TEXTS else value
    return None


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
                return KeyAccess(read, write, requests, _result_code(result))
    return None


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
        if words in ("client_id", "clientid", "clerk_id"):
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
