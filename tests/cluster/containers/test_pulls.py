"""Images come from a registry on loopback, whatever the user's credential programs do."""

import json
import socket
import subprocess
from pathlib import Path

import pytest
from composing import describe

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.backends import docker_engine
from capsize.cluster.backends.docker_engine import connect, node_image
from capsize.cluster.fetch import images
from capsize.cluster.loading.find import make

pytestmark = [pytest.mark.slow, pytest.mark.docker, pytest.mark.current_engine, pytest.mark.program("docker-compose")]


@pytest.fixture
def pushed(folder, monkeypatch):
    """The name of an image for s390x that only the registry has."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    settings = {"version": "0.1", "storage": {"inmemory": {}}, "http": {"addr": address}}
    Path("registry.yml").write_text(json.dumps(settings))
    Path("Dockerfile").write_text("FROM scratch\nCOPY registry.yml /\n")
    name = f"{address}/{folder.name}:1"
    monkeypatch.setattr(images, "mirror_setting", lambda: None)
    with subprocess.Popen(["docker-registry", "serve", "registry.yml"]) as registry:
        try:
            subprocess.run(["docker", "build", "--platform=linux/s390x", "--tag", name, "."], check=True)
            assert wait_until(lambda: subprocess.run(["docker", "push", name], check=False).returncode == 0, 60, 0.5)
            subprocess.run(["docker", "rmi", name], check=True)
            yield name
        finally:
            registry.kill()


@pytest.mark.filterwarnings("ignore:docker-credential-gone")
def test_the_platform_of_a_service_is_pulled_although_a_credential_program_is_gone(pushed, folder, monkeypatch):
    Path("config.json").write_text('{"credsStore": "gone"}')
    monkeypatch.setenv("DOCKER_CONFIG", str(folder))
    make(describe(folder, {"kv": {"image": pushed, "platform": "linux/s390x", "command": "/kv"}}), {}).prepare_images()
    assert connect().api.images(pushed)


@pytest.mark.filterwarnings("ignore:docker-credential-gone")
def test_the_node_image_is_built_without_asking_a_credential_program(folder, monkeypatch):
    small = {"Dockerfile": b"FROM scratch\nCOPY Dockerfile /\n"}
    monkeypatch.setattr(docker_engine, "_image_of", lambda _: (f"{folder.name}:node", small))
    Path("config.json").write_text('{"credsStore": "gone"}')
    monkeypatch.setenv("DOCKER_CONFIG", str(folder))
    assert connect().api.images(node_image(connect()))
