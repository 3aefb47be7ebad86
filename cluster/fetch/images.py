"""Gets files through the Docker engine: a program out of an image, and Debian packages by the node image's apt."""

import contextlib
import os
import posixpath
import tarfile
import tempfile
from collections.abc import Generator, Iterable, Sequence
from pathlib import Path
from typing import Any

import docker.errors
import requests.exceptions

from capsize.cluster.backends.docker_engine import (
    OWNER_LABEL,
    PORTABLE_BASE,
    PORTABLE_GLIBC,
    RUN_LABEL,
    connect,
    node_image,
    pull,
    web_proxies,
)
from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.cluster.fetch.announce import announced
from capsize.cluster.fetch.cache import FETCH_TIMEOUT_S, FetchError, find_member, first_error, once
from capsize.cluster.fetch.downloads import MIRROR, mirror_setting
from capsize.cluster.fetch.platforms import Platform, nodes_platform, this_machine
from capsize.cluster.fetch.unpacking import unpack
from capsize.errors import AdapterError, BackendError

USUAL_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
MAX_LINKS = 8


def from_image(name: str, member: str) -> Path:
    """Return the program `member` of an image: its entry point, on its PATH, or in /. The image is not run.

    The engine pulls a missing image, unless CAPSIZE_MIRROR is set. Raises AdapterError with one line.
    """
    program = posixpath.basename(member)
    with _engine(f"the image {name}") as client:
        image = pulled_image(client, name)

        def fill(work: Path) -> None:
            with temporary_container(client.api, image["Id"], ["true"]) as container:
                paths = _candidates(image.get("Config") or {}, member)
                if not any(copy_file(client.api, container, path, work / program) for path in paths):
                    raise AdapterError(f"the image {name} has no {member} as its entry point, on its PATH or in /")

        folder = f"image/{program}-{image['Id'].rpartition(':')[2][:12]}"
        return find_member(once(folder, fill, doing=f"copying {program} out of the image {name}"), program, name)


def pulled_image(client: Any, name: str, platform: str | None = None) -> Any:
    """Return what the engine knows about an image; pull it if it is missing, by default for the nodes' processor."""
    with contextlib.suppress(docker.errors.NotFound):
        return client.api.inspect_image(name)
    if mirror_setting() is not None:
        reason = f"the engine does not have it, and capsize pulls no image while {MIRROR} is set"
        flag = f"--platform {platform} " if platform else ""
        raise FetchError(f"the image {name}", reason, f"; run `docker pull {flag}{name}` first")
    with announced(f"pulling the image {name}, this time only"):
        pull(client, name, platform or f"linux/{nodes_platform().arch}")
    return client.api.inspect_image(name)


def _candidates(config: dict[str, Any], member: str) -> list[str]:
    """Return the paths at which an image with this configuration may have the program `member`."""
    arguments: list[str] = [*(config.get("Entrypoint") or ()), *(config.get("Cmd") or ())]
    folder = config.get("WorkingDir") or "/"
    started = [posixpath.join(folder, argument) for argument in arguments if argument.endswith(f"/{member}")]
    variables: list[str] = config.get("Env") or []
    path = next((pair.removeprefix("PATH=") for pair in variables if pair.startswith("PATH=")), USUAL_PATH)
    folders = [*path.split(":"), "/"]
    return [*started, *(posixpath.join("/", each, member) for each in folders)]


def copy_file(api: Any, container: str, path: str, target: Path) -> bool:
    """Copy a file of a container, following links; return False if there is no such file."""
    for _ in range(MAX_LINKS):
        try:
            chunks, _ = api.get_archive(container, path)
        except docker.errors.NotFound:
            return False
        with _as_tar(chunks) as tar:
            entry = tar.next()
            if entry is None or not (entry.issym() or entry.isfile()):
                return False
            if entry.isfile():
                entry.name = target.name
                unpack(tar, target.parent)
                return True
            path = posixpath.normpath(posixpath.join(posixpath.dirname(path), entry.linkname))
    return False


class ContainerApt:
    """apt in a running container, set to the nodes' processor."""

    def __init__(self, api: Any, container: str, arch: str) -> None:
        self._api, self._container = api, container
        self._options = ["-o", f"APT::Architecture={arch}", "-o", f"APT::Architectures={arch}"]
        self._options += ["-o", "Dir::State::status=/dev/null"]  # the container's own packages do not count

    def update(self, what: str) -> None:
        """Fetch the lists of packages."""
        self._run(["apt-get", *self._options, "-o", "Acquire::Languages=none", "update", "--error-on=any"], what)

    def query(self, *arguments: str) -> str:
        return self._run(["apt-cache", *self._options, *arguments], None)

    def download(self, packages: Sequence[str], folder: Path, what: str) -> None:
        script = 'rm -rf /tmp/debs && mkdir -m 777 /tmp/debs && cd /tmp/debs && "$@"'
        self._run(["sh", "-c", script, "sh", "apt-get", *self._options, "download", "--quiet", *packages], what)
        chunks, _ = self._api.get_archive(self._container, "/tmp/debs")
        with _as_tar(chunks) as tar, tempfile.TemporaryDirectory(dir=folder) as spare:
            unpack(tar, Path(spare))
            for archive in Path(spare).rglob("*.deb"):
                archive.rename(folder / archive.name)

    def _run(self, argv: Sequence[str], what: str | None) -> str:
        """Return a command's output. With `what`, raise FetchError if it fails."""
        command = self._api.exec_create(self._container, list(argv), environment=web_proxies())
        output = str(self._api.exec_start(command).decode(errors="replace"))
        if what is not None and self._api.exec_inspect(command)["ExitCode"]:
            raise FetchError(what, f"{first_error(output)} (apt ran in a container of {PORTABLE_BASE})")
        return output


@contextlib.contextmanager
def apt_in_container(name: str) -> Generator[ContainerApt]:
    """Run apt in a container of the node image, to fetch `name`. Raises FetchError if that cannot serve the nodes."""
    nodes = nodes_platform()
    what = f"Debian's {name} for {nodes}"
    if not nodes.runs_programs_of(Platform("linux", nodes.arch, PORTABLE_GLIBC)):
        reason = f"neither this machine ({this_machine()}) nor {PORTABLE_BASE} has packages that run there"
        raise FetchError(what, reason, "; use --backend docker, or run capsize on a machine like the nodes")
    with _engine(f"{what} without a fitting apt on this machine") as client:
        lifetime = ["sleep", str(int(3 * FETCH_TIMEOUT_S))]
        with temporary_container(client.api, node_image(client, PORTABLE_BASE), lifetime) as container:
            client.api.start(container)
            apt = ContainerApt(client.api, container, nodes.arch)
            apt.update(what)
            yield apt


@contextlib.contextmanager
def _engine(what: str) -> Generator[Any]:
    """Connect to the engine, and turn its errors into FetchError."""
    try:
        with contextlib.closing(connect(int(FETCH_TIMEOUT_S))) as client:
            yield client
    except docker.errors.APIError as error:
        raise FetchError(what, str(error.explanation or error).partition("\n")[0]) from None
    except (BackendError, docker.errors.DockerException, requests.exceptions.RequestException) as error:
        raise FetchError(what, str(error).partition("\n")[0]) from None


@contextlib.contextmanager
def temporary_container(api: Any, image: str, command: Sequence[str]) -> Generator[str]:
    """Create a container and remove it afterwards. Its labels let `capsize cleanup` do so if this process is killed."""
    labels = {RUN_LABEL: f"files-{os.getpid()}", OWNER_LABEL: str(ProcessIdentity.this())}
    container = api.create_container(image, list(command), labels=labels)["Id"]
    try:
        yield container
    finally:
        api.remove_container(container, force=True, v=True)


@contextlib.contextmanager
def _as_tar(chunks: Iterable[bytes]) -> Generator[tarfile.TarFile]:
    with tempfile.TemporaryFile() as file:
        file.writelines(chunks)
        file.seek(0)
        with tarfile.open(fileobj=file) as tar:
            yield tar
