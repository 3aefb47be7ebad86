"""Choose the server stream that the client follows for `watch`, and the fields that hold its revisions."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from google.protobuf.descriptor import FieldDescriptor, MethodDescriptor

from capsize.cli.scaffold.grpc.arguments import is_integer
from capsize.cli.scaffold.grpc.methods import fields_within, own_message, snake_case, why_switched_off

REQUEST = """\
    if f == "watch":  # `value` is the first revision that capsize wants
        return f, {{{fields}}}
"""
UNFILLED_EVENTS = '    raise NotImplementedError("fill in events_of, and the watch in request_for, in client.py")\n'


@dataclass(frozen=True, slots=True)
class Watch:
    """A stream, the lines of the client that follow it, and what the user must know about them."""

    method: MethodDescriptor
    request: str
    events: str
    note: str
    unsent: tuple[str, ...] = ()


def find_watch(methods: Sequence[MethodDescriptor]) -> Watch | None:
    """Return the first server stream that can start at a revision, else any; None if there is none."""
    streams = [each for each in methods if each.server_streaming and not each.client_streaming]
    streams = [each for each in streams if not why_switched_off(each)]
    for method in streams:
        for start, revision in _revision_fields(method):
            first = "value - 1" if "after" in _words(start) else "value"
            note = (
                f"if the class emits events, the client follows {method.name} from {start.name}, and takes "
                f"{'.'.join(field.name for field in revision)} as an event's revision; check events_of in the client"
            )
            unsent = tuple(f"{method.name}.{each.name}" for each in method.input_type.fields if each != start)
            request = REQUEST.format(fields=f'"{start.name}": {first}')
            return Watch(method, request, _events_code(method, revision), note, unsent)
    if not streams:
        return None
    note = f"{streams[0].name} shows no revision to start from; if the class emits events, fill in events_of"
    return Watch(streams[0], REQUEST.format(fields=""), UNFILLED_EVENTS, note)


def _revision_fields(method: MethodDescriptor) -> Iterator[tuple[FieldDescriptor, tuple[FieldDescriptor, ...]]]:
    """Yield the numbers of the request and of the reply that share a word, such as from_index and index.

    Those with equal names come last, because they may name the object. An event's own number comes before its batch's.
    """
    starts = [field for field in method.input_type.fields if is_integer(field) and not field.is_repeated]
    paths = [path for path, field in fields_within(method.output_type) if is_integer(field) and not field.is_repeated]
    pairs = [(start, path) for start in starts for path in paths if not any(each.is_repeated for each in path[1:])]
    pairs.sort(key=lambda pair: (pair[0].name == pair[1][-1].name, not pair[1][0].is_repeated))
    yield from ((start, path) for start, path in pairs if len(pairs) == 1 or _words(start) & _words(path[-1]))


def _words(field: FieldDescriptor) -> set[str]:
    return set(snake_case(field.name).split("_"))


def _events_code(method: MethodDescriptor, revision: Sequence[FieldDescriptor]) -> str:
    def taken_from(name: str, path: Sequence[FieldDescriptor]) -> str:
        return name + "".join(f'["{field.name}"]' for field in path[:-1]) + f'.pop("{path[-1].name}")'

    if revision[0].is_repeated:
        return f'    return [[{taken_from("event", revision[1:])}, event] for event in message["{revision[0].name}"]]\n'
    batches = [field.name for field in method.output_type.fields if field.is_repeated and own_message(field)]
    events = f'[[revision, event] for event in message["{batches[0]}"]]' if batches else "[[revision, message]]"
    return f"    revision = {taken_from('message', revision)}\n    return {events}\n"
