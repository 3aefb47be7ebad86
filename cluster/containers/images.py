"""Pulls or builds the user's images, once for each command. Built ones get tags of capsize, so the user's own stay."""

import contextlib
import json
import os
import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import docker.errors

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.backends.docker_context import context_address
from capsize.cluster.backends.docker_engine import engine_address
from capsize.cluster.backends.run_manifest import temporary_folder
from capsize.cluster.containers.compose import compose_command
from capsize.cluster.containers.facts import Facts
from capsize.cluster.containers.held_images import BUILT, hold
from capsize.cluster.fetch.builds import digest, once_for_command, result_for_command, run_build
from capsize.cluster.fetch.images import pulled_image
from capsize.errors import AdapterError

REMOVED_WITHIN_S = 20.0


@dataclass(frozen=True)
class Image:
    """An image that the engine has, or can pull."""

    tag: str
    platform: str | None = field(default=None, kw_only=True)
    """What to pull, such as "linux/amd64"; None for the nodes' processor."""

    def present(self, client: Any) -> Facts | None:
        """Return what the engine knows about it; None if it is missing."""
        try:
            return dict(client.api.inspect_image(self.tag))
        except docker.errors.NotFound:
            return None

    def current(self, client: Any) -> Facts | None:
        """Return the image that this command uses; None if it has yet to be pulled or built."""
        made: Facts | None = result_for_command(self._setting)
        return made or (None if self.tag.startswith(BUILT) else self.present(client))

    @property
    def _setting(self) -> list[str]:
        return ["image", engine_address(), self.tag]

    def get(self, client: Any) -> Facts:
        """Pull or build it if necessary. All runs of a command get the same image, even if its tag moves."""
        return dict(once_for_command(self._setting, partial(self._make, client)))

    def _make(self, client: Any) -> Any:
        return pulled_image(client, self.tag, self.platform)

    def _build(self, client: Any, what: str, argv: Sequence[str], folder: Path) -> Any:
        # An attestation has the time of the build. On the containerd store, each build would then get a new id.
        env = {**os.environ, "BUILDKIT_PROGRESS": "plain", "BUILDX_NO_DEFAULT_ATTESTATIONS": "1"}
        if not env.get("DOCKER_HOST") and not context_address():
            env["DOCKER_HOST"] = engine_address()
        old, before = self.present(client), set(client.api.images(all=True, quiet=True))
        run_build(what, argv, folder, env, partial(_remove_unfinished, client.api, before))
        built = client.api.inspect_image(self.tag)
        hold(client.api, built["Id"], self.tag)
        if old is not None:
            _remove_untagged(client.api, old["Id"])
        return built


@dataclass(frozen=True)
class DockerfileImage(Image):
    """An image that `docker build` makes."""

    file: Path
    flags: tuple[str, ...]
    context: Path

    @classmethod
    def of(cls, file: Path, context: Path, flags: Sequence[str]) -> DockerfileImage:
        """Return the image of a Dockerfile, with further flags for `docker build`."""
        return cls(_tag(context.name, [file, context, flags]), file, tuple(flags), context)

    def _make(self, client: Any) -> Any:
        program = shutil.which("docker") or shutil.which("podman")
        if program is None:
            raise AdapterError("`dockerfile` needs the command docker or podman")
        if not self.file.is_file():
            raise AdapterError(f"`dockerfile` names {self.file}, which is not a file")
        argv = [program, "build", "--force-rm", f"--tag={self.tag}", f"--file={self.file}", *self.flags]
        if _has_buildx(program):
            argv.append("--load")  # some builders keep their result to themselves
        return self._build(client, f"the build of {self.file.name}", [*argv, str(self.context)], self.file.parent)


@dataclass(frozen=True)
class ServiceImage(Image):
    """An image that Compose builds."""

    project: Mapping[str, Any]
    service: str

    def _make(self, client: Any) -> Any:
        services = {
            name: {"image": _service_tag(service), **_build_of(service)}
            for name, service in self.project["services"].items()
            if "build" in service
        }
        with temporary_folder("compose") as folder:
            builds = {"name": BUILT, "services": services, "secrets": self.project.get("secrets", {})}
            (folder / "builds.json").write_text(json.dumps(builds))
            argv = [*compose_command(), "--file=builds.json", "build", self.service]
            return self._build(client, f"the build of the service {self.service}", argv, folder)


def image_of_service(project: Mapping[str, Any], name: str) -> Image:
    """Return the image of a service. Services with the same `build` share one, as do those that name its `image`."""
    services = project["services"]
    for other in (name, *services):
        tags = {
            services[each].get("image", f"{project['name']}-{each}").removesuffix(":latest") for each in (name, other)
        }
        if "build" in services[other] and len(tags) == 1:
            return ServiceImage(_service_tag(services[other]), project, other)
    return Image(services[name]["image"], platform=services[name].get("platform"))


def _build_of(service: Mapping[str, Any]) -> dict[str, Any]:
    build = {key: value for key, value in service["build"].items() if key not in ("tags", "cache_to")}
    return {"build": build, **{key: service[key] for key in service.keys() & {"platform"}}}


def _service_tag(service: Mapping[str, Any]) -> str:
    return _tag(Path(service["build"].get("context", "")).name, _build_of(service))


def _tag(name: str, setting: object) -> str:
    return f"{BUILT}:{re.sub(r'[^A-Za-z0-9]', '_', name)[:40] or 'image'}-{digest(setting)}"


def _has_buildx(program: str) -> bool:
    usage = subprocess.run([program, "build", "--help"], capture_output=True, check=False).stdout
    return b"--load" in usage


def _remove_unfinished(api: Any, before: set[str], output: str) -> None:
    """Remove the containers and the new layers that the output of Docker's classic builder names. BuildKit has none."""
    for container in re.findall(r"---> Running in ([0-9a-f]{12})", output)[-1:]:
        wait_until(partial(_is_removed, api, container), REMOVED_WITHIN_S, 0.1)
    for layer in reversed(re.findall(r"---> ([0-9a-f]{12})", output)):
        if not any(image.startswith(f"sha256:{layer}") for image in before):
            _remove_untagged(api, layer)


def _is_removed(api: Any, container: str) -> bool:
    try:
        api.remove_container(container, force=True, v=True)
    except docker.errors.APIError as error:  # the engine may be removing it, too
        return isinstance(error, docker.errors.NotFound)
    return True


def _remove_untagged(api: Any, image: str) -> None:
    with contextlib.suppress(docker.errors.APIError):  # it is gone, or in use
        if not api.inspect_image(image)["RepoTags"]:
            api.remove_image(image)
