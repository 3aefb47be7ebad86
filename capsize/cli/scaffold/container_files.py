"""Finds compose files and Dockerfiles for `capsize init`, and reads them without building or pulling anything."""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from capsize.cluster.containers.compose import USUAL_FILES, containers_of, read_project
from capsize.cluster.containers.facts import Facts, service_of, with_image
from capsize.errors import BackendError

COMPOSE_FILE = re.compile(r"(.*[-_.])?(docker)?compose([-_.].*)?\.ya?ml", re.IGNORECASE)
DOCKERFILE = re.compile(r"(docker|container)file", re.IGNORECASE)
FOLDERS = (".", "docker", "compose", "docker-compose", "deploy", "deployment", "deployments")


def compose_files() -> list[Path]:
    """Return the compose files of the current folder and its usual subfolders, those with the usual names first."""
    return _files(COMPOSE_FILE)


def find_dockerfile() -> Path | None:
    """Return the Dockerfile of the current folder or its usual subfolders."""
    return next(iter(_files(DOCKERFILE)), None)


def _files(pattern: re.Pattern[str]) -> list[Path]:
    files: list[Path] = []
    for folder in filter(Path.is_dir, map(Path, FOLDERS)):
        own = [path for path in folder.glob("*") if pattern.fullmatch(path.name) and path.is_file()]
        files += sorted(own, key=lambda path: (path.name not in USUAL_FILES, path.name))
    return files


def engine_if_any() -> Any:
    """Return a client of the Docker engine; None if none answers."""
    from capsize.cluster.backends.docker_engine import connect

    try:
        return connect(10)
    except BackendError:
        return None


def services_of(files: Sequence[Path]) -> list[Facts]:
    """Return the containers that Compose would make, with what is known of their images. Raises AdapterError."""
    from capsize.cluster.containers.images import ServiceImage, image_of_service

    project, engine = read_project(files, {}), engine_if_any()
    containers: list[Facts] = []
    for facts in containers_of(project):
        image = image_of_service(project, service_of(facts))
        if isinstance(image, ServiceImage):
            build = project["services"][image.service]["build"]
            config = dockerfile_config(Path(build.get("context", "."), build.get("dockerfile", "Dockerfile")))
            name = project["services"][image.service].get("image", image.tag[-12:])
            named = {**facts, "Config": {**facts["Config"], "Image": name}}
            containers.append(with_image(named, {"Id": image.tag, "Config": config}))
        else:
            containers.append(with_image(facts, engine and image.present(engine)))
    return containers


def dockerfile_config(path: Path) -> dict[str, Any]:
    """Return the ports and the command that the last stage of a Dockerfile states, as an image has them."""
    config: dict[str, Any] = {}
    for instruction, rest in _instructions(path):
        if instruction == "FROM":
            config = {}
        elif instruction == "EXPOSE":
            config.setdefault("ExposedPorts", {}).update(dict.fromkeys(re.findall(r"\b\d+(?:/[a-z]+)?", rest)))
        elif instruction in ("ENTRYPOINT", "CMD"):
            config[instruction.capitalize()] = rest.removeprefix("exec ").split()
            with contextlib.suppress(ValueError, TypeError):
                config[instruction.capitalize()] = [str(word) for word in json.loads(rest)]
    return config


def dockerfile_line(path: Path, back: str) -> str:
    """Return the line of a TOML file that names a Dockerfile; `back` leads from that file to the current folder."""
    copied = [rest.split() for instruction, rest in _instructions(path) if instruction in ("COPY", "ADD")]
    sources = {word for words in copied for word in words[:-1] if word[0] not in "-/"}
    is_alone = sources.isdisjoint({".", "./"}) and any((path.parent / source).exists() for source in sources)
    value = json.dumps(f"{back}/{path}")
    if path.parent != Path() and not is_alone:
        value = f"{{path = {value}, context = {json.dumps(back)}}}"
    return f'dockerfile = {value}    # built once for each capsize command; or write image = "NAME"'


def _instructions(path: Path) -> list[tuple[str, str]]:
    text = path.read_text(encoding="utf-8-sig", errors="replace") if path.is_file() else ""
    lines = re.findall(r"^[ \t]*([A-Za-z]+)[ \t]+(.*)", re.sub(r"\\[ \t]*\n", " ", text), re.MULTILINE)
    return [(instruction.upper(), rest.strip()) for instruction, rest in lines]
