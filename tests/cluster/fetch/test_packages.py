"""A system's packages by URL or path: from a small HTTP server on this machine, whole or not at all."""

import hashlib
import subprocess
from pathlib import Path

import pytest
from shelf import Shelf, packed

from capsize.cluster.fetch import debian, packages
from capsize.cluster.systems.etcd import Etcd
from capsize.cluster.systems.nats import Nats
from capsize.errors import AdapterError

PROGRAM = b"#!/bin/sh\necho a server\n"


def test_a_binary_by_url_is_unpacked_made_executable_and_fetched_once(shelf: Shelf) -> None:
    url = shelf.put("/nats-server-v2-linux-amd64.tar.gz", packed(LICENSE=b"free", nats_server=PROGRAM))
    for _ in range(2):
        found = Nats(version=url).binary()
        assert found.read_bytes() == PROGRAM
        assert found.stat().st_mode & 0o100
    assert shelf.asked == ["/nats-server-v2-linux-amd64.tar.gz"]


def test_a_file_that_is_no_archive_is_the_binary_itself_whatever_its_name(shelf: Shelf) -> None:
    found = Etcd(version=shelf.put("/etcd-nightly?build=7", PROGRAM)).binary()
    assert found.name == "etcd"
    assert found.read_bytes() == PROGRAM
    assert found.stat().st_mode & 0o100


@pytest.mark.parametrize(
    ("path", "body", "told"),
    [
        ("/other.tar.gz", packed(README=b"nothing here"), "does not contain nats-server"),
        ("/none.tar.gz", PROGRAM, "cannot unpack none.tar.gz of .*: it is not a valid archive"),
        ("/broken.tar.gz", packed(nats_server=PROGRAM)[:-30], "cannot unpack broken.tar.gz: "),
        ("/broken.zip", b"PK no more", "cannot unpack broken.zip: File is not a zip file"),
    ],
    ids=["other", "none", "broken-tar", "broken-zip"],
)
def test_a_wrong_archive_is_told_in_one_line_and_not_kept(shelf: Shelf, path: str, body: bytes, told: str) -> None:
    url = shelf.put(path, body)
    with pytest.raises(AdapterError, match=told) as error:
        Nats(version=url).prepare()
    assert "\n" not in str(error.value)
    if path.endswith(".gz"):
        shelf.put(path, packed(nats_server=PROGRAM))
        assert Nats(version=url).binary().read_bytes() == PROGRAM


def test_what_is_not_there_or_does_not_come_whole_is_told_in_one_line(shelf: Shelf) -> None:
    page = shelf.put("/releases", b"<html>choose one</html>", kind="text/html; charset=utf-8")
    half = shelf.put("/nats-server", PROGRAM, length=len(PROGRAM) + 100)
    gone = f"{shelf.url}/gone.tar.gz"
    for url, told in (
        (gone, "HTTP Error 404: Not Found"),
        (page, "it is a web page"),
        (half, f"the download ended after {len(PROGRAM)} of {len(PROGRAM) + 100} bytes"),
        ("http://127.0.0.1:1/nats-server", "Connection refused"),
    ):
        with pytest.raises(AdapterError, match=f"cannot fetch {url}: .*{told}") as error:
            Nats(version=url).prepare()
        assert "\n" not in str(error.value)
    shelf.put("/nats-server", PROGRAM)
    assert packages.from_place(half, "nats-server").read_bytes() == PROGRAM


def test_a_checksum_at_the_end_of_a_url_is_checked(shelf: Shelf) -> None:
    url = shelf.put("/etcd", PROGRAM)
    with pytest.raises(AdapterError, match=f"refused {url}: its SHA-256 is"):
        packages.from_place(f"{url}#sha256={'0' * 64}", "etcd")
    with pytest.raises(AdapterError, match="cannot check #md5=1; expected #sha256="):
        packages.from_place(f"{url}#md5=1", "etcd")
    right = hashlib.sha256(PROGRAM).hexdigest().upper()
    assert packages.from_place(f"{url}#sha256={right}", "etcd").read_bytes() == PROGRAM


def test_a_long_signed_url_works_and_its_signature_is_not_recorded(shelf: Shelf) -> None:
    etcd = Etcd(version=shelf.put(f"/etcd.tar.gz?signature={'s' * 600}", packed(etcd=PROGRAM)))
    assert etcd.binary().read_bytes() == PROGRAM
    assert etcd.provenance is not None
    assert etcd.provenance.source == f"{shelf.url}/etcd.tar.gz"


@pytest.mark.program("dpkg-deb")
@pytest.mark.parametrize("compression", ["xz", "zstd"])
def test_packages_of_debian_and_of_ubuntu_are_unpacked(tmp_path: Path, own_cache: Path, compression: str) -> None:
    root, archive = tmp_path / "root", tmp_path / "server.deb"
    (root / "DEBIAN").mkdir(parents=True, mode=0o755)
    (root / "DEBIAN/control").write_text("Package: server\nVersion: 1\nArchitecture: all\n")
    (root / "usr/bin").mkdir(parents=True)
    (root / "usr/bin/server").write_bytes(PROGRAM)
    subprocess.run(["dpkg-deb", f"-Z{compression}", "--build", root, archive], capture_output=True, check=True)
    assert packages.from_place(str(archive), "bin/server").read_bytes() == PROGRAM
    archive.write_bytes(archive.read_bytes()[:-100])
    with pytest.raises(AdapterError, match=r"^cannot unpack server\.deb: [^\n]+$"):
        packages.from_place(str(archive), "bin/server")


@pytest.mark.long
@pytest.mark.slow
@pytest.mark.download
@pytest.mark.program("apt-cache")
def test_a_debian_package_runs_with_all_it_depends_on_though_it_is_not_installed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    try:
        folder = debian.installed_from_debian("jq")
    except AdapterError as error:
        pytest.skip(str(error))
    libraries = next(folder.rglob("libjq.so.*")).parent
    argv = [folder / "usr" / "bin" / "jq", "-n", "1 + 1"]
    done = subprocess.run(argv, env={"LD_LIBRARY_PATH": str(libraries)}, capture_output=True, text=True, check=True)
    assert done.stdout == "2\n"
    assert next(libraries.glob("libonig.so.*"))  # which the library needs, not jq
