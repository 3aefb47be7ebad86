"""Keeps requests between clients and nodes away from a web proxy that the environment names."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

PROXIES = ("http_proxy", "https_proxy", "all_proxy", "grpc_proxy")
LOOPBACK = ("localhost", "127.0.0.1")


def no_proxy_for(hosts: Iterable[str], environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that exempt these hosts and loopback, too. Downloads still go through the proxy.

    Programs differ in which spelling they read, and few understand ranges: so both variables name each host.
    """
    if not any(value for name, value in environment.items() if name.lower() in PROXIES):
        return {}
    names = ("no_proxy", "NO_PROXY")
    exempt = [host for name in names for host in environment.get(name, "").replace(",", " ").split()]
    if "*" in exempt:  # it works only alone
        return dict.fromkeys(names, "*")
    return dict.fromkeys(names, ",".join(dict.fromkeys((*exempt, *LOOPBACK, *hosts))))
