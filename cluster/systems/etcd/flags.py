"""etcd servers that their user configured, by flags or by variables: what capsize reads and changes there."""

import re
from dataclasses import replace

from capsize.cluster.node import Command

FOUNDING = re.compile(r"--?initial-cluster(?:-state)?[=\s]+(?:\"[^\"]*\"|'[^']*'|[^\s\"']+)")
"""The flags for the members and the state of a new cluster, with their values, in a word or a line of a shell."""
IN_A_FILE = "etcd ignores flags beside its configuration file, so capsize cannot make it join a running cluster"
OWN_RESTORE = "capsize has no etcdutl for your own servers; a client program can answer `restore`"
WITH_TLS = "etcd's members talk over TLS, so capsize cannot ask them for the hash of their data"


def setting(name: str, command: Command) -> str:
    """Return the value of a setting, e.g. "listen-client-urls"; "" if neither a flag nor a variable has it."""
    found = re.search(rf"(?:^|\s)--?{name}[=\s]+[\"']?([^\s\"']+)", " ".join(command.argv))
    return found.group(1) if found else command.env.get(f"ETCD_{name.upper().replace('-', '_')}", "")


def joining(command: Command, members: str) -> Command:
    """Return the command with which a server joins `members`, a value of --initial-cluster.

    >>> joining(Command(("etcd", "--name=a", "--initial-cluster", "a=http://a:2380")), "a=http://a:2380,b=…").argv
    ('etcd', '--name=a')
    """
    kept: list[str] = []
    words = iter(command.argv)
    for word in words:
        if word.replace("--", "-") in ("-initial-cluster", "-initial-cluster-state"):
            next(words, None)  # its value
        elif not FOUNDING.fullmatch(word):
            kept.append(FOUNDING.sub("", word))
    # etcd refuses to start if a flag and its variable are both given, so the flags had to go.
    env = {**command.env, "ETCD_INITIAL_CLUSTER": members, "ETCD_INITIAL_CLUSTER_STATE": "existing"}
    return replace(command, argv=tuple(kept), env=env)


def forced(command: Command) -> Command:
    """Return the command with which a server drops all other members."""
    return replace(command, env={**command.env, "ETCD_FORCE_NEW_CLUSTER": "true"})


def data_folder(command: Command) -> str:
    """Return the folder for the data, perhaps relative to the working folder; "" if only a file or a shell knows it."""
    if setting("config-file", command):
        return ""
    folder = setting("data-dir", command) or f"{setting('name', command) or 'default'}.etcd"
    return "" if "$" in folder else folder


def impossible(command: Command) -> dict[str, str]:
    """Return the optional hooks that do not work with such a server: hook -> why."""
    hooks = {"restore": OWN_RESTORE}
    if setting("config-file", command):  # etcd then ignores all flags and variables
        return hooks | dict.fromkeys(("add_member", "remove_member", "force_alone"), IN_A_FILE)
    return hooks | ({"replica": WITH_TLS} if setting("listen-peer-urls", command).startswith("https:") else {})
