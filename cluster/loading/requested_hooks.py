"""Optional hooks as requests to a client: {"f": "remove_member", "value": "n3"}. `declarations` defines their form."""

import contextlib
import functools
import json
import tempfile
import threading
import time
from collections.abc import Callable, Generator, Mapping
from pathlib import Path
from types import NoneType
from typing import Any, Protocol

from capsize.cluster.hook_table import HOOK_TABLE
from capsize.cluster.loading.declarations import REQUESTS, Hook
from capsize.cluster.loading.guard import limit_s
from capsize.cluster.loading.typed_values import WrongValueError, convert
from capsize.cluster.node import Node
from capsize.cluster.protocols.json_lines import NotKnown, ProgramClient
from capsize.cluster.protocols.program_pool import PooledClient
from capsize.cluster.system import GroupStatus, NodeStatus, System
from capsize.errors import AdapterError, DefiniteError
from capsize.supervisor import SupervisedThread

STATUS_S = 1.0
MAX_TIMEOUTS = 3
IDLE_S = 10.0
"""Without a status for this long, the run is over: a hunt must not keep the clients of all its runs."""
SHARE = 0.8
"""The part of a hook's time limit that the answer may take; the rest is for starting the client."""
QUESTIONS = ("members", "learners", "replica")
"""These hooks change nothing. So they are first tried with a short timeout, which any idle program can serve."""


class HookClient(Protocol):
    """A client that can send other requests than operations."""

    timeout_s: float

    def open(self) -> None: ...

    def request(self, f: str, value: Any = None) -> Any:
        """Return the result; raises DefiniteError if the request was refused."""
        ...

    def close(self) -> None: ...


class HookRequests:
    """Sends the hooks of `system` through the clients that `connect` makes."""

    def __init__(self, system: System, connect: Callable[[Node], HookClient]) -> None:
        self._system = system
        self._connect = connect
        self._kept: dict[tuple[str, str], HookClient] = {}
        """(hook, node) -> the open client of a hook that is called often."""
        self._timeouts: dict[str, int] = {}
        """Node that was asked for its status -> how many of the last requests timed out."""
        self._lock = threading.Lock()
        self._kept_at_s: float | None = None
        """When a kept client was last used; None if none is kept."""

    def call(self, hook: Hook, arguments: tuple[Any, ...]) -> Any:
        """Send the request for one call of `hook`, and return the answer as the hook's result."""
        if hook.name in WITH_FILES:
            with tempfile.TemporaryDirectory(prefix="capsize-data-") as folder:
                return WITH_FILES[hook.name](functools.partial(self._send, hook), Path(folder), *arguments)
        node, value = hook.address(self._system, arguments)
        if hook.name == "group_of":  # there are many keys, so its client is kept
            with self._kept_client(hook.name, node) as client:
                result = client.request(hook.request, value)
            return self._parse_result(hook, node, result)
        if hook.name in QUESTIONS and isinstance(self._connect(node), PooledClient):
            with contextlib.suppress(OSError, DefiniteError, NotKnown):
                return self._send(hook, node, value, STATUS_S)
        return self._status(node) if hook.name == "status" else self._send(hook, node, value)

    def _send(self, hook: Hook, node: Node, value: Any, timeout_s: float | None = None) -> Any:
        client = self._connect(node)
        client.timeout_s = timeout_s or SHARE * limit_s(self._system, hook.name)
        with contextlib.closing(client):
            try:
                client.open()
            except DefiniteError:
                if not HOOK_TABLE[hook.name].node_stopped:
                    raise
            result = client.request(hook.request, value)
        return self._parse_result(hook, node, result)

    def _parse_result(self, hook: Hook, node: Node, result: Any) -> Any:
        if hook.result in (NoneType, bytes):
            return None
        try:
            return convert(result, hook.result, "result")
        except WrongValueError as error:
            raise AdapterError(f"{self._system.name}: in the answer of {node.name} to {hook.name}, {error}") from None

    def _status(self, node: Node) -> NodeStatus:
        """Request the status. capsize polls several times a second, and starting a client may take longer than that.

        So the client is kept until it has an error. A program may be too slow `MAX_TIMEOUTS` times in a row.
        """
        is_kept = ("status", node.name) in self._kept
        if not is_kept and node.name in self._timeouts and not node.process().alive:
            raise DefiniteError(f"{node.name} is not running")
        timeouts, self._timeouts[node.name] = self._timeouts.get(node.name, 0), 0
        with self._kept_client("status", node) as client:
            try:
                return self._parse_status(node, client.request("status"))
            except TimeoutError as error:
                if not (is_kept and isinstance(client, ProgramClient) and timeouts + 1 < MAX_TIMEOUTS):
                    raise
                self._timeouts[node.name], timeout = timeouts + 1, error
        raise timeout  # outside the block, so that the program is kept

    @contextlib.contextmanager
    def _kept_client(self, hook: str, node: Node) -> Generator[HookClient]:
        """Provide the open client of a hook that is called often. It is kept unless the block raises."""
        with self._lock:
            kept = self._kept.pop((hook, node.name), None)
        client = kept or self._connect(node)
        try:
            if kept is None:
                client.timeout_s = STATUS_S
                client.open()
            yield client
        except BaseException:
            client.close()
            raise

        with self._lock:
            spare, self._kept[hook, node.name] = self._kept.get((hook, node.name)), client
            if self._kept_at_s is None:
                SupervisedThread("status clients", self._close_when_idle).start()
            self._kept_at_s = time.monotonic()
        if spare is not None:
            spare.close()

    def _close_when_idle(self) -> None:
        while True:
            with self._lock:
                left_s = (self._kept_at_s or 0.0) + IDLE_S - time.monotonic()
                if left_s <= 0:
                    self._kept_at_s = None
                    break
            time.sleep(left_s)
        self.close_idle()

    def close_idle(self) -> None:
        """Close the clients that are kept for the next request."""
        with self._lock:
            idle, self._kept = self._kept, {}
        for client in idle.values():
            client.close()

    def _parse_status(self, node: Node, result: Any) -> NodeStatus:
        """Unknown fields are ignored, so that a client can pass on the server's own status."""
        name = self._system.name
        if not isinstance(result, dict):
            shown = json.dumps(result)
            raise AdapterError(f"{name}: {shown} is not a valid answer to status; expected ok with an object as result")
        if "role" in result:  # then `groups` may be the server's own field, with another meaning
            return NodeStatus(**_status_fields(NodeStatus, node, result))
        if "groups" not in result:
            raise AdapterError(f"{name}: the client's answer to status has no role; got {json.dumps(result)}")
        groups = result["groups"]
        if not isinstance(groups, dict) or not all(isinstance(each, dict) for each in groups.values()):
            shown = json.dumps(groups)[:200]
            raise AdapterError(f"{name}: in the answer to status, groups is {shown}; expected an object of objects")
        statuses = {group: GroupStatus(**_status_fields(GroupStatus, node, each)) for group, each in groups.items()}
        return NodeStatus(node.name, wrong=result.get("wrong") or "", groups=statuses)


def _status_fields(kind: type[NodeStatus], node: Node, answer: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments of `kind` in a client's answer."""
    fields = {key: answer[key] for key in kind.__dataclass_fields__ if answer.get(key) is not None}
    fields.pop("observations", None)  # only monitors make these; a server's status may use the name otherwise
    fields.pop("groups", None)
    fields["node"] = node.name
    if isinstance(fields.get("role"), str):
        fields["role"] = fields["role"].lower()  # many servers write "Leader"
    return fields


Send = Callable[[Node, Any], Any]
"""Sends the request of a hook, with this value, to the client of a node, and returns the result."""


def _dump_log(send: Send, folder: Path, node: Node) -> Any:
    node.download(node.data_dir, folder / "data")
    return send(node, str(folder / "data"))


def _force_alone(send: Send, folder: Path, node: Node) -> None:
    with _editing_data(node, folder) as data:
        send(node, str(data))


def _backup(send: Send, folder: Path, node: Node) -> bytes:
    file = folder / "backup"
    send(node, str(file))
    if not file.is_file():
        raise AdapterError(f"the client of {node.name} answered backup, but did not write the file in its value")
    return file.read_bytes()


def _restore(send: Send, folder: Path, node: Node, backup: bytes) -> None:
    file = folder / "backup"
    file.write_bytes(backup)
    if node.process().alive:
        send(node, {"backup": str(file), "data": None})
        return
    with _editing_data(node, folder) as data:
        send(node, {"backup": str(file), "data": str(data)})


@contextlib.contextmanager
def _editing_data(node: Node, folder: Path) -> Generator[Path]:
    """Provide a copy of the stopped node's data, and replace the data by it afterwards."""
    copy = folder / "data"
    node.download(node.data_dir, copy)
    yield copy
    node.wipe()
    node.upload(copy, node.data_dir)
    node.run(["sh", "-c", 'find "$0" -exec sync {} +', node.data_dir])  # a later power loss must not take it away


WITH_FILES: Mapping[str, Callable[..., Any]] = {
    "dump_log": _dump_log,
    "force_alone": _force_alone,
    "backup": _backup,
    "restore": _restore,
}
"""Hooks whose requests name files on this machine, where the client runs: a backup, or a copy of a node's data."""


def requested(name: str) -> Callable[..., Any]:
    """Return a method that sends the hook `name` through the `hook_requests` of its system."""

    @functools.wraps(getattr(System, name))
    def method(system: Any, *arguments: Any) -> Any:
        return system.hook_requests.call(REQUESTS[name], arguments)

    return method
