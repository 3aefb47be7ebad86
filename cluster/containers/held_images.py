"""Keeps a built image for the command that uses it, although another command builds the same tag again.

The command adds a tag that names its process. The first build after its end removes that tag.
"""

import contextlib
import re
from typing import Any

import docker.errors

from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.cluster.fetch.builds import digest
from capsize.cluster.fetch.command_scope import command_pid

BUILT = "capsize-build"
"""The repository of the images that capsize builds from the user's Dockerfiles."""
HOLDER = re.compile(r"\.for-(\d{1,9})-[0-9a-f]{12}$")


def hold(api: Any, image: str, tag: str) -> None:
    """Keep an image of `BUILT` until this command has ended. Release those of commands that have ended."""
    api.tag(image, BUILT, tag.partition(":")[2] + _ending(command_pid()), force=True)
    for listed in api.images(BUILT):
        for other in listed["RepoTags"] or ():
            if HOLDER.search(other) and not is_held(other):
                with contextlib.suppress(docker.errors.APIError):  # another build was faster, or a container uses it
                    api.remove_image(other)


def is_held(tag: str) -> bool:
    """Return whether the tag is that of a command that still runs."""
    holder = HOLDER.search(tag)
    return holder is not None and holder[0] == _ending(int(holder[1]))


def _ending(pid: int) -> str:
    return f".for-{pid}-{digest(str(ProcessIdentity.of(pid)))}"
