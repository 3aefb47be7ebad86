"""The choice of a run's subnet, with a stand-in for the engine."""

import ipaddress
from types import SimpleNamespace

import docker.errors
import psutil
import pytest

from capsize.cluster.backends.backend import Backend
from capsize.cluster.backends.docker import DockerBackend

VPN = ipaddress.IPv4Network("198.18.0.0/16")


@pytest.mark.parametrize("label", ["a", "b", "c", "d"])
@pytest.mark.parametrize("refusal", ["Pool overlaps with other one", "subnet is already used on the host"])
def test_a_subnet_of_another_run_or_of_a_vpn_is_passed_over(label, refusal, monkeypatch):
    tried = []

    def create(name, *, ipam, **more):
        tried.append(ipaddress.IPv4Network(ipam["Config"][0]["Subnet"]))
        if len(tried) == 1:
            raise docker.errors.APIError("refused", explanation=refusal)

    tunnel = SimpleNamespace(address=str(VPN[1]), netmask=str(VPN.netmask))
    monkeypatch.setattr(psutil, "net_if_addrs", lambda: {"tun0": [tunnel]})
    backend = DockerBackend.__new__(DockerBackend)
    Backend.__init__(backend, label, "plain")
    backend._network, backend._client = "net", SimpleNamespace(networks=SimpleNamespace(create=create, list=list))
    backend._make_network()
    assert backend._subnet == str(tried[1]) != str(tried[0])
    assert not any(subnet.overlaps(VPN) for subnet in tried)
