"""capsize builds the user's images. CI runs this on an engine with BuildKit and the containerd image store."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import docker
import pytest
from composing import describe, edit

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.fetch.command_scope import one_command
from capsize.cluster.loading.find import make
from capsize.errors import AdapterError

pytestmark = [pytest.mark.slow, pytest.mark.docker]
DOCKERFILE = 'dockerfile = "Dockerfile"'
BOTH = pytest.mark.parametrize(
    "toml", [DOCKERFILE, pytest.param('compose = "compose.yaml"', marks=pytest.mark.program("docker-compose"))]
)
BUILT = {"kv": {"build": ".", "image": "capsize-test/untouched", "command": "/kv"}}


def image_of(path):
    system = make(path, {})
    system.prepare_images()
    return system.containers[0].image


def image_of_another_command(path):
    code = "import sys; from capsize.cluster.loading.find import make; system = make(sys.argv[1], {})"
    code += "; system.prepare_images(); print(system.containers[0].image)"
    return subprocess.check_output([sys.executable, "-c", code, path], text=True).strip()


def exists(image):
    return image in docker.from_env().api.images(all=True, quiet=True)


@BOTH
def test_an_unchanged_build_keeps_its_id_so_it_is_copied_only_once(folder, toml):
    Path("Dockerfile").write_text(f"FROM scratch\nCOPY Dockerfile /{folder.name}\n")
    path = describe(folder, BUILT, toml)
    assert image_of(path) == image_of(path)


def test_an_image_stays_as_long_as_the_command_that_built_it(folder):
    Path("Dockerfile").write_text(f"FROM scratch\nCOPY Dockerfile /{folder.name}/first\n")
    path = describe(folder, toml=DOCKERFILE)
    ours = image_of(path)
    edit("Dockerfile", "first", "second")
    of_ended_command = image_of_another_command(path)
    assert exists(ours)
    edit("Dockerfile", "second", "third")
    image_of(path)
    assert not exists(of_ended_command)


@pytest.mark.current_engine
def test_a_container_that_has_lost_its_image_must_be_created_again(folder):
    Path("Dockerfile").write_text("FROM scratch\nCOPY Dockerfile /first\n")
    build = ["docker", "build", "--tag", folder.name, "."]
    subprocess.run(build, check=True)
    container = docker.from_env().containers.create(folder.name, "/kv")
    try:
        edit("Dockerfile", "first", "second")
        subprocess.run(build, check=True)
        with pytest.raises(AdapterError, match=f"{folder.name} is built again; create the container again"):
            image_of(describe(folder, toml=f'containers = ["{container.name}"]'))
    finally:
        container.remove()


@BOTH
@pytest.mark.long
def test_a_command_builds_once_and_the_next_one_sees_the_change(folder, toml):
    def digests():
        system = make(describe(folder, BUILT, toml), {})
        system.prepare_images()
        assert "glibc" in system.refuses("docker")["libfaketime"]
        return system.image_digests()

    Path("Dockerfile").write_text("FROM scratch\nCOPY kv /\n")
    Path("kv").write_text(f"bug {folder.name}")
    before = digests()
    with one_command():
        assert digests() == before
        edit("kv", "bug", "fix")
        assert digests() == before
    assert digests() != before
    assert not docker.from_env().images.list(BUILT["kv"]["image"])


@BOTH
@pytest.mark.long
def test_a_failed_build_shows_the_error_of_its_step(folder, toml):
    Path("Dockerfile").write_text("FROM debian:bookworm-slim\nRUN python3 -c 'import raft' || { seq 30; false; }\n")
    with pytest.raises(AdapterError, match="No module named 'raft'"):
        make(describe(folder, BUILT, toml), {}).prepare_images()


@BOTH
def test_a_reason_without_the_word_error_is_shown_and_the_whole_output_is_kept(folder, toml):
    steps = "RUN echo optional tool not found\nRUN echo go.mod requires go $((100 + 26)); false\n"
    Path("Dockerfile").write_text(f"FROM debian:bookworm-slim\n{steps}")
    with pytest.raises(AdapterError, match="requires go 126") as caught:
        image_of(describe(folder, BUILT, toml))
    log = Path(str(caught.value).rpartition(" is in ")[2])
    assert "optional tool not found" in log.read_text()
    log.unlink()


@BOTH
@pytest.mark.long
@pytest.mark.realtime
def test_nothing_is_left_after_ctrl_c_in_a_build(folder, toml, monkeypatch):
    Path("Dockerfile").write_text(f"FROM debian:bookworm-slim\nLABEL test={folder.name}\nRUN sleep 200\n")
    Path("tmp").mkdir()
    monkeypatch.setenv("TMPDIR", str(folder / "tmp"))
    monkeypatch.setenv("DOCKER_BUILDKIT", "0")  # its steps are visible
    api, ours = docker.from_env().api, {"label": f"test={folder.name}"}
    argv = [sys.executable, "-m", "capsize", "run", "--faults=none", "--system", describe(folder, BUILT, toml)]
    with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True, process_group=0) as run:
        is_building = wait_until(lambda: bool(api.containers(filters=ours)), 120, 0.2)
        os.killpg(run.pid, signal.SIGINT)
        output = run.communicate()[1]
    assert is_building, output
    assert (run.returncode, "Traceback" in output) == (255, False)
    assert api.containers(all=True, filters=ours) == api.images(all=True, filters=ours) == []
    assert not list(Path("tmp").iterdir())
