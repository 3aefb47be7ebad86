"""Optional hooks as requests to a client: {"f": "remove_member", "value": "n3"}. `declarations` defines their form."""

from __future__ import annotations

import contextlib
import functools
import json
import tempfile
import threading
from collections.abc import Callable
from pathlib import Path
from types import NoneType
from typing import Any, Protocol

from capsize.cluster.loading.declarations import REQUESTS, Hook
from capsize.cluster.loading.guard import WITHIN_S
from capsize.cluster.loading.typed_values import WrongValueError, convert
from capsize.cluster.node import Node
from capsize.cluster.protocols.json_lines import ProgramClient
from capsize.cluster.system import NodeStatus, System
from capsize.errors import AdapterError, DefiniteError

STATUS_S = 1.0
MAX_TIMEOUTS = 3
USUAL_S = 10.0
SHARE = 0.8
"""The part of a hook's time limit that the answer may take; the rest is for starting the client."""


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
        self._status_clients: dict[str, HookClient] = {}
        self._timeouts: dict[str, int] = {}
        """Node that was asked for its status -> how many of the last requests timed out."""
        self._lock = threading.Lock()

    def call(self, hook: Hook, arguments: tuple[Any, ...]) -> Any:
        """Send the request for one call of `hook`, and return the answer as the hook's result."""
        node, value = hook.address(self._system, arguments)
        if hook.name == "status":
            return self._status(node)
        client = self._connect(node)
        client.timeout_s = SHARE * WITHIN_S.get(hook.name, USUAL_S)
        with contextlib.closing(client):
            if hook.name == "dump_log":
                result = _dump_log(client, node)
            else:
                client.open()
                result = client.request(hook.request, value)
        if hook.result is NoneType:
            return None
        try:
            return convert(result, hook.result, "result")
        except WrongValueError as error:
            raise AdapterError(f"{self._system.name}: in the answer of {node.name} to {hook.name}, {error}") from None

    def _status(self, node: Node) -> NodeStatus:
        """Request the status. capsize polls several times a second, and starting a client may take longer than that.

        So the client is kept until it has an error. A program may be too slow `MAX_TIMEOUTS` times in a row.
        """
        with self._lock:
            kept = self._status_clients.pop(node.name, None)
        if kept is None and node.name in self._timeouts and not node.process().alive:
            raise DefiniteError(f"{node.name} is not running")
        timeouts, self._timeouts[node.name] = self._timeouts.get(node.name, 0), 0
        client = kept or self._connect(node)
        try:
            if kept is None:
                client.timeout_s = STATUS_S
                client.open()
            status = self._parse_status(node, client.request("status"))
        except BaseException as error:
            if isinstance(error, TimeoutError) and isinstance(kept, ProgramClient) and timeouts + 1 < MAX_TIMEOUTS:
                self._timeouts[node.name] = timeouts + 1
                self._keep(node, client)
            else:
                client.close()
            raise
        self._keep(node, client)
        return status

    def _keep(self, node: Node, client: HookClient) -> None:
        with self._lock:
            spare, self._status_clients[node.name] = self._status_clients.get(node.name), client
        if spare is not None:
            spare.close()

    def _parse_status(self, node: Node, result: Any) -> NodeStatus:
        """Unknown fields are ignored, so that a client can pass on the server's own status."""
        name = self._system.name
        if not isinstance(result, dict):
            shown = json.dumps(result)
            raise AdapterError(f"{name}: {shown} is not a valid answer to status; expected ok with an object as result")
        if "role" not in result:
            raise AdapterError(f"{name}: the client's answer to status has no role; got {json.dumps(result)}")
        fields: dict[str, Any] = {key: result[key] for key in NodeStatus.__dataclass_fields__ if key in result}
        fields.pop("observations", None)  # only monitors make these; a server's status may use the name otherwise
        fields["node"] = node.name
        if isinstance(fields["role"], str):
            fields["role"] = fields["role"].lower()  # many servers write "Leader"
        return NodeStatus(**fields)


def _dump_log(client: HookClient, node: Node) -> Any:
    """The node is stopped, so the client cannot connect to it. It gets the path of a copy of the data instead."""
    with tempfile.TemporaryDirectory(prefix="capsize-data-") as folder:
        copy = Path(folder) / "data"
        node.download(node.data_dir, copy)
        with contextlib.suppress(DefiniteError):
            client.open()
        return client.request("dump_log", str(copy))


def requested(name: str) -> Callable[..., Any]:
    """Return a method that sends the hook `name` through the `hook_requests` of its system."""

    @functools.wraps(getattr(System, name))
    def method(system: Any, *arguments: Any) -> Any:
        return system.hook_requests.call(REQUESTS[name], arguments)

    return method
