"""Which place is chosen, and what is said about it."""

import json
import threading
from collections.abc import Iterator
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, NoReturn

import pytest

from capsize.cluster.backends.choose import choose_backend
from capsize.cluster.backends.docker_engine import engine_address
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.backends.run_manifest import run_manifests
from capsize.config import RunConfig
from capsize.errors import BackendError, UsageError
from capsize.run.preparation import Preparation
from capsize.test.plan.planner import create_cluster, plan_test

NOWHERE = "unix:///nowhere/docker.sock"
VERSION = {"Version": "28.3.0", "ApiVersion": "1.51", "MinAPIVersion": "1.24", "Os": "linux", "Arch": "amd64"}
ROOTLESS = ["name=seccomp,profile=builtin", "name=rootless", "name=cgroupns"]
NO_REGISTRY = {"message": 'Get "https://registry.test/v2/": dial tcp: lookup registry.test: no such host'}


class Engine(ThreadingHTTPServer):
    """An engine that says of itself what `answers` has for each path; anything else is an error of its own."""

    answers: dict[str, Any]
    has_images = True
    pulls = 0


class Questions(BaseHTTPRequestHandler):
    server: Engine

    def do_GET(self) -> None:
        path = self.path.partition("?")[0]
        word = path.split("/", 2)[2] if path.startswith("/v1") else path.strip("/")
        code, answer = (200, self.server.answers[word]) if word in self.server.answers else (500, NO_REGISTRY)
        self.server.pulls += word == "images/create"
        if word.startswith("images/") and word.endswith("/json"):
            code, answer = (200, {"Id": "sha256:1"}) if self.server.has_images else (404, {"message": "No such image"})
        body = json.dumps(answer).encode()
        self.send_response(code)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self) -> None:
        self.do_GET()

    def log_message(self, format: str, *args: Any) -> None:
        pass


@pytest.fixture
def engine(monkeypatch: pytest.MonkeyPatch) -> Iterator[Engine]:
    """An engine that answers, and can do nothing else."""
    with Engine(("127.0.0.1", 0), Questions) as server:
        server.answers = {"_ping": "OK", "version": VERSION}
        monkeypatch.setenv("DOCKER_HOST", f"tcp://127.0.0.1:{server.server_port}")
        monkeypatch.setattr("capsize.cluster.backends.docker_engine._image_problems", {})
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield server
        server.shutdown()
        thread.join()


@pytest.mark.docker
def test_an_engine_that_answers_is_chosen_and_its_version_told() -> None:
    backend, why = choose_backend("auto", "t")
    assert backend.name == "docker"
    assert why.startswith("docker: engine ")
    assert why.endswith(" answers")


def test_without_an_engine_local_is_chosen_and_the_reason_told(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_HOST", NOWHERE)
    backend, why = choose_backend("auto", "t")
    assert isinstance(backend, LocalBackend)
    assert why == "local: processes on this machine (Docker is optional, and not running)"


def test_an_engine_that_is_there_but_does_not_answer_gets_its_reason(monkeypatch, tmp_path):
    (tmp_path / "s").touch()
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/s")
    _, why = choose_backend("auto", "t")
    assert why.startswith("local: processes on this machine (Docker is optional; no Docker engine answers at unix:")


def test_docker_by_name_without_an_engine_is_one_clear_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_HOST", NOWHERE)
    with pytest.raises(BackendError, match=r"--backend docker: no Docker engine answers at .*; start Docker on"):
        choose_backend("docker", "t")


def test_a_busy_engine_gets_time_to_answer_and_more_if_the_user_named_it(monkeypatch: pytest.MonkeyPatch) -> None:
    waited: dict[str, int] = {}

    def connect(timeout_s: int) -> NoReturn:
        waited[name] = timeout_s
        raise BackendError("timed out")

    monkeypatch.setattr("capsize.cluster.backends.docker_engine.connect", connect)
    for name in ("auto", "docker"):
        with suppress(BackendError):
            choose_backend(name, "t")
    assert 10 <= waited["auto"] < waited["docker"]


def test_without_root_disks_are_our_own_or_missing_and_the_reason_told(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    monkeypatch.setattr("capsize.cluster.backends.local.why_no_fuse", lambda: "")
    backend, _ = choose_backend("local", "t")
    assert backend.disk == "fuse"
    assert {"disks", "power", "fuse"} <= backend.capabilities()
    monkeypatch.setattr("capsize.cluster.backends.local.why_no_fuse", lambda: "no fusermount3")
    backend, _ = choose_backend("local", "t")
    assert backend.capabilities().isdisjoint({"disks", "power", "fuse"})
    assert "need root" in backend.why_not("disks")
    assert "no fusermount3" in backend.why_not("disks")


def test_a_word_that_is_no_backend_is_told_with_the_nearest_one() -> None:
    with pytest.raises(UsageError, match="--backend: unknown backend 'dokcer'; did you mean 'docker'"):
        choose_backend("dokcer", "t")


def test_docker_desktop_and_rootless_engines_are_chosen_like_any_other(engine: Engine) -> None:
    engine.answers["info"] = {"OperatingSystem": "Docker Desktop", "SecurityOptions": ROOTLESS}
    engine.answers["version"] = {**VERSION, "Arch": "arm64"}
    backend, _ = choose_backend("auto", "t")
    assert (backend.name, backend.platform.name) == ("docker", "linux-arm64")


def test_the_socket_of_a_rootless_engine_is_found_if_there_is_no_other(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("DOCKER_HOST", raising=False)
    monkeypatch.delenv("DOCKER_CONTEXT", raising=False)
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path))
    monkeypatch.setattr("capsize.cluster.backends.engine_sockets.DOCKER", tmp_path / "root.sock")
    monkeypatch.setattr("capsize.cluster.backends.engine_sockets.PODMAN", tmp_path / "none.sock")
    assert engine_address() == f"unix://{tmp_path}/root.sock"
    (tmp_path / "podman").mkdir()
    for name in ("podman/podman.sock", "docker.sock", "root.sock"):
        (tmp_path / name).touch()
        assert engine_address() == f"unix://{tmp_path}/{name}"


def test_an_unknown_value_of_the_relays_variable_is_refused(engine: Engine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CAPSIZE_RELAY", "yes")
    with pytest.raises(UsageError, match="CAPSIZE_RELAY: unknown value 'yes'; use auto or always"):
        choose_backend("auto", "t")


@pytest.mark.slow
def test_an_engine_that_cannot_make_nodes_is_replaced_unless_it_was_asked_for_by_name(engine, monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path))
    engine.answers |= {"containers/json": [], "networks": [], "volumes": {"Volumes": []}}  # for the clean-up
    asked = RunConfig(seed=1, nodes=1, system="raft", faults=(), disk="plain")
    place = create_cluster(plan_test(asked), "test-instead")
    try:
        assert place.cluster.backend.name == "local"
        assert "cannot create 1 nodes" in place.why
    finally:
        place.cluster.destroy()
    with pytest.raises(BackendError, match="cannot create 1 nodes"):
        create_cluster(
            plan_test(RunConfig(seed=1, nodes=1, system="raft", faults=(), backend="docker")), "test-instead"
        )
    assert list((tmp_path / "capsize").iterdir()) == []
    assert "test-instead" not in [manifest.label for manifest in run_manifests()]


def where(configs: list[RunConfig]) -> str:
    lines: list[str] = []
    preparation = Preparation(lines.append)
    for config in configs:
        preparation.listing(config)
    return lines[-1].removeprefix("backend").strip()


def test_a_pull_that_fails_during_its_download_keeps_its_reason(
    engine: Engine, monkeypatch: pytest.MonkeyPatch
) -> None:
    engine.has_images = False
    engine.answers["images/create"] = {"errorDetail": {"message": "failed to register layer: no space left on device"}}
    monkeypatch.setenv("CAPSIZE_MIRROR", "")
    assert "(no space left on device)" in where([RunConfig(seed=1, nodes=1, faults=(), disk="plain")])


@pytest.mark.slow
@pytest.mark.parametrize(("mirror", "pulls", "reason"), [("", 1, "no such host"), ("off", 0, "CAPSIZE_MIRROR is off")])
def test_without_a_registry_the_backend_is_decided_once_in_one_short_line(
    engine: Engine, monkeypatch: pytest.MonkeyPatch, mirror: str, pulls: int, reason: str
) -> None:
    engine.has_images = False
    monkeypatch.setenv("CAPSIZE_MIRROR", mirror)
    configs = [RunConfig(seed=seed, nodes=1, faults=(), disk="plain") for seed in range(3)]
    problem = f"debian:trixie-slim cannot be pulled ({reason}); `make image-base` builds it"
    assert where(configs) == f"local: cannot build the node image: {problem}"
    created = create_cluster(plan_test(configs[1]), "test-decided")
    created.cluster.destroy()
    assert (created.cluster.backend.name, created.why) == ("local", where(configs))
    assert engine.pulls == pulls
