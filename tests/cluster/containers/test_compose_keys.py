"""A key of a compose file is applied, harmless, or reported."""

import pytest

from capsize.cluster.containers.compose import UNSET_VARIABLES, containers_of, read_project
from capsize.cluster.containers.container import read_container
from capsize.cluster.containers.facts import with_image
from capsize.cluster.containers.mounted_files import HostFiles


def container(service, image=None, **project):
    (facts,) = containers_of({"name": "shop", "services": {"kv": {"image": "kv", **service}}, **project})
    return read_container("kv", with_image(facts, image), HostFiles(()))


VOLUME = {"type": "volume", "source": "data", "target": "/data"}


@pytest.mark.parametrize(
    ("service", "project", "named"),
    [
        ({"pre_start": [{"command": ["format"]}]}, {}, "`pre_start`"),
        ({"of_next_year": False}, {}, "`of_next_year`"),
        ({}, {"of_next_year": {"a": 1}}, "`of_next_year`"),
        ({"healthcheck": {"of_next_year": 1}}, {}, "`healthcheck.of_next_year`"),
        ({"volumes": [{**VOLUME, "volume": {"nocopy": True}}]}, {}, "`volumes.volume.nocopy`"),
        ({"volumes": [VOLUME]}, {"volumes": {"data": {"of_next_year": 1}}}, "`volumes.data.of_next_year`"),
        ({"volumes": [{"type": "image", "source": "tools", "target": "/tools"}]}, {}, "/tools is not mounted"),
        ({"networks": {"a": {"interface_name": "lan"}}}, {"networks": {"a": {"name": "a"}}}, "a.interface_name`"),
        ({"deploy": {"resources": {"reservations": {"devices": [{}]}}}}, {}, "reservations.devices`"),
        ({"volumes_from": ["container:other"]}, {}, "container:other"),
    ],
)
def test_a_key_that_is_not_applied_is_an_unmet_need(service, project, named):
    (need,) = container(service, **project).unmet_needs
    assert named in need


def test_harmless_keys_and_those_of_unused_parts_are_not_reported():
    service = {"labels": {"a": "b"}, "logging": {"driver": "none"}, "x-mine": 1, "deploy": {"placement": {}}}
    copy = container(service, volumes={"unused": {"of_next_year": 1}}, **{"x-anchor": {"a": 1}})
    assert copy.unmet_needs == copy.differences == ()


def test_a_limit_is_a_difference_that_excuses_no_crash():
    copy = container({"pids_limit": 9, "deploy": {"resources": {"reservations": {"memory": "9"}}}})
    assert (copy.unmet_needs, len(copy.differences)) == ((), 2)


def test_the_stop_signal_is_that_of_the_service_or_else_of_its_image():
    image = {"Id": "sha256:7", "Config": {"StopSignal": "SIGINT"}}
    assert container({}).stop_signal == "SIGTERM"
    assert container({}, image).stop_signal == "SIGINT"
    assert container({"stop_signal": "SIGUSR1"}, image).stop_signal == "SIGUSR1"


@pytest.mark.program("docker-compose")
def test_what_compose_adds_by_itself_is_known_and_unset_variables_are_listed(tmp_path):
    (tmp_path / "compose.yaml").write_text("""
        services:
          kv:
            build: .
            command: kv ${NO_SUCH_USER} ${NO_SUCH_PORT:-7}
            ports: ["7000:7000"]
            deploy: {resources: {limits: {memory: 1g}}}
            volumes: ["data:/data", "./conf:/conf", {type: tmpfs, target: /run, tmpfs: {size: 1m, mode: 01777}}]
            depends_on: [other]
          other: {image: kv}
        volumes: {data: {}}
    """)
    project = read_project([tmp_path / "compose.yaml"], {})
    copy = read_container("kv", containers_of(project)[0], HostFiles(()))
    assert (copy.unmet_needs, copy.tmpfs) == ((), {"/run": "size=1048576,mode=1777"})
    assert project[UNSET_VARIABLES] == ["NO_SUCH_USER"]
