"""The clients of the workloads `etcd-leases` and `etcd-auth`: a method for each operation of their classes."""

import base64
from collections.abc import Callable, Mapping
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.node import Node
from capsize.cluster.protocols.http_client import HttpStatusError
from capsize.cluster.protocols.revisions import nothing_written_yet
from capsize.cluster.systems.etcd.client import raise_if_definite
from capsize.cluster.systems.etcd.gateway import NO_LOGIN, Gateway, encode, reason_of, send
from capsize.history.operation import Invocation, Reply, freeze, thaw

REFUSALS = frozenset(
    {
        "lease already exists",
        "requested lease not found",
        "key not found",
        "user name already exists",
        "user name not found",
        "role name already exists",
        "role name not found",
        "role is not granted to the user",
        "permission is not granted to the role",
        "permission denied",
    }
)
"""Errors that follow from the replicated state. They are answers, which the classes predict."""
OLD_REVISION = ("revision of auth store is old", "revision in header is old")
"""Some user or role changed while the request was on its way, so etcd rejected it."""
WRONG_LOGIN = "authentication failed, invalid user ID or password"
TRY_AGAIN = "try again"


class SpecClient(Client):
    """Base of both. All names of an object begin with its number, which keeps the objects independent."""

    def __init__(self, node: Node, gateway: Gateway, opened: Callable[[], None]) -> None:
        self._node = node
        self._gateway = gateway
        self._opened = opened
        self._prefix = ""

    def open(self) -> None:
        self._opened()

    def invoke(self, op: Invocation) -> Reply:
        self._prefix = f"{op.key}/"
        try:
            result = getattr(self, op.f)(**thaw(op.value))
        except HttpStatusError as error:
            reason = reason_of(error)
            if reason in REFUSALS:
                result = {"error": reason}
            elif reason in OLD_REVISION:
                result = TRY_AGAIN
            else:
                raise_if_definite(error)
                raise
        return Reply(freeze(result), {"served_by": self._node.name})

    def _post(self, path: str, **body: object) -> Any:
        return self._gateway.post(self._node, path, body, timeout_s=self.timeout_s)

    def _range(self, key: str) -> dict[str, str]:
        """Return the fields of a request that name one key of the object, or all of them for `*`."""
        if key == "*":
            return {"key": encode(self._prefix), "range_end": encode(self._prefix + "~")}
        return {"key": encode(self._prefix + key)}

    def _key(self, encoded: str) -> str:
        return _decode(encoded).removeprefix(self._prefix) or "*"

    def _entries(self, *, serializable: bool) -> dict[str, Mapping[str, str]]:
        answer = self._post("kv/range", **self._range("*"), serializable=serializable)
        return {self._key(entry["key"]): entry for entry in answer.get("kvs", ())}


class LeasesClient(SpecClient):
    """The client of `etcd-leases`."""

    def grant(self, ttl: int, lease: int = 0) -> dict[str, int]:
        return {"lease": int(self._post("lease/grant", TTL=str(ttl), ID=str(lease))["ID"])}

    def revoke(self, lease: int) -> None:
        self._post("lease/revoke", ID=str(lease))

    def put(self, key: str, value: str, lease: int = 0) -> object:
        self._post("kv/put", **self._range(key), value=encode(value), lease=str(lease))
        return None

    def update(self, key: str, value: str) -> None:
        self._post("kv/put", **self._range(key), value=encode(value), ignore_lease=True)

    def delete(self, key: str) -> int:
        return int(self._post("kv/deleterange", **self._range(key)).get("deleted", 0))

    def read_keys(self, *, serializable: bool = False) -> dict[str, object]:
        return {
            key: {"value": _decode(entry["value"]), "lease": int(entry.get("lease", 0)) or None}
            for key, entry in self._entries(serializable=serializable).items()
        }

    def local_keys(self) -> dict[str, object]:
        return self.read_keys(serializable=True)

    def list_leases(self) -> list[int]:
        return sorted(int(lease["ID"]) for lease in self._post("lease/leases").get("leases", ()))

    def time_to_live(self, lease: int) -> dict[str, object] | None:
        answer = self._post("lease/timetolive", ID=str(lease), keys=True)
        if "grantedTTL" not in answer:
            return None
        return {"granted": int(answer["grantedTTL"]), "keys": sorted(map(self._key, answer.get("keys", ())))}


class AuthClient(SpecClient):
    """The client of `etcd-auth`. The first one enables authentication."""

    def open(self) -> None:
        super().open()
        with nothing_written_yet(NO_LOGIN):
            self._gateway.enable_auth(self._node, self.timeout_s)

    def add_user(self, user: str, password: str) -> None:
        self._post("auth/user/add", name=self._prefix + user, password=password)

    def change_password(self, user: str, password: str) -> None:
        self._post("auth/user/changepw", name=self._prefix + user, password=password)

    def delete_user(self, user: str) -> None:
        self._post("auth/user/delete", name=self._prefix + user)

    def add_role(self, role: str) -> None:
        self._post("auth/role/add", name=self._prefix + role)

    def delete_role(self, role: str) -> None:
        self._post("auth/role/delete", role=self._prefix + role)

    def grant_role(self, user: str, role: str) -> None:
        self._post("auth/user/grant", user=self._prefix + user, role=self._prefix + role)

    def revoke_role(self, user: str, role: str) -> None:
        self._post("auth/user/revoke", name=self._prefix + user, role=self._prefix + role)

    def grant_permission(self, role: str, keys: str, access: str) -> None:
        self._post("auth/role/grant", name=self._prefix + role, perm={**self._range(keys), "permType": access})

    def revoke_permission(self, role: str, keys: str) -> None:
        self._post("auth/role/revoke", role=self._prefix + role, **self._range(keys))

    def put(self, key: str, value: str) -> None:
        self._post("kv/put", **self._range(key), value=encode(value))

    def put_as(self, user: str, password: str, key: str, value: str) -> str | None:
        with nothing_written_yet(NO_LOGIN):
            token = self._token(user, password)
        if token is None:
            return TRY_AGAIN
        send(self._node, "kv/put", {**self._range(key), "value": encode(value)}, self.timeout_s, token)
        return None

    def get_user(self, user: str) -> list[str]:
        roles = self._post("auth/user/get", name=self._prefix + user).get("roles", ())
        return [role.removeprefix(self._prefix) for role in roles]

    def get_role(self, role: str) -> dict[str, str]:
        permissions = self._post("auth/role/get", role=self._prefix + role).get("perm", ())
        return {self._key(permission["key"]): permission.get("permType", "READ") for permission in permissions}

    def read_keys(self) -> dict[str, str]:
        return {key: _decode(entry["value"]) for key, entry in self._entries(serializable=False).items()}

    def log_in(self, user: str, password: str) -> bool:
        return self._token(user, password) is not None

    def _token(self, user: str, password: str) -> str | None:
        """Log in, and return the token; None if etcd rejects the name or the password."""
        login = {"name": self._prefix + user, "password": password}
        try:
            return str(send(self._node, "auth/authenticate", login, self.timeout_s)["token"])
        except HttpStatusError as error:
            if reason_of(error) != WRONG_LOGIN:
                raise
            return None


SPEC_CLIENTS: Mapping[str, type[SpecClient]] = {"etcd-leases": LeasesClient, "etcd-auth": AuthClient}


def _decode(encoded: str) -> str:
    return base64.b64decode(encoded).decode()
