"""Requests to etcd's JSON gateway that keep working after a workload has enabled authentication."""

import base64
import contextlib
import threading
from dataclasses import dataclass, field
from typing import Any

from capsize.cluster.node import Node
from capsize.cluster.protocols.http_client import HttpClient, HttpStatusError
from capsize.cluster.protocols.revisions import nothing_written_yet

ROOT = {"name": "root", "password": "capsize"}
ENABLING: tuple[tuple[str, dict[str, Any]], ...] = (
    ("auth/user/add", ROOT),
    ("auth/role/add", {"name": "root"}),
    ("auth/user/grant", {"user": "root", "role": "root"}),
    ("auth/enable", {}),
)
DONE_BEFORE = ("user name already exists", "role name already exists", "user name is empty", "user name not found")
"""Answers to a step of `ENABLING` that an earlier attempt took. The last two mean that etcd demands a login."""
INVALID_TOKEN = "invalid auth token"
NO_LOGIN = "could not log in"


@dataclass
class Gateway:
    """Sends requests to the members of one cluster; as the user root once authentication is enabled."""

    is_auth_enabled: bool = False
    _tokens: dict[str, str] = field(default_factory=dict[str, str])
    """Node -> root's token there."""
    _enabling: threading.Lock = field(default_factory=threading.Lock, compare=False)

    def enable_auth(self, node: Node, timeout_s: float) -> None:
        """Create root and enable authentication, once for the cluster. After an error it can be called again."""
        with self._enabling:
            if self.is_auth_enabled:
                return
            for path, body in ENABLING:
                try:
                    send(node, path, body, timeout_s)
                except HttpStatusError as error:
                    if reason_of(error) not in DONE_BEFORE:
                        raise
            self.is_auth_enabled = True

    def forget_logins(self) -> None:
        """Log in anew from now on. Call it when the cluster goes back to an earlier state.

        A token names the index of its login, and a member waits until it has applied that index before it checks the
        token. So a token from a lost future gets no answer at all.
        """
        self._tokens.clear()

    def post(self, node: Node, path: str, body: object, *, timeout_s: float = 1.0) -> Any:
        """Return the answer to a request. A member forgets its tokens when it restarts; then root logs in again."""
        if not self.is_auth_enabled:
            return send(node, path, body, timeout_s)
        if token := self._tokens.get(node.name):
            try:
                return send(node, path, body, timeout_s, token)
            except HttpStatusError as error:
                if reason_of(error) != INVALID_TOKEN:  # etcd checks the token before it proposes anything
                    raise
        with nothing_written_yet(NO_LOGIN):
            token = self._tokens[node.name] = send(node, "auth/authenticate", ROOT, timeout_s)["token"]
        return send(node, path, body, timeout_s, token)


def send(node: Node, path: str, body: object, timeout_s: float, token: str | None = None) -> Any:
    """Send one request to `/v3/path` over a new connection, and return its answer."""
    headers = None if token is None else {"Authorization": token}
    with contextlib.closing(HttpClient(node.reach("client"), timeout_s=timeout_s, headers=headers)) as http:
        return http.post(f"/v3/{path}", body)


def reason_of(error: HttpStatusError) -> str:
    """Return etcd's message without the name of its package, which differs between releases.

    >>> reason_of(HttpStatusError(400, {"code": 9, "message": "etcdserver: lease already exists"}))
    'lease already exists'
    """
    message = error.body.get("message", "") if isinstance(error.body, dict) else error.body
    return str(message).rpartition(": ")[2]


def encode(text: str) -> str:
    """Return a key or a value as the gateway takes it."""
    return base64.b64encode(text.encode()).decode()
