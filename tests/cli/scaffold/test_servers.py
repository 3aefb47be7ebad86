"""`capsize init` lists the candidates for the server, and the user chooses one."""

import io
import json
from pathlib import Path

import pytest
from projects import described, write

from capsize.cli import invoke
from capsize.cluster.loading.image_keys import project_of
from capsize.cluster.loading.toml_file import load

pytestmark = pytest.mark.usefixtures("in_project")
COMPOSE = pytest.mark.program("docker-compose")
GO = "package main\n"
TWO = {"go.mod": "module kv", "cmd/kbench/a.go": GO, "cmd/kvd/a.go": GO}
MEMBERS = "--members=kv1:7000,kv2:7000,kv3:7000"


def compose(services=None, **settings):
    """Return a file with three nodes; `#` in their settings is their number."""
    node = json.dumps({"image": "shop:1", "command": ["--port=7000", MEMBERS], "ports": ["700#:7000"]} | settings)
    nodes = {f"kv{number}": json.loads(node.replace("#", number)) for number in "123"}
    return f"services: {json.dumps(nodes | (services or {}))}"


def test_the_candidates_are_listed_and_a_flag_changes_the_choice(capsys):
    assert described(TWO)["build"].endswith("cmd/kvd")
    assert "kbench" in capsys.readouterr().out
    for name in ("kbench", "./cmd/kbench/"):
        assert described({}, "--server", name)["build"].endswith("cmd/kbench")
    assert described({})["build"].endswith("cmd/kbench"), "the choice stays"


def test_a_terminal_gets_a_prompt(monkeypatch):
    monkeypatch.setattr("os.isatty", lambda descriptor: True)
    monkeypatch.setattr("sys.stdin", io.StringIO("7\n2\n"))
    assert described(TWO)["build"].endswith("cmd/kbench")


def test_an_unknown_name_is_refused_with_the_candidates(capsys):
    write(TWO)
    assert invoke(["init", "--server", "kvx"]) == 254
    assert "kvd, kbench" in capsys.readouterr().err
    assert not Path("capsize-tests").exists()


def test_any_file_can_be_named():
    assert described({**TWO, "out/start.sh": ""}, "--server", "out/start.sh")["files"] == ["../out/start.sh"]


def test_programs_of_one_name_go_by_their_folders():
    files = {"go.mod": "module kv", "a/cmd/a.go": GO, "b/cmd/a.go": GO}
    assert described(files, "--server", "b/cmd")["build"].endswith("../b/cmd")


def test_without_a_candidate_the_line_to_fill_in_is_named(capsys):
    described({"README.md": ""})
    lines, output = Path("capsize-tests/system.toml").read_text().splitlines(), capsys.readouterr().out
    number = next(number for number, line in enumerate(lines, 1) if line.startswith("files"))
    assert "no server" in output
    assert f"line {number} of capsize-tests/system.toml" in output
    assert described(TWO)["files"] == ["server"], "a later init replaces it"


def test_an_example_that_does_not_use_the_librarys_raft_is_no_server(capsys):
    described({"go.mod": "module kv", "raft/log.go": "package raft", "rpc/examples/echo/a.go": f"{GO}// as in Raft"})
    assert "no server" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("file", "text", "is_doubtful"),
    [("a.go", "", True), ("a.go", "raft.New()", False), ("bench/a.go", "raft.New()", True)],
)
def test_a_doubt_about_the_only_program_is_printed(file, text, is_doubtful, capsys):
    described({"go.mod": "module kv", file: GO + text})
    assert ("may not be your server" in capsys.readouterr().out) is is_doubtful


def test_a_go_plugin_is_no_candidate(capsys):
    described({"go.mod": "module kv", "a.go": GO + "func main() {}", "adder/a.go": GO})
    assert "adder" not in capsys.readouterr().out


def test_the_generated_file_offers_a_cluster_with_one_founder():
    described(TWO)
    file = Path("capsize-tests/system.toml")
    file.write_text(file.read_text().replace("# one_founder", "one_founder").replace("# joining_", "joining_"))
    system = load(file)
    assert (system.one_founder, system.description["node"]["joining_once"]) == (True, ["--join={founder.raft}"])


@pytest.mark.parametrize(("dockerfile", "start"), [
    ('COPY . .\nCMD ["/kv", "serve", "-id", "1"]', ["/kv", "serve"]),
    ('CMD ["sh", "-c", "exec java $OPTS -jar /kv.jar $ID"]', ["java", "-jar", "/kv.jar"]),
    ('COPY dist/kv /kv\nCMD ["/kv"]', ["{install}/server"]),
    ('CMD "./kv" "--port" "${PORT}"', ["./kv"]),
    ('CMD ["/bin/bash"]', ["{install}/server"]),
    ("CMD go test ./...", ["{install}/server"]),
])  # fmt: skip
def test_a_dockerfile_comes_first_if_it_can_be_built_and_starts_a_server(dockerfile, start, monkeypatch):
    monkeypatch.setattr("capsize.cli.scaffold.servers.engine_if_any", object)
    command = described({**TWO, "Dockerfile": f"FROM a\n{dockerfile}"})["node"]["command"]
    assert command[: len(start) + 1] == [*start, "--id={name}"]


def test_a_dockerfile_deep_in_the_tree_gets_the_context_that_has_its_files():
    files = {"app/ops/Dockerfile.node": 'FROM a\nCOPY mix.exs /\nCMD ["/kv"]', "app/mix.exs": ""}
    assert described(files)["dockerfile"] == {"path": "../app/ops/Dockerfile.node", "context": "../app"}


@COMPOSE
@pytest.mark.slow
@pytest.mark.parametrize("file", ["docker/samples/cluster/compose.yaml", "ops/three.yml"])
def test_a_cluster_deep_in_the_tree_is_used_or_named(file, capsys):
    single = "services: {kv: {image: 'shop:1'}}"
    files = {
        "docker/samples/a/compose.yaml": single,
        file: compose().replace(": {", ":\n {", 1).replace('"image"', "\n  image"),
    }
    assert described(files)["compose"] == f"../{file}"
    Path("capsize-tests/system.toml").unlink()
    capsys.readouterr()
    assert described(TWO)["files"] == ["server"]
    assert file in capsys.readouterr().out


@COMPOSE
@pytest.mark.parametrize(("others", "settings"), [
    ({"standalone": ["--port=7000"]}, {}),
    ({"kv": ["--port=7000", "--data=/kv1"]}, {}),
    ({"kv0": ["--members=kv0:7000"]}, {}),
    ({"all": ["single", "--port=7000"]}, {}),
    ({"old1": ["--members=old1,old2"], "old2": ["--members=old1,old2"]}, {}),
    ({"solo": []}, {"command": ["--join=http://kv1:7000"]}),
    ({"solo": []}, {"command": ["--join=1/kv1:7000"]}),
    ({"solo": []}, {"command": [], "volumes": ["./kv.conf:/etc/kv.conf"]}),
])  # fmt: skip
def test_a_server_beside_the_cluster_is_left_out(others, settings, capsys):
    services = {name: {"image": "shop:1", "command": words, "ports": ["7000"]} for name, words in others.items()}
    description = described({"compose.yaml": compose(services, **settings), "kv.conf": MEMBERS})
    assert description["containers"] == ["kv1", "kv2", "kv3"]
    assert f"cluster: {', '.join(others)}" in capsys.readouterr().out


@COMPOSE
@pytest.mark.parametrize("services", [
    {"kv4": {"image": "shop:1", "depends_on": ["kv1"]}},
    {"kv4": {"image": "shop:1"}, "setup": {"image": "curl", "command": "curl kv1/add?kv4"}},
])  # fmt: skip
def test_a_node_that_joins_in_another_way_stays(services):
    assert described({"compose.yaml": compose(services)})["containers"] == ["kv1", "kv2", "kv3", "kv4"]


@COMPOSE
@pytest.mark.parametrize(("side", "environment"), [
    (22, {"LISTEN_PORT": "710#", "MEMBERS": "kv1:7101,kv2:7102,kv3:7103"}),
    (22, {"PEERS": "kv1:7101,kv2:7102,kv3:7103"}),
    (5005, {}),
    (3000, {"NODE_PORT": "710#"}),
    (3000, {"METRICS_PORT": "3000", "PEERS": "kv1:7101,kv2:7102,kv3:7103"}),
])  # fmt: skip
def test_a_port_for_tools_is_not_that_for_clients(side, environment):
    file = compose(command=[], environment=environment, ports=[f"220#:{side}", "710#:710#"])
    assert described({"compose.yaml": file})["ports"] == {"client": [7101, 7102, 7103]}


@COMPOSE
@pytest.mark.parametrize("settings", [
    {"environment": {"A": "${SHOP_USER}"}}, {"user": "${SHOP_USER:?}"}, {"image": "$SHOP_USER"},
    {"volumes": ["${SHOP_USER}:/data"]},
])  # fmt: skip
def test_a_variable_that_is_not_set_is_named(settings, capsys):
    described({"compose.yaml": compose(**settings), ".env.example": "SHOP_USER=a"})
    assert "SHOP_USER" in capsys.readouterr().out


BUILT = {"Dockerfile": 'FROM scratch\nENTRYPOINT ["/kv"]'}
NODES = ["kv1", "kv2", "kv3"]


@COMPOSE
@pytest.mark.parametrize("flags", [(), ("--server", "compose.yaml")])
def test_a_cluster_in_a_profile_is_found_and_its_description_selects_it(flags, monkeypatch):
    monkeypatch.delenv("COMPOSE_PROFILES", raising=False)
    others = {"solo": {"image": "shop:1"}, "debug": {"image": "busybox", "profiles": ["tools"]}}
    description = described({**BUILT, "compose.yaml": compose(others, profiles=["raft"])}, *flags)
    assert description["containers"] == NODES
    assert set(project_of(description, Path("capsize-tests"), {})["services"]) == {*NODES, "solo"}


@COMPOSE
@pytest.mark.parametrize("first", [{"kv1": {"command": [MEMBERS]}}, {}], ids=["incomplete", "names the base"])
def test_a_file_that_extends_another_is_merged_with_it(first, capsys):
    nodes = json.loads(compose().removeprefix("services: "))
    base, overlay = {"kv1": nodes.pop("kv1")}, nodes | first
    files = {"compose.yaml": json.dumps({"services": base}), "compose.raft.yaml": json.dumps({"services": overlay})}
    description = described(files)
    assert (description["compose"], description["containers"]) == (["../compose.yaml", "../compose.raft.yaml"], NODES)
    assert "is not used" not in capsys.readouterr().out


@COMPOSE
def test_a_complete_file_is_read_alone():
    files = {"compose.yaml": "services: {solo: {image: 'shop:1'}}", "compose.raft.yaml": compose()}
    assert described(files)["compose"] == "../compose.raft.yaml"


@COMPOSE
def test_the_projects_own_nodes_come_before_more_containers_of_a_stock_image():
    stores = {f"store{number}": {"image": "postgres:17"} for number in range(4)}
    assert described({**BUILT, "compose.yaml": compose(stores, build=".")})["containers"] == NODES


@COMPOSE
def test_an_application_that_the_project_builds_is_not_its_cluster():
    apps = {f"app{number}": {"build": ".", "command": ["--store=kv1:7000"]} for number in range(2)}
    assert described({**BUILT, "compose.yaml": compose(apps)})["containers"] == NODES
