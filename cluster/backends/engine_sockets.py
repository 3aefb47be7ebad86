"""Where container engines listen by default. It does not import the Docker client, which is slow to load."""

import os
from pathlib import Path

DOCKER = Path("/var/run/docker.sock")
PODMAN = Path("/run/podman/podman.sock")


def engine_sockets() -> list[Path]:
    """Return the sockets of Docker, rootless Docker, rootless Podman and Podman, in the order to try them."""
    own = Path(os.environ.get("XDG_RUNTIME_DIR") or f"/run/user/{os.geteuid()}")
    return [DOCKER, own / "docker.sock", own / "podman/podman.sock", PODMAN]
