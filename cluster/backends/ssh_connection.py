"""Connects to hosts over ssh: jump hosts, keys, known hosts, and errors that say what to do."""

import base64
import contextlib
import getpass
import logging
import random
import shlex
import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import paramiko
from paramiko.hostkeys import HostKeyEntry, InvalidHostKey
from paramiko.pkey import UnknownKeyType

from capsize.cluster.agent.archive import ARCHIVE, agent_archive
from capsize.cluster.backends.nodes_file import Host
from capsize.cluster.backends.ssh_config import HostSettings, hosts_before, settings_of
from capsize.config import Ssh
from capsize.errors import BackendError

logging.getLogger("paramiko").addHandler(logging.NullHandler())  # else it prints a stack trace for each failed try

SSH_PORT = 22
CONNECT_S = 10.0
COMMAND_S = 30.0
TRIES = 5
"""How often to try to connect: sshd drops some of many simultaneous connections."""
RETRY_DELAY_S = 0.4
"""The pause grows by up to this with each try. It is random, so that the nodes do not all return at once."""
KEEPALIVE_S = 5.0


class NamedKeys(paramiko.Agent):
    """Those keys of ssh-agent whose public part is in one of the files, or in the `.pub` file beside it."""

    def __init__(self, identities: Sequence[Path]) -> None:
        super().__init__()
        self._public = b""
        for path in (*identities, *(Path(f"{path}.pub") for path in identities)):
            with contextlib.suppress(OSError, ValueError, IndexError):
                text = path.read_text()  # a private key of OpenSSH has its public part unencrypted
                self._public += base64.b64decode(text.split("-----")[2] if "-----" in text else text.split()[1])

    def get_keys(self) -> tuple[paramiko.AgentKey, ...]:
        return tuple(key for key in super().get_keys() if key.asbytes() in self._public)


class Connection(paramiko.SSHClient):
    """An ssh connection that also closes the connection to its jump host."""

    through: Connection | None = None
    address = ""
    """The name or address to which it connected."""
    user = ""
    direct = True

    def offer_only(self, identities: Sequence[Path]) -> None:
        """Offer no other keys of ssh-agent than these: a host ends the connection after a few wrong ones."""
        self._agent = NamedKeys(identities)

    def close(self) -> None:
        super().close()
        if self.through is not None:
            self.through.close()


@dataclass(frozen=True, slots=True)
class Connector:
    """The ssh settings of a run. A nodes file can override them; defaults come from the user's ssh configuration."""

    user: str | None = None
    port: int = SSH_PORT
    key: Path | None = None
    known_hosts: Path | None = None
    strict: bool = True
    sudo: bool = False

    @classmethod
    def of(cls, ssh: Ssh) -> Connector:
        """Return the connector for the options of a run."""
        key, known_hosts = (Path(file).expanduser() if file else None for file in (ssh.key, ssh.known_hosts))
        return cls(ssh.user or None, ssh.port, key, known_hosts, not ssh.any_host_key, ssh.sudo)

    def connect(self, where: str, host: Host) -> Connection:
        """Connect; retry after temporary errors, but not after an unknown host key or a refused login."""
        settings = settings_of(host.host)
        given = () if self.known_hosts is None else (self.known_hosts,)
        through: Connection | None = None
        try:
            for jump in hosts_before(host.host, settings):
                jump_settings = settings_of(jump.host)
                keys = (*jump_settings.keys, *([self.key] if self.key else []))
                known_hosts = (*given, *jump_settings.known_hosts)
                jump_settings = replace(jump_settings, keys=keys, known_hosts=known_hosts)
                user = jump.user or jump_settings.user or getpass.getuser()
                port = jump.port or jump_settings.port or SSH_PORT
                through = self._connect(f"{where}, through {jump.host}", jump_settings, user, port, None, through)
            settings = replace(settings, known_hosts=given or settings.known_hosts)
            user = host.user or self.user or settings.user or getpass.getuser()
            port = host.port or (self.port if self.port != SSH_PORT else settings.port or SSH_PORT)
            return self._connect(where, settings, user, port, self.key, through)
        except BaseException:
            if through is not None:
                through.close()
            raise

    def _connect(
        self, where: str, settings: HostSettings, user: str, port: int, key: Path | None, through: Connection | None
    ) -> Connection:
        """Connect with `key`, or else with all keys of this user. Closing the connection also closes `through`."""
        last: Exception = BackendError(f"{where}: not tried")
        keys: dict[str, Any] = {
            "key_filename": list(map(str, settings.keys)),
            "look_for_keys": not settings.only_these_keys,
        }
        if key is not None:
            keys = {"pkey": _private_key(key), "look_for_keys": False, "allow_agent": False}
        for attempt in range(TRIES):
            time.sleep(RETRY_DELAY_S * attempt * random.SystemRandom().uniform(0.3, 1))
            client = self._new_client(settings, port)
            try:
                if settings.only_these_keys and settings.keys and key is None:
                    client.offer_only(settings.keys)
                client.connect(
                    settings.address,
                    port,
                    user,
                    timeout=CONNECT_S,
                    banner_timeout=CONNECT_S,
                    auth_timeout=CONNECT_S,
                    channel_timeout=CONNECT_S,
                    sock=_way_to(settings, user, port, through),
                    **keys,
                )
            except paramiko.BadHostKeyException as error:
                client.close()
                raise BackendError(f"{where}: its host key differs from the known one; {error}") from None
            except (paramiko.SSHException, OSError, EOFError) as error:
                refused = isinstance(error, paramiko.AuthenticationException)
                transport = client.get_transport()
                unknown = "not found in known_hosts" in str(error)
                # After several keys, paramiko raises the last file's error, although the host refused all keys.
                # A transport stays active after a timeout, too, but then it has not finished the key exchange.
                is_connected = transport is not None and transport.is_active() and transport.initial_kex_done
                none_fits = isinstance(error, paramiko.SSHException) and is_connected
                client.close()
                if refused or (none_fits and not unknown):
                    tried = ", ".join(map(str, [key] if key else settings.keys))
                    login = f"user {user}, " + (f"key {tried}" if tried else "keys of this user")
                    reason = error if refused else "the host accepts none of the keys"
                    raise BackendError(f"{where}: login refused ({login}): {reason}") from None
                if unknown:
                    raise BackendError(
                        f"{where}: its host key is unknown; check it and add it to known_hosts "
                        f"(ssh-keyscan -p {port} {settings.address}), or use --known-hosts FILE"
                    ) from None
                last = error
                continue
            transport = client.get_transport()
            assert transport is not None
            transport.set_keepalive(int(KEEPALIVE_S))
            client.through, client.address, client.user = through, settings.address, user
            client.direct = through is None and not settings.command
            return client
        raise BackendError(f"{where}: no connection after {TRIES} tries: {last}") from None

    def become(self, command: str) -> str:
        """Return the command for the host, with sudo if requested."""
        return f"sudo -n {command}" if self.sudo else command

    def _new_client(self, settings: HostSettings, port: int) -> Connection:
        client = Connection()
        known = client.get_host_keys()
        for path in settings.known_hosts:
            _load(known, path)
        if settings.known_as:
            name = settings.address if port == SSH_PORT else f"[{settings.address}]:{port}"
            for kind, key in (known.lookup(settings.known_as) or {}).items():
                known.add(name, kind, key)
        strict = self.strict and not settings.any_host_key
        client.set_missing_host_key_policy(paramiko.RejectPolicy() if strict else paramiko.WarningPolicy())
        return client


def _load(known: paramiko.HostKeys, path: Path) -> None:
    """Add the keys of a known_hosts file. Lines such as `@cert-authority`, at which paramiko gives up, are skipped."""
    try:
        lines = path.read_text(errors="replace").splitlines()
    except OSError as error:
        raise BackendError(f"ssh: cannot read {path}: {error.strerror}") from None
    for line in lines:
        with contextlib.suppress(paramiko.SSHException, InvalidHostKey, ValueError):
            entry = None if line.lstrip().startswith(("#", "@")) else HostKeyEntry.from_line(line.strip())
            if entry is None:
                continue
            for name in entry.hostnames:
                if entry.key.get_name() not in (known.lookup(name) or {}):
                    known.add(name, entry.key.get_name(), entry.key)


Way = paramiko.Channel | paramiko.ProxyCommand | None


def _way_to(settings: HostSettings, user: str, port: int, through: Connection | None) -> Way:
    """Return the channel for an indirect connection; None for a direct one."""
    if through is None:
        return paramiko.ProxyCommand(shlex.join(settings.proxy_argv(user, port))) if settings.command else None
    transport = through.get_transport()
    assert transport is not None
    return transport.open_channel("direct-tcpip", (settings.address, port), ("127.0.0.1", 0), timeout=CONNECT_S)


def _private_key(path: Path) -> paramiko.PKey:
    try:
        return paramiko.PKey.from_path(path)
    except OSError as error:
        raise BackendError(f"ssh: cannot read the key {path}: {error.strerror}") from None
    except (paramiko.SSHException, UnknownKeyType, ValueError, TypeError) as error:
        if _has_passphrase(path):
            raise BackendError(f"ssh: the key {path} has a passphrase; add it to ssh-agent and name no key") from None
        raise BackendError(f"ssh: {path} is not a usable private key: {error}") from None


def _has_passphrase(path: Path) -> bool:
    """Return whether a key file is encrypted. The error of `PKey.from_path` depends on the release of cryptography."""
    try:
        paramiko.Ed25519Key.from_private_key_file(str(path))  # OpenSSH's format has the cipher before the type of key
    except paramiko.PasswordRequiredException:
        return True
    except paramiko.SSHException, ValueError, OSError:
        with contextlib.suppress(OSError):
            return b"ENCRYPTED" in path.read_bytes()  # the PEM formats
    return False


def channel_for(client: paramiko.SSHClient, command: str, *, silent_s: float = COMMAND_S) -> paramiko.Channel:
    """Start a command; reads and writes on its channel time out after `silent_s`."""
    transport = client.get_transport()
    assert transport is not None
    channel = transport.open_session(timeout=CONNECT_S)
    channel.settimeout(silent_s)
    channel.exec_command(command)
    return channel


def run_on(client: paramiko.SSHClient, command: str, *, feed: bytes = b"", within_s: float = COMMAND_S) -> bytes:
    """Run a command and return its stdout; raises BackendError with its stderr, or with the connection's error.

    The error does not name the host; the caller adds it.
    """
    try:
        channel = channel_for(client, command, silent_s=within_s)
        channel.sendall(feed)
        channel.shutdown_write()
        out = channel.makefile("rb").read()
        stderr = channel.makefile_stderr("rb").read().decode(errors="replace").strip()
        if not channel.status_event.wait(within_s):
            raise BackendError(f"it did not end within {within_s:g} s")
        code = channel.recv_exit_status()
    except (OSError, EOFError, paramiko.SSHException) as error:
        raise BackendError(f"the connection was lost: {error or type(error).__name__}") from None
    if code:
        raise BackendError(stderr.splitlines()[-1] if stderr else f"exit code {code}")
    return out


def put_agent(client: paramiko.SSHClient, where: str, folder: str) -> None:
    """Write the agent's archive into `folder` on the host; raises BackendError if the host has no python3.

    The folder must be new or our own: another user could replace the agent, which may run as root.
    """
    made = f"{{ test -O {folder} || mkdir {folder}; }}"
    command = f"{made} && cat > {folder}/{ARCHIVE} && {{ command -v python3 >/dev/null || exit 9; }}"
    try:
        run_on(client, command, feed=agent_archive())
    except BackendError as error:
        reason = "python3 is not installed" if str(error) == "exit code 9" else str(error)
        raise BackendError(f"{where}: cannot upload the agent: {reason}") from None
