"""Local clusters share no port, whether they run at once or in a row."""

import itertools
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from capsize.cluster.backends import ports
from capsize.cluster.backends.ports import HOST, take_port
from capsize.cluster.backends.run_manifest import RunManifest
from capsize.errors import BackendError


@pytest.fixture(autouse=True)
def own_manifests(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path))


def test_clusters_that_try_the_same_numbers_at_once_get_different_ports(monkeypatch):
    monkeypatch.setattr(ports, "_turns", lambda pid: itertools.cycle(range(40)))

    def take(label):
        manifest = RunManifest.open(label)
        return [take_port(manifest) for _ in range(6)]

    with ThreadPoolExecutor(4) as pool:
        assert len({*itertools.chain(*pool.map(take, "abcd"))}) == 24


def test_the_next_cluster_gets_other_ports():
    numbers = []
    for label in "ab":
        manifest = RunManifest.open(label)
        numbers += [take_port(manifest) for _ in range(6)]
        manifest.close()
    assert len({*numbers}) == 12


@pytest.mark.parametrize(("first", "last"), [(32768, 60999), (21000, 65535), (15000, 65535), (1024, 40000)])
def test_no_port_is_in_the_ephemeral_range(monkeypatch, tmp_path, first, last):
    (tmp_path / "range").write_text(f"{first}\t{last}\n")
    monkeypatch.setattr(ports, "EPHEMERAL", tmp_path / "range")
    assert not first <= take_port(RunManifest.open("a")) <= last


def test_a_port_that_is_in_use_for_udp_is_not_free(monkeypatch, tmp_path):
    monkeypatch.setattr(ports, "EPHEMERAL", tmp_path / "missing")
    with socket.socket(type=socket.SOCK_DGRAM) as taken:
        taken.bind((HOST, 0))
        port = taken.getsockname()[1]
        monkeypatch.setattr(ports, "PORTS", range(port, port + 1))
        with pytest.raises(BackendError, match="no free port"):
            take_port(RunManifest.open("a"))
