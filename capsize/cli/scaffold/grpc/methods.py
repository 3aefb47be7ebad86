"""Sort a project's gRPC methods by their names and requests: for clients, for Raft's peers, or for administrators.

These are guesses. They only decide which requests the generated files offer.
"""

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from google.protobuf.descriptor import Descriptor, FieldDescriptor, MethodDescriptor

PEER_METHOD = re.compile(
    r"request_(pre_)?votes?|pre_vote|append_entr(y|ies)|install_(full_)?snapshot|timeout_now|raft_(message|msg)"
    r"|^(forward|propagate|replicate)(_|$)"
)
PEER_SERVICE = re.compile(r"(^|_)(peers?|transport|internal|inner|replication|gossip)(_|$)")
RAFT_SERVICE = re.compile(r"raft|consensus|paxos")
PEER_METHOD_OF_RAFT = re.compile(r"(^|_)(vote|heart_?beat|step|snapshot|send|messages?|msg|read_index)(_|$)")
PEER_FIELD = re.compile(r"leader|candidate|^(prev|last)_(log|included)|^entries$|^vote|^from$|commit")
ADMIN_SERVICE = re.compile(r"(^|_)(admin|cluster|maintenance|membership|management|debug|health|auth|control)(_|$)")
ADMIN_METHOD = re.compile(
    r"(^|_)(peers?|(non_?)?voters?|learners?|leader(ship)?|cluster|raft|snapshots?|backup|shut_?down|bootstrap"
    r"|compact(ion)?|defragment|downgrade|reconfigure|(conf|config)_change|change_config(uration)?|membership)(_|$)"
    r"|^(add|remove|delete|promote|demote|list|get|join|leave)_(members?|nodes?|servers?|replicas?)$"
    r"|^members?(_|$)|^(join|leave|restore|stop|restart|kill|crash|pause|resume|isolate|partition|disconnect|drain)"
    r"(_(node|server|process))?$"
    r"|^(get_)?((node|server)_)?(status|metrics|ping|version|info)$|^(get_)?(node|server)(_stat[es])?$"
    r"|^(health|liveness|readiness|ready)(_?check)?$"
)
STOPS = r"stop|kill|exit|quit|terminate|halt|die|crash|panic|abort|suicide|shut_?down|power_?off|reboot|restart"
STOPS_SERVER = re.compile(
    rf"^((force|graceful|simulate|trigger|request|do)_)?({STOPS})(_(node|server|process|replica|service|self|now))?$"
    rf"|^(node|server|process|replica)_({STOPS})$"
)
MAY_STOP_SERVER = re.compile(rf"(^|_)({STOPS}|close|destroy|disable|pause|suspend|freeze|sleep|offline)(_|$)")
"""These words also fit an application, as in StopJob or CloseAccount."""
INNER_METHOD = re.compile(r"^(on_)?(apply|commit|replay)_(entry|entries|logs?|log_entr(y|ies)|committed)$|^on_apply$")
INNER_SERVICE = re.compile(r"(^|_)(state_?machine|fsm|r?sm|wal|log_stor(e|age)|applier)(_|$)")
MAY_BE_INNER_METHOD = re.compile(
    r"(^|_)(apply|fsm|state_machine|checkpoint|restore|recover|replay|(de)?serialize)(_|$)"
    r"|^(save|load|set|install|reset)_state$"
)
LOG_POSITION = re.compile(r"^(log|raft|entry|commit|applied|last_applied)_(index|id)$")
NODE_STATE = re.compile(r"^(current_)?term$|^(is_leader|role|commit_index)$")
ADDRESS = re.compile(r"(^|_)(addr|address|url|uri|host|hostname|endpoint|port|ip|peer)(e?s)?(_|$)")
QUERY = re.compile(
    r"(^|_)(get|read|list|range|scan|find|search|lookup|query|describe|show|inspect|peek|count|exists|has|contains"
    r"|stats|status|info|size|len|length|balance|keys|dump|fetch)(_|$)"
)
MAX_DEPTH = 3
"""How deep requests are searched and filled. A message may contain itself."""


def snake_case(name: str) -> str:
    """Return a name in lower case, with _ between its words.

    >>> [snake_case(name) for name in ("HashKV", "peerURLs", "TTLSeconds", "item_id")]
    ['hash_kv', 'peer_urls', 'ttl_seconds', 'item_id']
    """
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z]{2})", "_", name).lower()


def is_named_like_peer_method(service: str, method: str) -> bool:
    """Return whether the names alone show that only Raft's nodes call a method."""
    service, method = snake_case(service), snake_case(method)
    if PEER_METHOD.search(method) or PEER_SERVICE.search(service):
        return True
    return bool(RAFT_SERVICE.search(service) and PEER_METHOD_OF_RAFT.search(method))


def is_for_peers(method: MethodDescriptor) -> bool:
    """Return whether only Raft's nodes call a method. One service may have such methods beside those for clients."""
    if is_named_like_peer_method(method.containing_service.name, method.name):
        return True
    fields = [field for _, field in fields_within(method.input_type)]
    types = [method.input_type, *(field.message_type for field in fields if field.message_type)]
    imported = [each.full_name for each in types if each.file.package != method.containing_service.file.package]
    if any(re.search(r"(^|[._])e?raftpb[._]", name) for name in imported):  # from etcd's or TiKV's library
        return True
    names = {snake_case(field.name) for field in fields}
    return not names.isdisjoint({"term", "vote"}) and any(PEER_FIELD.search(name) for name in names - {"vote"})


def why_switched_off(method: MethodDescriptor) -> str | None:
    """Return why generated requests for a method could break the cluster, or reach another machine."""
    for path, field in fields_within(method.input_type):
        if ADDRESS.search(snake_case(field.name)):
            return f"it takes an address ({'.'.join(each.name for each in path)})"
        if "term" in snake_case(field.name).split("_") and field.cpp_type != field.CPPTYPE_STRING:
            return f"it takes a term ({'.'.join(each.name for each in path)}), so it seems to be for Raft's nodes"
    if STOPS_SERVER.search(snake_case(method.name)):
        return "it seems to stop the server"
    if INNER_METHOD.search(snake_case(method.name)):
        return "it seems to change the state machine past the log"
    if ADMIN_SERVICE.search(snake_case(method.containing_service.name)) or ADMIN_METHOD.search(snake_case(method.name)):
        return "it seems to administer the cluster, or to describe a node"
    if not method.input_type.fields and any(NODE_STATE.search(snake_case(f.name)) for f in method.output_type.fields):
        return "it seems to describe a node"
    return None


def why_doubtful(method: MethodDescriptor) -> str | None:
    """Return why a method may not be for clients, although too little speaks against it to switch it off."""
    name, service = snake_case(method.name), method.containing_service
    if MAY_STOP_SERVER.search(name):
        return "they may stop the server"
    takes_position = any(LOG_POSITION.search(snake_case(field.name)) for _, field in fields_within(method.input_type))
    is_beside_inner = any(INNER_METHOD.search(snake_case(each.name)) for each in service.methods)
    is_in_inner_service = is_beside_inner or INNER_SERVICE.search(snake_case(service.name))
    if MAY_BE_INNER_METHOD.search(name) or takes_position or is_in_inner_service:
        return "they may belong to the state machine's inner interface, past the log"
    if RAFT_SERVICE.search(service.name.lower()) or any(map(is_for_peers, service.methods)):
        return "their service seems to be Raft's own"
    return None


def is_named_like_query(method: MethodDescriptor) -> bool:
    """Return whether the name suggests that a method changes nothing."""
    name = snake_case(method.name)
    return QUERY.search(name) is not None and not re.search(r"(^|_)(and|or|set|put|add|delete|remove|update)_", name)


def fields_within(message: Descriptor) -> Iterator[tuple[tuple[FieldDescriptor, ...], FieldDescriptor]]:
    """Yield each field with the fields that lead to it, itself included. The outer ones come first."""
    level: list[tuple[FieldDescriptor, ...]] = [(field,) for field in message.fields]
    for _ in range(MAX_DEPTH):
        yield from ((path, path[-1]) for path in level)
        level = [(*path, field) for path in level if (inner := own_message(path[-1])) for field in inner.fields]


def own_message(field: FieldDescriptor) -> Descriptor | None:
    """Return the type of a field that holds messages, unless it is a map or one of protobuf's well-known types."""
    message = field.message_type
    if message is None or message.GetOptions().map_entry or message.full_name.startswith("google.protobuf."):
        return None
    return message
