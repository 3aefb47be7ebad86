"""Adds the files of other images to the node image, so that all nodes share one copy of them.

Writing several hundred MB into each node, and removing them again, took longer than the run itself.
"""

import contextlib
from collections.abc import Mapping
from typing import Any

import docker.errors

from capsize.cluster.backends.cleanup import REMOVED_WITHIN_S, Cleaned
from capsize.cluster.backends.docker_engine import (
    IMAGE_LABEL,
    PORTABLE_BASE,
    connect,
    is_of_another_version,
    node_image,
)
from capsize.cluster.containers.archives import empty_folders
from capsize.cluster.containers.held_images import BUILT, is_held
from capsize.cluster.fetch.announce import announced
from capsize.cluster.fetch.builds import digest, locked
from capsize.cluster.fetch.cache import cache_dir
from capsize.cluster.fetch.images import temporary_container
from capsize.errors import BackendError

FOLDER = "/capsize/images"
OF = "capsize.copies"
"""Label of such an image: the names of the images whose files it has."""
OWN_TAGS = ("capsize-node:", f"{BUILT}:")


def files_of(image: str) -> str:
    """Return the folder in the nodes that has the files of an image."""
    return f"{FOLDER}/{image.rpartition(':')[2][:12]}"


def node_image_with(images: Mapping[str, str]) -> str:
    """Return the tag of a node image with the files of all `images` (id -> name); make it unless Docker has it.

    Then remove the one that was made for the same names before, since they stand for other images now.
    """

    client = connect(REMOVED_WITHIN_S)
    plain = node_image(client, PORTABLE_BASE)
    wanted, names = sorted(images), ",".join(sorted(set(images.values())))
    tag = f"{plain}-{digest(wanted)}"
    cache_dir().mkdir(parents=True, exist_ok=True)
    with locked(cache_dir()):  # several runs may start at once
        with contextlib.suppress(docker.errors.ImageNotFound):
            client.images.get(tag)
            return tag
        with announced(f"copying the image {names}, this time only; `capsize cleanup` removes the copy"):
            _make(client.api, plain, wanted, tag, names)
        for old in client.images.list(filters={"label": f"{OF}={names}"}):
            if tag not in old.tags and any(plain in each for each in old.tags):
                with contextlib.suppress(docker.errors.APIError):  # another run uses it
                    client.images.remove(str(old.id))
    return tag


def remove_images() -> Cleaned:
    """Remove the images that capsize copied or built, and the node images of other versions, unless a run uses them.

    The next run that needs one makes it again.
    """

    cleaned = Cleaned()
    try:
        client = connect(REMOVED_WITHIN_S)
    except BackendError:  # then there are no images, or clean-up has reported it
        return cleaned
    doomed = [(image, "built from a Dockerfile") for image in client.images.list(BUILT)]
    for image in client.images.list(filters={"label": IMAGE_LABEL}):
        if OF in image.labels:
            doomed.append((image, f"copied from {image.labels[OF]}"))
        elif is_of_another_version(image):
            doomed.append((image, "of another version of capsize"))
    for image, source in doomed:
        own_tags = [tag for tag in image.tags if tag.rpartition("/")[2].startswith(OWN_TAGS)]
        if image.tags and not own_tags:  # the user's image has inherited our label
            continue
        what = f"image {', '.join(own_tags) or image.short_id}, {source}"
        if any(map(is_held, own_tags)):
            cleaned.spared.append(f"{what}, is in use: the command that built it still runs")
            continue
        try:
            for name in own_tags or [str(image.id)]:  # one image may have several tags
                client.images.remove(name)
            cleaned.removed.append(what)
        except docker.errors.ImageNotFound:
            continue
        except docker.errors.APIError as error:
            cleaned.spared.append(f"{what}, is in use: {error.explanation}")
    return cleaned


def _make(api: Any, plain: str, images: list[str], tag: str, names: str) -> None:

    with temporary_container(api, plain, ["true"]) as node:
        api.put_archive(node, "/", empty_folders([FOLDER, *map(files_of, images)], 0o755))
        for image in images:
            with temporary_container(api, image, ["true"]) as source:
                api.put_archive(node, files_of(image), api.export(source, chunk_size=1 << 20))
        repository, _, version = tag.partition(":")
        api.commit(node, repository, version, changes=[f"LABEL {OF}={names}"])
