"""Find the methods that read, write, delete and compare-and-set a key, and write the client's lines for them."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from google.protobuf.descriptor import Descriptor, FieldDescriptor, MethodDescriptor

from capsize.cli.scaffold.grpc.arguments import CLIENT_IDS, REQUEST_ID, TEXTS, is_integer, units_per_second
from capsize.cli.scaffold.grpc.fields import FieldPath, Filled, dict_code, find_field, other_fields, own_field
from capsize.cli.scaffold.grpc.methods import snake_case, why_switched_off

READS = ("get", "read", "range", "lookup", "fetch", "load", "query")
WRITES = ("put", "set", "write", "store", "upsert", "save", "put_append")
DELETE = re.compile(r"(kv_)?(delete|del|remove|erase)(_(key|value|entry|item))?")
CAS = re.compile(r"(kv_)?(cas|(compare|cmp|check|test)_(and_)?(swap|set))(_(key|value))?")
KEYS = ("key", "k", "name", "path", "id")
VALUES = ("value", "val", "v", "data", "payload", "content", "result")
OLD_VALUES = ("expected_value", "old_value", "prev_value", "previous_value", "expected", "expect", "old", "from")
NEW_VALUES = ("new_value", "new", "desired", "to", *VALUES)
FLAGS = ("swapped", "matched", "deleted", "found", "existed", "succeeded", "success", "applied", "updated", "ok")
"""Fields that may say whether a comparison held, or a deleted key was there."""
FOUND_VALUES = ("current_value", "current", "actual_value", "actual", "previous", *OLD_VALUES, *VALUES)
LIFETIME = re.compile(r"(ttl|time_to_live|lifetime|expires?_(in|after))(_[a-z]+)?")
"""Other names of this kind, such as `expiry`, may stand for a point in time."""
LIFETIME_S, UNITLESS_LIFETIME = 86_400, 10_000_000
"""Both outlast a test, the second one as seconds and as milliseconds."""
REMARKS = ("description", "comment", "note", "label", "tag", "metadata")
SHORT_NUMBERS = (FieldDescriptor.CPPTYPE_INT32, FieldDescriptor.CPPTYPE_UINT32)


@dataclass(slots=True)
class KeyAccess:
    """The methods that seem to act on a key, as lines of the client. Fields are named as Method.field."""

    methods: dict[str, MethodDescriptor] = field(default_factory=dict[str, MethodDescriptor])
    """By the operations that the client has."""
    requests: str = ""
    results: str = ""
    answer_fields: dict[str, list[str]] = field(default_factory=dict[str, list[str]])
    """For an operation, the fields of its reply that hold its answer, and so report no refusal."""
    unsent: list[str] = field(default_factory=list[str])
    unread: list[str] = field(default_factory=list[str])
    """The other fields of the replies."""
    optional: list[str] = field(default_factory=list[str])
    """The fields that only some writes set."""
    unclear_cas: MethodDescriptor | None = None
    """A compare-and-set that is left as a comment: its reply does not tell a mismatch from a refusal."""


def find_key_access(methods: Mapping[str, MethodDescriptor]) -> KeyAccess | None:
    """Return how to act on a key, if one service reads and writes it with methods of the usual names and fields."""
    allowed = {name: method for name, method in methods.items() if not why_switched_off(method)}
    for write in _named(allowed, WRITES):
        service = allowed[write].containing_service.full_name
        own = {name: each for name, each in allowed.items() if each.containing_service.full_name == service}
        key, value = (find_field(own[write].input_type, names) for names in (KEYS, VALUES))
        for read in _named(own, READS):
            read_key = find_field(own[read].input_type, KEYS)
            result = find_field(own[read].output_type, VALUES, in_lists=True)
            if key and value and read_key and result:
                access = KeyAccess(results=_result_code(result))
                _add_write(access, write, own[write], key, value)
                _add(access, "read", read, own[read], [_key(read_key)], [result])
                _add_delete(access, own)
                _add_cas(access, own, value[-1])
                access.requests = _ids_code(access) + access.requests
                return access
    return None


def _add(
    access: KeyAccess,
    f: str,
    name: str,
    method: MethodDescriptor,
    fields: Sequence[Filled],
    answers: Sequence[FieldPath],
    optional: Sequence[Filled] = (),
) -> None:
    fields = [*fields, *_request_ids(method.input_type)]
    access.methods[f] = method
    if optional:
        access.requests += f'    if f == "{f}" and zlib.crc32(str(value).encode()) % 4 == 0:  # with optional fields\n'
        access.requests += f'        return "{name}", {dict_code([*fields, *optional])}\n'
    access.requests += _request_code(f, name, fields)
    access.unsent += other_fields(method.name, method.input_type, [path for path, _ in (*fields, *optional)])
    access.unread += other_fields(method.name, method.output_type, answers)


def _request_code(f: str, name: str, fields: Sequence[Filled]) -> str:
    return f'    if f == "{f}":\n        return "{name}", {dict_code(fields)}\n'


def _add_write(access: KeyAccess, name: str, method: MethodDescriptor, key: FieldPath, value: FieldPath) -> None:
    messages = {(): method.input_type, value[:-1]: value[-1].containing_type}
    optional: list[Filled] = [
        ((*outer, each), code)
        for outer, message in messages.items()
        if message is not None
        for each in message.fields
        if (code := _harmless_value(each))
    ]
    access.optional = [".".join([method.name, *(step.name for step in path)]) for path, _ in optional]
    access.requests += (
        "    # A value is a number or a text.\n" if value[-1].type in TEXTS else "    # 0 means absent.\n"
    )
    _add(access, "write", name, method, [_key(key), _stored(value, "value")], [], optional)


def _harmless_value(optional: FieldDescriptor) -> str | None:
    """Return the code of a value that changes no answer during a test; None if the field has none."""
    words = snake_case(optional.name)
    if optional.is_repeated or (optional.containing_oneof and len(optional.containing_oneof.fields) > 1):
        return None
    if words in REMARKS and optional.type in TEXTS:
        return '"capsize"'
    if not LIFETIME.fullmatch(words):
        return None
    if optional.message_type is not None and optional.message_type.full_name == "google.protobuf.Duration":
        return f'"{LIFETIME_S}s"'
    number = max(LIFETIME_S * units_per_second(words), UNITLESS_LIFETIME)
    return str(number) if is_integer(optional) and (number < 2**31 or optional.cpp_type not in SHORT_NUMBERS) else None


def _add_delete(access: KeyAccess, methods: Mapping[str, MethodDescriptor]) -> None:
    for name, method in methods.items():
        if DELETE.fullmatch(snake_case(method.name)) and (key := find_field(method.input_type, KEYS)):
            flag = _answer_flag(access, method.output_type)
            if flag is not None:
                access.answer_fields["delete"] = [flag.name]
            _add(access, "delete", name, method, [_key(key)], [(flag,)] if flag else [])
            return


def _add_cas(access: KeyAccess, methods: Mapping[str, MethodDescriptor], value: FieldDescriptor) -> None:
    for name, method in methods.items():
        key, old, new = (find_field(method.input_type, names) for names in (KEYS, OLD_VALUES, NEW_VALUES))
        if not (CAS.fullmatch(snake_case(method.name)) and key and old and new):
            continue
        if not old[-1].type == new[-1].type == value.type:  # it compares a version
            continue
        fields = [_key(key), _stored(old, "value[0]"), _stored(new, "value[1]")]
        if (flag := _answer_flag(access, method.output_type)) is None:
            code = _request_code("cas", name, [*fields, *_request_ids(method.input_type)])
            access.requests += re.sub(r"(?m)^    ", "    # ", code)
            access.results += '    # if f == "cas":\n    #     return True  # or False, if the key had another value\n'
            access.unclear_cas = method
            return
        answers = [flag, *filter(None, [own_field(method.output_type, FOUND_VALUES)])]
        access.answer_fields["cas"] = [each.name for each in answers]
        access.results += f'    if f == "cas":\n        return bool(reply["{flag.name}"])\n'
        _add(access, "cas", name, method, fields, [(each,) for each in answers])
        return


def _answer_flag(access: KeyAccess, reply: Descriptor) -> FieldDescriptor | None:
    """Return the flag with an operation's own answer. One that a write's reply has, too, may report a refusal."""
    of_write = {snake_case(each.name) for each in access.methods["write"].output_type.fields}
    flag = own_field(reply, [name for name in FLAGS if name not in of_write])
    return flag if flag is not None and flag.type == flag.TYPE_BOOL else None


def _named(methods: Mapping[str, MethodDescriptor], verbs: Sequence[str]) -> list[str]:
    """Return the methods with one of these verbs in their names, the plainest first."""
    names = {name: snake_case(method.name) for name, method in methods.items()}
    exact = [name for verb in verbs for name, words in names.items() if words == verb]
    partial = [name for verb in verbs for name, words in names.items() if verb in words.split("_")]
    return exact + [name for name in partial if not re.search(r"(^|_)(and|or|if|nx|all|compare)(_|$)", names[name])]


def _key(path: FieldPath) -> Filled:
    return path, "str(key)" if path[-1].type in TEXTS else "zlib.crc32(str(key).encode()) >> 1"


def _stored(path: FieldPath, value: str) -> Filled:
    return path, f"json.dumps({value})" if path[-1].type in TEXTS else f"{value} + 1"


def id_fields(request: Descriptor) -> tuple[list[FieldDescriptor], list[FieldDescriptor]]:
    """Return the fields that name a client, and those that number or name its request."""
    fields = [each for each in request.fields if not each.is_repeated and (each.type in TEXTS or is_integer(each))]
    clients = [each for each in fields if snake_case(each.name) in CLIENT_IDS]
    return clients, [each for each in fields if REQUEST_ID.search(snake_case(each.name))]


def _request_ids(request: Descriptor) -> list[Filled]:
    """A server that drops repeated requests would take all for one if their ids were left empty."""
    clients, numbers = id_fields(request)
    filled: list[Filled] = []
    for each in (*clients, *numbers):
        code = "client" if each in clients else "seq" if clients else "client + seq"
        if each.type in TEXTS:
            code = f"str({code})"
        elif each.cpp_type in SHORT_NUMBERS:
            code = f"({code}) % 2**31" if " " in code else f"{code} % 2**31"
        filled.append(((each,), code))
    return filled


def _ids_code(access: KeyAccess) -> str:
    """Return the line that names the client and its request, if a request needs that."""
    fields = [each for method in access.methods.values() for group in id_fields(method.input_type) for each in group]
    if not fields:
        return ""
    clock = "time.monotonic_ns()" + (" // 100_000" if any(each.cpp_type in SHORT_NUMBERS for each in fields) else "")
    return f'    client, seq = (request_id["client"], request_id["seq"]) if request_id else (os.getpid(), {clock})\n'


def _result_code(path: FieldPath) -> str:
    code, present = "reply", list[str]()
    for step in path:
        code += f'["{step.name}"]'
        present.append(code)
        if step.is_repeated:
            code += "[0]"
    value = f"json.loads({code})" if path[-1].type in TEXTS else f"{code} - 1"
    return f'    if f == "read" and {" and ".join(present)}:\n        return {value}\n'
