"""Finds compose files for `capsize init`, and reads them without building or pulling anything."""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from capsize.cli.scaffold.dockerfiles import USUAL_FOLDERS, dockerfile_config
from capsize.cli.scaffold.project import Project
from capsize.cluster.containers.compose import UNSET_VARIABLES, USUAL_FILES, containers_of, read_project, with_profiles
from capsize.cluster.containers.facts import Facts, service_of, with_image
from capsize.errors import BackendError

COMPOSE_FILE = re.compile(r"(.*[-_.])?(docker)?compose([-_.].*)?\.ya?ml", re.IGNORECASE)
SERVICES = re.compile(r"^services:.*?^\s+(image|build):", re.MULTILINE | re.DOTALL)
"""Tells a compose file with another name."""


def compose_files(project: Project) -> list[Path]:
    """Return the compose files of a project, those with usual folders and names first."""
    files = [
        file
        for file in project.with_suffix(".yml", ".yaml")
        if not file.name.startswith(".") and ".override." not in file.name
        if COMPOSE_FILE.fullmatch(file.name) or SERVICES.search(project.text(file))
    ]
    return sorted(files, key=lambda file: (not is_usual(file), len(file.parts), file.name not in USUAL_FILES))


def is_usual(file: Path) -> bool:
    """Return whether a compose file has a usual name, in a usual folder."""
    return str(file.parent) in USUAL_FOLDERS and COMPOSE_FILE.fullmatch(file.name) is not None


def unset_variables_note(files: Sequence[Path]) -> str | None:
    """Return a note about the variables that Compose has replaced by empty text."""
    names = read_project(files, {}).get(UNSET_VARIABLES)
    if not names:
        return None
    examples = [path.name for path in files[0].parent.glob("*env*") if re.search("example|sample|template", path.name)]
    advice = f"copy {examples[0]} to .env" if examples else "write them to .env"
    return f"{files[0].name} uses variables that are not set: {', '.join(names)}; export them, or {advice}"


def engine_if_any() -> Any:
    """Return a client of the Docker engine; None if none answers."""
    from capsize.cluster.backends.docker_engine import connect

    try:
        return connect(10)
    except BackendError:
        return None


def profiles_in(files: Sequence[Path]) -> list[str]:
    """Return the names of all profiles. Raises AdapterError."""
    services = read_project(files, with_profiles({}, ["*"])).get("services", {})
    return list(dict.fromkeys(name for service in services.values() for name in service.get("profiles", ())))


def base_of(file: Path) -> Path | None:
    """Return the compose file with a usual name that this one may extend."""
    usual = (file.with_name(name) for name in USUAL_FILES)
    return None if file.name in USUAL_FILES else next(filter(Path.is_file, usual), None)


def services_of(files: Sequence[Path], profiles: Sequence[str] = ()) -> list[Facts]:
    """Return the containers that Compose would make, with what is known of their images. Raises AdapterError."""
    from capsize.cluster.containers.images import ServiceImage, image_of_service

    project, engine = read_project(files, with_profiles({}, profiles) if profiles else {}), engine_if_any()
    containers: list[Facts] = []
    for facts in containers_of(project):
        image = image_of_service(project, service_of(facts))
        if isinstance(image, ServiceImage):
            build = project["services"][image.service]["build"]
            config = dockerfile_config(Path(build.get("context", "."), build.get("dockerfile", "Dockerfile")))
            name = project["services"][image.service].get("image", image.tag[-12:])
            named = {**facts, "Config": {**facts["Config"], "Image": name}}
            containers.append(with_image(named | {"IsBuilt": True}, {"Id": image.tag, "Config": config}))
        else:
            containers.append(with_image(facts, engine and image.present(engine)))
    return containers
