"""What the keys `image`, `dockerfile` and `compose` mean, before anything runs."""

import re

import pytest
from composing import describe

from capsize.cluster.loading.find import load, make
from capsize.cluster.runs_images import describe_differences
from capsize.errors import AdapterError

COMPOSE = pytest.mark.program("docker-compose")


@pytest.mark.parametrize(
    ("toml", "problem"),
    [
        ('image = "a"\ndockerfile = "b"', "exclude each other"),
        ('image = "a:{option.version}"', r"not under \[options\]"),
        ('image = "a"\njobs = ["b"]', "jobs needs compose"),
        ('dockerfile = {context = "."}', "path"),
        ('compose = "a"\nnode.command = ["b"]', "node.command has no effect"),
        ('compose = "a"\nroles.b.count = 1', "containers is missing"),
        ('containers = ["a"]\njobs = ["a"]', "a is a node, too"),
        ('node.command = ["a"]\nnode.configs = {"/etc/a" = ""}', "not a plain file name"),
        pytest.param('compose = "absent.yaml"', "Compose cannot read absent.yaml", marks=COMPOSE),
    ],
)
def test_a_wrong_description_is_refused(tmp_path, toml, problem):
    with pytest.raises(AdapterError, match=problem):
        load(describe(tmp_path, toml=toml))


@pytest.mark.parametrize(
    ("toml", "backend"),
    [
        ('image = "a"', "docker"),
        ('image = "a"\nnode.command = ["b"]', ""),
        ('dockerfile = "a"\nnode.command = ["b"]', "docker"),
    ],
)
def test_only_an_image_beside_a_command_still_runs_without_docker(tmp_path, toml, backend):
    assert load(describe(tmp_path, toml=toml)).only_on == backend


@COMPOSE
def test_the_nodes_are_the_replicas_of_all_services_but_jobs(tmp_path):
    (tmp_path / "compose.override.yaml").write_text("services: {kv: {deploy: {replicas: 2}}}")
    assert load(describe(tmp_path, {"kv": {}, "setup": {}})).node_names == ("kv-1", "kv-2")


@COMPOSE
@pytest.mark.docker
def test_what_the_copies_lack_is_named(tmp_path):
    server = {"volumes": ["./state:/state", "data:/data"], "depends_on": ["s3"], "mem_limit": "1g"}
    toml = 'compose = "compose.yaml"\ncontainers = ["kv1", "other-project-kv2-1"]'
    path = describe(tmp_path, {"kv1": server, "kv2": server, "s3": {}}, toml, volumes={"data": {}})
    system = make(path, {})
    text, unmet = describe_differences(system), "; ".join(system.unmet_needs())
    assert [part in unmet for part in ("s3", "its own /data", "memory", "starts empty")] == [True, True, False, False]
    for part in (
        "/state starts empty",
        "its own /data",
        "/data is a new one",
        "s3 is in depends_on",
        "memory limit",
    ):
        assert part in text


@COMPOSE
@pytest.mark.docker
@pytest.mark.slow
def test_settings_and_mounted_files_are_part_of_the_program_but_its_folder_is_not(tmp_path):
    def digests(name, flag="--fast", conf="sync = no"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "kv.conf").write_text(conf)
        system = make(
            describe(tmp_path / name, {"kv": {"command": ["sh", flag], "volumes": ["./kv.conf:/kv.conf"]}}), {}
        )
        system.prepare_images()
        return system.image_digests()

    assert digests("flag", flag="--safe") != digests("one") == digests("two") != digests("conf", conf="sync = yes")


@pytest.mark.slow
@COMPOSE
@pytest.mark.docker
@pytest.mark.parametrize(("target", "flag", "is_shared"), [
    ("/tokens", "--token=/tokens/join", True), ("/backups", "--id=N", True),
    ("/mnt", "--dir=/mnt/kvN", False), ("/mnt", "--dir=/mnt/$$HOSTNAME", False), ("/data", "--id=N", False),
])  # fmt: skip
def test_nodes_share_a_volume_unless_it_holds_their_data(tmp_path, target, flag, is_shared):
    services = {f"kv{n}": {"command": re.sub("N$", n, flag), "volumes": [f"all:{target}"]} for n in "12"}
    system = make(describe(tmp_path, services, volumes={"all": {}}), {})
    assert system.shares_files() == ("disks" in system.refuses("docker")) == is_shared


@COMPOSE
@pytest.mark.docker
def test_old_data_is_not_copied_and_common_logs_excuse_no_crash(tmp_path):
    (tmp_path / "kv1").mkdir()
    (tmp_path / "kv1" / "kv.log").touch()
    services = {
        name: {"command": "kv --log=/data/kv.log", "volumes": [f"./{name}:/data", "./logs:/var/log/mydb"]}
        for name in ("kv1", "kv2")
    }
    services["init"] = {"command": "true", "depends_on": ["kv1"], "volumes": ["./sql:/sql"]}
    services["client"] = {"command": "sleep infinity", "depends_on": ["kv1"]}
    system = make(describe(tmp_path, services), {})
    assert [mount.begins for mount in system.containers[0].mounts] == ["empty", "empty"]
    assert system.unmet_needs() == []
    assert "/sql starts empty" in describe_differences(system)
    assert "names them (client)" in describe_differences(system)
