"""Programs out of images that the tests make themselves, and Debian packages by the apt of the node image."""

import io
import secrets
import subprocess
import tarfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from capsize.cluster.fetch import debian
from capsize.cluster.fetch.executables import why_unfit
from capsize.cluster.fetch.platforms import Platform, fetch_for, this_machine
from capsize.cluster.systems.nats import Nats
from capsize.errors import AdapterError

pytestmark = [pytest.mark.docker, pytest.mark.usefixtures("own_cache")]
PROGRAM = b"#!/bin/sh\necho a server\n"


@pytest.fixture
def image() -> Iterator[Callable[..., str]]:
    """Makes an image of files (bytes) and links (text), always under the same name."""
    name = f"capsize-test-server:{secrets.token_hex(4)}"
    made: list[str] = []

    def make(files: dict[str, bytes | str], *changes: str) -> str:
        whole = io.BytesIO()
        with tarfile.open(fileobj=whole, mode="w") as tar:
            for path, content in files.items():
                entry = tarfile.TarInfo(path)
                if isinstance(content, str):
                    entry.type, entry.linkname, content = tarfile.SYMTYPE, content, b""
                entry.size = len(content)
                tar.addfile(entry, io.BytesIO(content))
        argv = ["docker", "import", *(f"--change={change}" for change in changes), "-", name]
        made.append(subprocess.check_output(argv, input=whole.getvalue()).decode().strip())
        return name

    yield make
    if made:  # this fails if a container of the image is left
        subprocess.run(["docker", "rmi", *made], capture_output=True, check=True)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("files", "changes"),
    [
        ({"usr/local/bin/nats-server": PROGRAM}, ()),
        ({"nats-server": PROGRAM}, ()),
        ({"opt/nats/nats-server": PROGRAM, "bin/nats-server": b"older"}, ('ENTRYPOINT ["/opt/nats/nats-server"]',)),
        ({"opt/v2/server": PROGRAM, "tools/nats-server": "../opt/v2/server"}, ("ENV PATH=/tools",)),
    ],
    ids=["usual-path", "root", "entry-point", "link-on-its-path"],
)
def test_the_program_of_an_image_is_found_where_the_image_would_start_it(
    image: Callable[..., str], files: dict[str, bytes | str], changes: tuple[str, ...]
) -> None:
    nats = Nats(version=f"docker://{image(files, *changes)}")
    assert nats.binary().read_bytes() == PROGRAM
    assert nats.binary().stat().st_mode & 0o100
    assert nats.provenance is not None
    assert nats.provenance.source == nats.version


def test_a_name_that_stands_for_another_image_now_gives_the_new_program(image: Callable[..., str]) -> None:
    for content in (b"first", b"second"):
        assert Nats(version=f"docker://{image({'nats-server': content})}").binary().read_bytes() == content


def test_an_image_without_the_program_and_one_that_may_not_be_pulled_are_refused(image: Callable[..., str]) -> None:
    with pytest.raises(AdapterError, match="has no nats-server as its entry point, on its PATH or in /"):
        Nats(version=f"docker://{image({'bin/other': PROGRAM})}").prepare()
    with pytest.raises(AdapterError, match="pulls no image while CAPSIZE_MIRROR is set; run `docker pull"):
        Nats(version="docker://127.0.0.1:1/absent:1").prepare()


@pytest.mark.long
@pytest.mark.slow
@pytest.mark.download
def test_debian_packages_are_for_the_nodes_processor_not_this_machines() -> None:
    nodes = Platform("linux", "arm64" if this_machine().arch == "amd64" else "amd64", (2, 36))
    fetch_for(nodes)
    folder = debian.installed_from_debian("jq")
    for file in (folder / "usr/bin/jq", next(folder.rglob("libonig.so.5"))):
        assert why_unfit(file, nodes) == ""
        assert why_unfit(file, this_machine()) == f"is for {nodes.name}"


def test_nodes_that_are_older_than_any_apt_at_hand_are_refused(own_cache: Path) -> None:
    fetch_for(Platform("linux", this_machine().arch, (2, 17)))
    with pytest.raises(AdapterError, match=r"jq for linux-\w+ with glibc 2\.17: neither this machine .* nor debian"):
        debian.from_debian("jq", "bin/jq")
