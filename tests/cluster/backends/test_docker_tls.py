"""An engine that speaks only TLS, and demands the client's certificate."""

import asyncio
import contextlib
import hashlib
import json
import os
import shutil
import ssl
import subprocess
import threading

import pytest

from capsize.cluster.backends.docker import DockerBackend
from capsize.cluster.backends.docker_engine import engine_address, engine_answers

pytestmark = [pytest.mark.docker, pytest.mark.program("openssl")]


def make_certificates(folder):
    folder.mkdir()
    flags = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout key.pem -out cert.pem"
    names = "-subj /CN=engine -addext subjectAltName=IP:127.0.0.1"
    subprocess.run(["openssl", *flags.split(), *names.split()], cwd=folder, check=True, capture_output=True)
    shutil.copy(folder / "cert.pem", folder / "ca.pem")
    return folder


@pytest.fixture
def certificates(tmp_path, monkeypatch):
    """Puts TLS in front of the real engine, and sets the variables of a CI job."""
    folder, address = make_certificates(tmp_path / "certs"), engine_address()
    if not address.startswith("unix://"):
        pytest.skip("the engine has no local socket")
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=folder / "ca.pem")
    context.load_cert_chain(folder / "cert.pem", folder / "key.pem")
    context.verify_mode = ssl.CERT_REQUIRED

    async def carry(reader, writer):
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while data := await reader.read(1 << 16):
                writer.write(data)
                await writer.drain()

    async def forward(reader, writer):
        answers, requests = await asyncio.open_unix_connection(address.removeprefix("unix://"))
        await asyncio.gather(carry(reader, requests), carry(answers, writer))

    with asyncio.Runner() as runner:
        server, loop = runner.run(asyncio.start_server(forward, "127.0.0.1", 0, ssl=context)), runner.get_loop()
        thread = threading.Thread(target=loop.run_forever)
        thread.start()
        monkeypatch.setenv("DOCKER_HOST", f"tcp://127.0.0.1:{server.sockets[0].getsockname()[1]}")
        monkeypatch.setenv("DOCKER_TLS_VERIFY", "1")
        monkeypatch.setenv("DOCKER_CERT_PATH", str(folder))
        yield folder
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        server.close()


def test_wrong_or_missing_certificates_are_named(certificates, tmp_path, monkeypatch):
    other = make_certificates(tmp_path / "other")
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(other / "ca.pem"))
    assert engine_answers(60)[0]
    for folder, problem in ((other, "TLS failed"), (tmp_path, "has no ca.pem")):
        monkeypatch.setenv("DOCKER_CERT_PATH", str(folder))
        assert problem in engine_answers(60)[1]


def test_a_context_brings_its_certificates(certificates, tmp_path, monkeypatch):
    name = hashlib.sha256(b"ci").hexdigest()
    shutil.copytree(certificates, tmp_path / "contexts/tls" / name / "docker")
    meta = tmp_path / "contexts/meta" / name / "meta.json"
    meta.parent.mkdir(parents=True)
    meta.write_text(json.dumps({"Endpoints": {"docker": {"Host": os.environ["DOCKER_HOST"]}}}))
    for variable in ("DOCKER_HOST", "DOCKER_TLS_VERIFY", "DOCKER_CERT_PATH"):
        monkeypatch.delenv(variable)
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.setenv("DOCKER_CONTEXT", "ci")
    assert engine_answers(60)[0]


@pytest.mark.slow
@pytest.mark.realtime
def test_agents_and_the_relay_work_through_tls(certificates, monkeypatch):
    monkeypatch.setenv("CAPSIZE_RELAY", "always")
    backend, data = DockerBackend(f"tls-{os.getpid()}", disk="plain"), os.urandom(3 << 20)
    try:
        (node,) = backend.create(1)
        node.upload(data, "/tmp/data")
        assert node.read_tail("/tmp/data", 0)[0] == data
        assert not node.clients_shut_out()
    finally:
        assert not backend.destroy()
