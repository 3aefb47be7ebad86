"""Images with the files of users' containers can be removed again."""

from types import SimpleNamespace
from typing import Any

import pytest
from docker.errors import APIError

from capsize.cluster.backends import docker_engine
from capsize.cluster.backends.docker_engine import IMAGE_LABEL
from capsize.cluster.containers.node_image import OF, remove_images
from capsize.errors import BackendError


class Images:
    """The engine's images; a container uses "used"."""

    def __init__(self) -> None:
        current = docker_engine._image_of(docker_engine.BASE)[0]
        copied = {IMAGE_LABEL: "node", OF: "etcd-1,etcd-2"}
        node = {IMAGE_LABEL: "node"}
        self.left = {"capsize-node:copy": copied, "capsize-node:used": copied, "capsize-node:old": node, current: node}
        self.left |= {"made-from-ours:1": node, "capsize-build:kv": {}, "shop-kv:latest": {}}

    def list(self, name: str | None = None, filters: dict[str, str] | None = None) -> list[Any]:
        if name:
            return [SimpleNamespace(id="8", tags=["shop-kv:latest", f"{name}:kv"], labels={})]
        return [SimpleNamespace(id="7", tags=[tag], labels=labels) for tag, labels in self.left.items() if labels]

    def remove(self, tag: str) -> None:
        if tag.endswith("used"):
            raise APIError("409", explanation="conflict: container 7 uses it")
        del self.left[tag]


def test_copied_images_and_those_of_other_versions_are_removed_unless_a_run_uses_them(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    images = Images()
    monkeypatch.setattr("capsize.cluster.containers.node_image.connect", lambda _: SimpleNamespace(images=images))
    cleaned = remove_images()
    current = docker_engine._image_of(docker_engine.BASE)[0]
    assert [*images.left] == ["capsize-node:used", current, "made-from-ours:1", "shop-kv:latest"]
    assert "image capsize-node:copy, copied from etcd-1,etcd-2" in cleaned.removed
    assert "container 7 uses it" in cleaned.spared[0]


def test_without_an_engine_there_is_nothing_to_remove(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(_: int) -> None:
        raise BackendError("no Docker engine answers")

    monkeypatch.setattr("capsize.cluster.containers.node_image.connect", refuse)
    assert remove_images().removed == []
