"""Reads the settings for a host from ~/.ssh/config and /etc/ssh/ssh_config, as `ssh -G` resolves them."""

import os
import pwd
import re
import shlex
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import paramiko

from capsize.cluster.backends.nodes_file import Host
from capsize.errors import BackendError, UsageError

SYSTEM = Path("/etc/ssh/ssh_config")
KNOWN_HOSTS = {"userknownhostsfile": "~/.ssh/known_hosts", "globalknownhostsfile": "/etc/ssh/ssh_known_hosts"}
RESOLVED_WITHIN_S = 30.0
"""`Match exec` runs the user's commands."""


@dataclass(frozen=True, slots=True)
class HostSettings:
    """The ssh settings of a host; None or empty if the configuration does not set them."""

    address: str
    user: str | None = None
    port: int | None = None
    keys: tuple[Path, ...] = ()
    """Private keys that exist."""
    only_these_keys: bool = False
    known_hosts: tuple[Path, ...] = ()
    """Files that exist."""
    known_as: str | None = None
    """The name of the host in known_hosts, if it differs."""
    any_host_key: bool = False
    jumps: tuple[Host, ...] = ()
    """Hosts to go through, the nearest first."""
    command: str | None = None
    """A shell command whose stdin and stdout are the connection, with its `%` tokens."""
    alias: str = ""
    """The name that the user gave for the host."""

    def proxy_argv(self, user: str, port: int) -> list[str]:
        """Return how ssh would run `command` for this login; raises BackendError if a shell would misread a value."""
        values = {"%": "%", "h": self.address, "n": self.alias, "p": str(port), "r": user}

        def expand(token: re.Match[str]) -> str:
            value = values[token[1]]
            if shlex.quote(value) != value:
                raise BackendError(f"ssh: ProxyCommand, {token[0]}: a shell would interpret {value!r}")
            return value

        command = re.sub("%([%hnpr])", expand, self.command or "")
        return [os.environ.get("SHELL") or "/bin/sh", "-c", f"exec {command}"]


class _Config(paramiko.SSHConfig):
    """Leaves the tokens of ProxyCommand alone: paramiko knows only some, and not the user and port of a nodes file."""

    TOKENS_BY_CONFIG_KEY = {**paramiko.SSHConfig.TOKENS_BY_CONFIG_KEY, "proxycommand": []}  # noqa: RUF012


def settings_of(name: str) -> HostSettings:
    """Return the settings for the host `name`; raises BackendError for an invalid configuration."""
    user = Path("~/.ssh/config").expanduser()
    try:
        entries = _Config.from_text(_configuration(name, (user, SYSTEM))).lookup(name)
        jumps = str(entries.get("proxyjump", "none"))
        return HostSettings(
            entries["hostname"],
            entries.get("user"),
            int(entries["port"]) if "port" in entries else None,
            tuple(_files(entries.get("identityfile", []))),
            entries.get("identitiesonly") == "yes",
            tuple(path for key, usual in KNOWN_HOSTS.items() for path in _files_in(entries.get(key, usual))),
            entries.get("hostkeyalias"),
            entries.get("stricthostkeychecking") in ("no", "off", "false", "accept-new"),
            () if jumps == "none" else tuple(_jump(word.strip()) for word in jumps.split(",")),
            entries.get("proxycommand"),
            name,
        )
    except (paramiko.SSHException, subprocess.TimeoutExpired, UsageError, ValueError) as error:
        raise BackendError(f"ssh: {user}, host {name}: {error}") from None
    except FileNotFoundError:
        raise BackendError("ssh: the program ssh is missing; install OpenSSH's client on this machine") from None


def _configuration(name: str, files: Sequence[Path]) -> str:
    """Return what `ssh -G` prints for the host `name`."""
    files = [path for path in files if os.access(path, os.R_OK)]
    # ssh would look in the home folder of the account, not in $HOME.
    with tempfile.NamedTemporaryFile("w") as both:
        both.writelines(f'Include "{path}"\n' for path in files)
        both.flush()
        done = subprocess.run(
            ["ssh", "-G", "-T", "-F", both.name, "--", name],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=RESOLVED_WITHIN_S,
            check=False,
        )
    if done.returncode:
        raise ValueError(done.stderr.strip().partition("\n")[0].strip())
    home = os.path.join(pwd.getpwuid(os.getuid()).pw_dir, ".ssh/")  # noqa: PTH118 (keeps the slash)
    lines = [line for line in done.stdout.splitlines() if not line.startswith(("host ", "canonical"))]
    lines = [line for line in lines if len(line.split()) > 1]  # OpenSSH 8.5 and 8.6 print `logverbose` without a value
    return "\n".join(line.replace(f" {home}", " ~/.ssh/") if "knownhosts" in line else line for line in lines)


def hosts_before(name: str, settings: HostSettings, seen: frozenset[str] = frozenset()) -> tuple[Host, ...]:
    """Return the jump hosts on the way to `name`, the nearest first, including jump hosts of jump hosts."""
    if not settings.jumps:
        return ()
    first, seen = settings.jumps[0].host, seen | {name}
    if first in seen:
        raise BackendError(f"ssh: the ProxyJump settings form a cycle: {first} is reached through {first}")
    return (*hosts_before(first, settings_of(first), seen), *settings.jumps)


def _files(words: Sequence[str]) -> Iterator[Path]:
    """Yield the existing files; like ssh, ignore the others."""
    for word in words:
        path = Path(word).expanduser()
        if path.exists():
            yield path


def _files_in(text: str) -> Iterator[Path]:
    """Yield the existing files of a list. `ssh -G` prints names with spaces without quotes, so the longest one wins."""
    words = text.replace('"', "").split(" ")
    while words:
        # os.path, because pathlib raises for an unknown ~user and for a name that is too long.
        names = [os.path.expanduser(" ".join(words[: count + 1])) for count in range(len(words))]  # noqa: PTH111
        existing = [count for count, name in enumerate(names) if os.path.isfile(name)]  # noqa: PTH113
        if existing:
            yield Path(names[existing[-1]])
        del words[: max(existing, default=0) + 1]


def _jump(text: str) -> Host:
    return Host.parse(text.removeprefix("ssh://"), where="ProxyJump")
