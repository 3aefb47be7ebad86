import secrets

import docker
import pytest


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """The current folder. The images that have its name in a tag or a label are removed."""
    folder = tmp_path / secrets.token_hex(6)
    folder.mkdir()
    monkeypatch.chdir(folder)
    yield folder
    api = docker.from_env().api
    for image in api.images():
        if folder.name in str((image["RepoTags"], image["Labels"])):
            api.remove_image(image["Id"], force=True)
