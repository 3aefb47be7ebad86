"""etcd's users, roles and permissions, as its API reference describes them. Authentication is enabled."""

from dataclasses import dataclass

from capsize.spec import Spec, command, query, unique

USERS = ["app", "backup"]
PASSWORDS = ["old", "new"]
ROLES = ["staff", "guest"]
KEYS = ["a", "b"]
ALL_KEYS = "*"
NO_USER = {"error": "user name not found"}
NO_ROLE = {"error": "role name not found"}
TRY_AGAIN = "try again"
"""etcd rejects a request for keys if any user or role changed while it was on its way."""


@dataclass
class User:
    """An account, with the names of its roles."""

    password: str
    roles: set[str]


class Auth(Spec):
    """Manage etcd's users and roles, and write keys with their permissions."""

    def __init__(self) -> None:
        self.users: dict[str, User] = {}
        self.roles: dict[str, dict[str, str]] = {}
        self.values: dict[str, str] = {}

    @command(user=USERS, password=PASSWORDS)
    def add_user(self, user: str, password: str) -> object:
        """Create a user without roles."""
        if user in self.users:
            return {"error": "user name already exists"}
        self.users[user] = User(password, set())
        return None

    @command(user=USERS, password=PASSWORDS, weight=0.3)
    def change_password(self, user: str, password: str) -> object:
        """Change a user's password."""
        if user not in self.users:
            return NO_USER
        self.users[user].password = password
        return None

    @command(user=USERS, weight=0.2)
    def delete_user(self, user: str) -> object:
        """Delete a user."""
        return NO_USER if self.users.pop(user, None) is None else None

    @command(role=ROLES)
    def add_role(self, role: str) -> object:
        """Create a role without permissions."""
        if role in self.roles:
            return {"error": "role name already exists"}
        self.roles[role] = {}
        return None

    @command(role=ROLES, weight=0.2)
    def delete_role(self, role: str) -> object:
        """Delete a role, and take it from all users."""
        if self.roles.pop(role, None) is None:
            return NO_ROLE
        for account in self.users.values():
            account.roles.discard(role)
        return None

    @command(user=USERS, role=ROLES)
    def grant_role(self, user: str, role: str) -> object:
        """Give a role to a user."""
        if user not in self.users:
            return NO_USER
        if role not in self.roles:
            return NO_ROLE
        self.users[user].roles.add(role)
        return None

    @command(user=USERS, role=ROLES, weight=0.3)
    def revoke_role(self, user: str, role: str) -> object:
        """Take a role from a user."""
        if user not in self.users:
            return NO_USER
        if role not in self.users[user].roles:
            return {"error": "role is not granted to the user"}
        self.users[user].roles.remove(role)
        return None

    @command(role=ROLES, keys=[*KEYS, ALL_KEYS], access=["READ", "WRITE", "READWRITE"])
    def grant_permission(self, role: str, keys: str, access: str) -> object:
        """Set what a role may do with one key, or with a range."""
        if role not in self.roles:
            return NO_ROLE
        self.roles[role][keys] = access
        return None

    @command(role=ROLES, keys=[*KEYS, ALL_KEYS], weight=0.3)
    def revoke_permission(self, role: str, keys: str) -> object:
        """Take a permission from a role."""
        if role not in self.roles:
            return NO_ROLE
        if self.roles[role].pop(keys, None) is None:
            return {"error": "permission is not granted to the role"}
        return None

    @command(key=KEYS, value=unique("v{}"))
    def put(self, key: str, value: str) -> object:
        """Write a key as root."""
        return self._write(key, value, is_permitted=True)

    @command(user=USERS, password=PASSWORDS, key=KEYS, value=unique("v{}"), weight=2)
    def put_as(self, user: str, password: str, key: str, value: str) -> object:
        """Log in, and then write a key. These are two requests, so a rejected login only means "try again"."""
        roles = self.users[user].roles if user in self.users else set[str]()
        granted = {self.roles[role].get(keys) for role in roles for keys in (key, ALL_KEYS)}
        return self._write(key, value, is_permitted="WRITE" in granted or "READWRITE" in granted)

    @query(user=USERS)
    def get_user(self, user: str) -> object:
        """Return a user's roles."""
        return self.users[user].roles if user in self.users else NO_USER

    @query(role=ROLES)
    def get_role(self, role: str) -> object:
        """Return a role's permissions."""
        return self.roles.get(role, NO_ROLE)

    @query
    def read_keys(self) -> object:
        """Read all keys as root."""
        return self.choose([self.values, TRY_AGAIN])

    @query(user=USERS, password=PASSWORDS, local=True)
    def log_in(self, user: str, password: str) -> bool:
        """Return whether the password is right. Old releases look it up in one member's copy."""
        return user in self.users and self.users[user].password == password

    def _write(self, key: str, value: str, *, is_permitted: bool) -> object:
        if self.choose([False, True]):
            return TRY_AGAIN
        if not is_permitted:
            return {"error": "permission denied"}
        self.values[key] = value
        return None
