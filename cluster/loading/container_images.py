"""Adds the files of other images to the node image, so that all nodes share one copy of them.

Writing several hundred MB into each node, and removing them again, took longer than the run itself.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import io
import os
import tarfile
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from capsize.cluster.fetch.announce import announced
from capsize.cluster.fetch.packages import cache_dir
from capsize.errors import BackendError

if TYPE_CHECKING:
    from capsize.cluster.backends.cleanup import Cleaned

FOLDER = "/capsize/images"
OF = "capsize.copies"
"""Label of such an image: the containers that it was made for."""


def files_of(image: str) -> str:
    """Return the folder in the nodes that has the files of an image."""
    return f"{FOLDER}/{_short(image)}"


def node_image_with(images: Iterable[str], *, containers: Iterable[str]) -> str:
    """Return the tag of a node image with the files of all `images`; make it unless Docker has it.

    Then remove the one that was made for the same `containers` before, since their image has changed.
    """
    import docker.errors

    from capsize.cluster.backends.cleanup import REMOVED_WITHIN_S
    from capsize.cluster.backends.docker_engine import connect, node_image

    client = connect(REMOVED_WITHIN_S)
    plain, wanted, names = node_image(client), sorted(set(images)), ",".join(sorted(containers))
    tag = f"{plain}-{hashlib.sha256(repr(wanted).encode()).hexdigest()[:12]}"
    cache_dir().mkdir(parents=True, exist_ok=True)
    lock = os.open(cache_dir(), os.O_RDONLY)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)  # several runs may start at once
        with contextlib.suppress(docker.errors.ImageNotFound):
            client.images.get(tag)
            return tag
        with announced(f"copying the image of {names}, this time only; `capsize cleanup` removes the copy"):
            _make(client.api, plain, wanted, tag, names)
        for old in client.images.list(filters={"label": f"{OF}={names}"}):
            if tag not in old.tags:
                with contextlib.suppress(docker.errors.APIError):  # another run uses it
                    client.images.remove(str(old.id))
    finally:
        os.close(lock)
    return tag


def remove_images() -> Cleaned:
    """Remove the images that were made here, and the node images of other versions; spare those that a run uses.

    The next run that needs one makes it again.
    """
    import docker.errors

    from capsize.cluster.backends.cleanup import REMOVED_WITHIN_S, Cleaned
    from capsize.cluster.backends.docker_engine import IMAGE_LABEL, connect, is_of_another_version

    cleaned = Cleaned()
    try:
        client = connect(REMOVED_WITHIN_S)
    except BackendError:  # then there are no images, or clean-up has reported it
        return cleaned
    for image in client.images.list(filters={"label": IMAGE_LABEL}):
        if OF not in image.labels and not is_of_another_version(image):
            continue
        source = f"copied from {image.labels[OF]}" if OF in image.labels else "of another version of capsize"
        what = f"image {', '.join(image.tags) or image.short_id}, {source}"
        try:
            for name in image.tags or [str(image.id)]:  # one image may have several tags
                client.images.remove(name)
            cleaned.removed.append(what)
        except docker.errors.ImageNotFound:
            continue
        except docker.errors.APIError as error:
            cleaned.spared.append(f"{what}, is in use: {error.explanation}")
    return cleaned


def _make(api: Any, plain: str, images: list[str], tag: str, names: str) -> None:
    from capsize.cluster.backends.docker_engine import OWNER_LABEL, RUN_LABEL
    from capsize.cluster.backends.run_manifest import ProcessIdentity

    # The labels let clean-up remove the containers if this process is killed.
    labels = {RUN_LABEL: f"image-{os.getpid()}", OWNER_LABEL: str(ProcessIdentity.this())}
    made: list[str] = []

    def container(image: str) -> str:
        made.append(api.create_container(image, ["true"], labels=labels)["Id"])
        return made[-1]

    try:
        node = container(plain)
        api.put_archive(node, "/", _folders([FOLDER, *map(files_of, images)]))
        for image in images:
            api.put_archive(node, files_of(image), api.export(container(image), chunk_size=1 << 20))
        repository, _, version = tag.partition(":")
        api.commit(node, repository, version, changes=[f"LABEL {OF}={names}"])
    finally:
        for each in made:
            api.remove_container(each, force=True, v=True)


def _folders(paths: Iterable[str]) -> bytes:
    """Return an archive with these folders."""
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as archive:
        for path in paths:
            folder = tarfile.TarInfo(path.strip("/"))
            folder.type, folder.mode = tarfile.DIRTYPE, 0o755
            archive.addfile(folder)
    return file.getvalue()


def _short(image: str) -> str:
    return image.rpartition(":")[2][:12]
