"""Find the method with which a node says whether it leads."""

import re
from collections.abc import Mapping
from dataclasses import dataclass

from google.protobuf.descriptor import Descriptor, MethodDescriptor

from capsize.cli.scaffold.grpc.arguments import is_integer
from capsize.cli.scaffold.grpc.fields import own_field
from capsize.cli.scaffold.grpc.methods import snake_case

NAME = re.compile(r"(get_|is_)?((raft|node|server|cluster)_)?(status|state|stats|info|metrics|role|leader)")
NUMBERS = {
    "term": ("term", "current_term", "raft_term"),
    "commit_index": ("commit_index", "committed_index"),
    "applied_index": ("applied_index", "last_applied", "last_applied_index"),
    "last_index": ("last_index", "last_log_index"),
    "base_index": ("base_index", "last_included_index"),
}
"""Field of capsize's status -> the names that mean the same in every Raft."""


@dataclass(frozen=True, slots=True)
class Status:
    """The method for the hook `status`."""

    name: str
    """Its name in the client."""
    code: str
    """The body of `status_of`."""


def find_status(methods: Mapping[str, MethodDescriptor]) -> Status | None:
    """Return the first method that takes no arguments, is named like a status, and answers with a role."""
    for name, method in methods.items():
        reply = method.output_type
        if NAME.fullmatch(snake_case(method.name)) and not method.input_type.fields and (role := _role_code(reply)):
            items = [f'"role": {role}']
            for key, names in NUMBERS.items():
                if (field := own_field(reply, names)) and is_integer(field):
                    items.append(f'"{key}": reply["{field.name}"]')
            return Status(name, "".join(["    return {\n", *(f"        {item},\n" for item in items), "    }\n"]))
    return None


def _role_code(reply: Descriptor) -> str | None:
    if (flag := own_field(reply, ("is_leader", "leader"))) and flag.type == flag.TYPE_BOOL:
        return f'"leader" if reply["{flag.name}"] else "follower"'
    if (role := own_field(reply, ("role", "raft_role", "raft_state", "node_state", "state"))) is None:
        return None
    has_leader = role.enum_type is not None and any("leader" in each.name.lower() for each in role.enum_type.values)
    if not has_leader and role.type != role.TYPE_STRING:
        return None
    return f'[*re.findall("(?<!not_)leader|candidate|learner", str(reply["{role.name}"]).lower()), "follower"][0]'
