"""The Docker engine: finds it, builds the node image, and connects to agents, the main processes of containers."""

import contextlib
import hashlib
import importlib
import io
import logging
import os
import socket
import ssl
import struct
import sys
import tarfile
from collections import deque
from collections.abc import Generator, Iterator
from pathlib import Path
from types import ModuleType
from typing import Any

from capsize.cluster.agent.archive import ARCHIVE, agent_archive
from capsize.cluster.backends.docker_context import context_address
from capsize.cluster.backends.engine_sockets import engine_sockets
from capsize.cluster.containers.archives import archive_of
from capsize.cluster.fetch.announce import announced
from capsize.cluster.fetch.downloads import MIRROR, makers_are_off
from capsize.errors import BackendError


@contextlib.contextmanager
def _imported_on_first_use(name: str) -> Generator[None]:
    """Let modules that are imported in this block import `name` without loading it before they need it."""
    if name in sys.modules:
        yield
        return
    sys.modules[name] = stand_in = ModuleType(name)
    stand_in.__getattr__ = lambda attribute: getattr(importlib.import_module(name), attribute)  # type: ignore[method-assign]
    try:
        yield
    finally:
        del sys.modules[name]


with _imported_on_first_use("paramiko"):  # it takes longer than all the rest, and only some engines behind ssh need it
    import docker
    import docker.errors
    import requests.exceptions
    from docker import DockerClient
    from docker.credentials import StoreError
    from docker.models.images import Image

    from capsize.cluster.backends.docker_tls import SharedTlsSocket, tls_config

BASE, BASE_GLIBC = "debian:trixie-slim", (2, 41)
PORTABLE_BASE, PORTABLE_GLIBC = "debian:bookworm-slim", (2, 36)
"""For files that must also run on older systems: libfaketime in a user's image, and the packages that apt downloads."""
RUN_LABEL = "capsize.run"
OWNER_LABEL = "capsize.owner"
IMAGE_LABEL, BASE_LABEL = "capsize.image", "capsize.base"
STDERR = 2
NO_IMAGE = "docker: cannot build the node image"

logger = logging.getLogger(__name__)


def engine_address() -> str:
    """Return the engine's address: $DOCKER_HOST, the docker command's current context, or the first usual socket.

    Raises BackendError if $DOCKER_CONTEXT names no context.
    """
    if address := os.environ.get("DOCKER_HOST") or context_address():
        return address
    sockets = engine_sockets()
    usable = (path for path in sockets if os.access(path, os.R_OK | os.W_OK))
    return f"unix://{next(usable, sockets[0])}"


_api_versions: dict[str, str] = {}
"""Address of an engine -> the version of its API, which takes it 10 ms to find out."""


def connect(timeout_s: int = 60) -> DockerClient:
    """Return a client of the engine; raises BackendError if it does not answer."""
    address = engine_address()
    version = _api_versions.get(address, "auto")
    try:
        client = docker.DockerClient(
            base_url=address,
            version=version,
            timeout=timeout_s,
            tls=tls_config(address) or False,
            use_ssh_client=address.startswith("ssh:"),
        )
        client.ping()
        _api_versions[address] = client.api.api_version
    except (docker.errors.DockerException, requests.exceptions.RequestException, OSError, ValueError) as error:
        raise BackendError(f"no Docker engine answers at {address} ({_reason(error)})") from None
    return client


def engine_answers(timeout_s: int = 3) -> tuple[bool, str]:
    """Return whether an engine answers, and its version or the error."""
    try:
        client = connect(timeout_s)
    except BackendError as error:
        return False, str(error)
    with contextlib.closing(client):
        return True, f"engine {client.version()['Version']} answers"


def explanation(error: docker.errors.APIError) -> str:
    """Return the engine's own explanation."""
    return str(error.explanation or error).strip()


@contextlib.contextmanager
def docker_errors(problem: str) -> Generator[None]:
    """Turn errors of the Docker client into a BackendError with one sentence."""
    try:
        yield
    except docker.errors.APIError as error:
        raise BackendError(f"{problem}: {explanation(error)}") from None
    except (docker.errors.DockerException, requests.exceptions.RequestException) as error:
        raise BackendError(f"{problem}: {error}") from None


def _reason(error: BaseException) -> str:
    """Return the message of the innermost error."""
    if "HTTP request to an HTTPS server" in str(error):
        return "it needs TLS: set DOCKER_TLS_VERIFY=1 and DOCKER_CERT_PATH"
    while error.__cause__ is not None or error.__context__ is not None:
        error = error.__cause__ or error.__context__ or error
    if isinstance(error, ssl.SSLError):
        return f"TLS failed; check the certificates in DOCKER_CERT_PATH: {error.strerror or error}"
    if isinstance(error, OSError) and error.strerror:
        return error.strerror
    return str(error).splitlines()[0] if str(error) else type(error).__name__


_image_problems: dict[tuple[str, str], str] = {}
"""The address of an engine and a base image -> why the node image could not be built."""


def image_problem() -> str | None:
    """Return why this process could not build the usual node image; None if it could, or has not tried."""
    return _image_problems.get((engine_address(), BASE))


def node_image(client: DockerClient, base: str = BASE) -> str:
    """Return the tag of the node image; build the image unless Docker has it. Raises BackendError."""
    try:
        return _built_image(client, base)
    except BackendError as error:
        _image_problems[engine_address(), base] = str(error)
        raise


def _built_image(client: DockerClient, base: str) -> str:
    tag, files = _image_of(base)
    with contextlib.suppress(docker.errors.ImageNotFound):
        client.images.get(tag)
        return tag
    _pull_if_missing(client, base)
    context = io.BytesIO(archive_of((tarfile.TarInfo(name), data) for name, data in files.items()))
    _send_no_credentials_with_builds(client)
    try:
        with announced("building the Docker image of the nodes, this time only"):
            client.images.build(
                fileobj=context,
                custom_context=True,
                tag=tag,
                rm=True,
                forcerm=True,
                buildargs={"BASE": base, **web_proxies()},
                labels={IMAGE_LABEL: "node", BASE_LABEL: base},
            )
    except docker.errors.BuildError as error:
        raise BackendError(f"docker: cannot build the node image: {_build_problem(error)}") from None
    except docker.errors.APIError as error:
        raise BackendError(f"{NO_IMAGE}: {explanation(error)}") from None
    return tag


def web_proxies() -> dict[str, str]:
    """Return the variables that a container needs to download through this machine's web proxy."""
    return {name: os.environ[name] for name in ("http_proxy", "https_proxy", "no_proxy") if os.environ.get(name)}


def _send_no_credentials_with_builds(client: DockerClient) -> None:
    """The engine has the base already. docker-py would ask every credential program, and fail with any of them."""
    api: Any = client.api
    api._set_auth_headers = lambda _headers: None  # pyright: ignore[reportUnknownLambdaType]


def pull(client: DockerClient, image: str, platform: str | None = None) -> None:
    """Pull an image. Raises APIError, also for an error during the download, which `images.pull` would drop."""
    try:
        answers = client.api.pull(image, platform=platform, stream=True, decode=True)
    except docker.errors.DockerException as failure:
        if not isinstance(failure.__cause__, StoreError):
            raise
        logger.warning("pulling %s without a login, because a credential program failed: %s", image, failure.__cause__)
        answers = client.api.pull(image, platform=platform, stream=True, decode=True, auth_config={})
    for progress in answers:
        if error := progress.get("errorDetail", {}).get("message") or progress.get("error"):
            raise docker.errors.APIError(error, explanation=error)


def _pull_if_missing(client: DockerClient, base: str) -> None:
    """Raise BackendError with one short line if the engine neither has the image `base` nor may get it."""
    with contextlib.suppress(docker.errors.ImageNotFound):
        client.images.get(base)
        return
    reason = f"{MIRROR} is off"
    if not makers_are_off():
        try:
            with announced(f"pulling the image {base}, this time only"):
                pull(client, base)
            return
        except docker.errors.APIError as error:
            logger.info("cannot pull %s: %s", base, explanation(error))
            reason = explanation(error).rpartition(": ")[2]  # the engine puts the innermost error last
    raise BackendError(f"{NO_IMAGE}: {base} cannot be pulled ({reason}); `make image-base` builds it")


def _image_of(base: str) -> tuple[str, dict[str, bytes]]:
    """Return the tag of the node image, and the files to build it from.

    The tag contains a hash of the files, so a changed agent always gets a new image.
    """
    dockerfile = Path(__file__).parent / "image" / "Dockerfile"
    files = {dockerfile.name: dockerfile.read_bytes(), ARCHIVE: agent_archive()}
    return f"capsize-node:{hashlib.sha256(repr((base, sorted(files.items()))).encode()).hexdigest()[:12]}", files


def is_of_another_version(image: Image) -> bool:
    """Return whether another version of capsize built this node image."""
    return _image_of(image.labels.get(BASE_LABEL, BASE))[0] not in image.tags


def _build_problem(error: docker.errors.BuildError) -> str:
    last = deque((str(line.get("stream") or line.get("error") or "").strip() for line in error.build_log), maxlen=5)
    return " ".join([str(error.msg), *filter(None, last)])


class Attached:
    """Stdin and stdout of a container's main process, from its start on; decodes the frames of Docker's stream."""

    def __init__(self, client: DockerClient, container: str) -> None:
        wanted = dict.fromkeys(("stdin", "stdout", "stderr", "stream"), 1)
        stream: Any = client.api.attach_socket(container, params=wanted)
        self._stream = stream  # a reference keeps the connection open
        self._socket: socket.socket = getattr(stream, "_sock", stream)
        self._socket.settimeout(None)
        self._channel = SharedTlsSocket(self._socket) if isinstance(self._socket, ssl.SSLSocket) else self._socket
        self._stderr: deque[str] = deque(maxlen=5)

    def send(self, data: bytes) -> None:
        """Write to the process's stdin."""
        self._channel.sendall(data)

    def lines(self) -> Iterator[bytes]:
        """Yield the lines of its stdout until it ends."""
        rest = b""
        for data in self.output():
            *whole, rest = (rest + data).split(b"\n")
            yield from whole

    def output(self) -> Iterator[bytes]:
        """Yield its stdout as it comes, until it ends; store the last lines of its stderr for `crash_output`."""
        while header := self._exactly(8):
            kind, size = struct.unpack(">BxxxL", header)
            data = self._exactly(size)
            if kind == STDERR:
                self._stderr.extend(line for line in data.decode(errors="replace").splitlines() if line.strip())
            else:
                yield data

    def _exactly(self, size: int) -> bytes:
        parts: list[bytes] = []
        while size > 0:
            part = self._channel.recv(min(size, 1 << 20))
            if not part:
                return b""
            parts.append(part)
            size -= len(part)
        return b"".join(parts)

    def crash_output(self) -> str:
        """Return the last line of its stderr."""
        return self._stderr[-1] if self._stderr else ""

    def close(self) -> None:
        """Close its stdin and the connection."""
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()
        if (response := getattr(self._stream, "_response", None)) is not None:  # its reader keeps the descriptor open
            with contextlib.suppress(OSError, ValueError):
                response.close()
