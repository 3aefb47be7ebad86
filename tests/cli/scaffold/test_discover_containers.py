"""`capsize init` finds the cluster among the containers of a Compose project."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from capsize.cli.commands.init import init
from capsize.cli.scaffold import servers
from capsize.cli.scaffold.discover_containers import MadeContainers, made_containers
from capsize.cli.scaffold.project import Project
from capsize.cluster.backends import docker_engine
from capsize.cluster.loading.toml_file import load
from capsize.cluster.roles import Role


def container(name: str, image: str, *words: str, env: tuple[str, ...] = (), ports: tuple[str, ...] = ()) -> Any:
    config = {
        "Image": image, "Labels": {}, "Entrypoint": None, "Cmd": list(words), "Env": list(env),
        "ExposedPorts": {port: {} for port in ports},
    }  # fmt: skip
    return SimpleNamespace(attrs={"Name": f"/{name}", "Image": f"sha256:{image}", "Config": config})


@pytest.fixture
def found(monkeypatch: pytest.MonkeyPatch) -> Callable[..., MadeContainers | None]:
    """What is found in a folder with these containers."""

    def find(*containers: Any) -> MadeContainers | None:
        engine = SimpleNamespace(
            containers=SimpleNamespace(list=lambda **_: containers),
            ping=lambda: True,
            api=SimpleNamespace(api_version="1.41"),
        )
        # Not `connect`: a module that is first imported during the test would keep the fake.
        monkeypatch.setattr("docker.DockerClient", lambda **_: engine)
        monkeypatch.setattr(docker_engine, "_api_versions", {})
        return made_containers(Path("/shop"))

    return find


def etcd(number: int, *words: str, env: tuple[str, ...] = ()) -> Any:
    return container(f"shop-etcd{number}-1", "quay.io/coreos/etcd:v3.5.1", "etcd", *words, env=env)


def test_a_known_system_is_found_beside_more_containers_of_a_web_application(
    found: Callable[..., MadeContainers | None],
) -> None:
    web = [container(f"shop-web-{number}", "web") for number in range(5)]
    once = container("shop-setup-1", "quay.io/coreos/etcd:v3.5.1", "sh", "-c", "etcdctl user add root")
    shell = etcd(1)
    shell.attrs["Config"]["Labels"]["com.docker.compose.oneoff"] = "True"
    made = found(*web, once, shell, *(etcd(number) for number in (3, 1, 2)))
    assert made == MadeContainers(("shop-etcd1-1", "shop-etcd2-1", "shop-etcd3-1"), ("2379",), "etcd")


@pytest.mark.parametrize(("words", "env", "ports", "known"), [
    (("--listen-client-urls=http://0.0.0.0:4001",), (), ("4001",), "etcd"),
    ((), ("ETCD_LISTEN_CLIENT_URLS=http://[::]:4001,http://a:1", "ETCD_LISTEN_PEER_URLS=http://a:7001"),
     ("4001", "7001"), "etcd"),
    (("--listen-client-urls", "https://0.0.0.0:2379"), (), ("2379",), ""),
])  # fmt: skip
def test_the_ports_of_etcd_come_from_its_settings_and_with_tls_its_user_brings_a_client(
    words: tuple[str, ...], env: tuple[str, ...], ports: tuple[str, ...], known: str,
    found: Callable[..., MadeContainers | None],
) -> None:  # fmt: skip
    made = found(etcd(1, *words, env=env))
    assert made is not None
    assert (made.ports, made.known) == (ports, known)
    assert ("TLS" in made.note) is (not known)


def test_servers_of_different_images_are_listed_for_the_user_to_choose(
    found: Callable[..., MadeContainers | None],
) -> None:
    made = found(*(container(name, name, ports=("80/tcp",)) for name in ("a", "b", "web")))
    assert made == MadeContainers(("a", "b", "web"), ("80",), alike=False)


@pytest.mark.parametrize(("words", "exposed", "port"), [
    ("--raft-addr kv:7001 --http-addr kv:7002", ("7001/tcp", "7002/tcp"), "7002"),
    ("--peers=a:7001,b:7001", ("7001/tcp", "7002/tcp"), "7002"),
    ("", ("4001/tcp", "4002/tcp"), "4001"),
    ("", ("53/tcp", "53/udp", "8500/tcp"), "8500"),
    ("", (), "8080"),
])  # fmt: skip
def test_the_port_for_clients_is_never_chosen_in_silence(words, exposed, port, found) -> None:
    made = found(*(container(f"kv{number}", "kv", *words.split(), ports=exposed) for number in range(3)))
    assert made.ports == (port,)
    assert all(each.partition("/")[0] in made.note for each in (port, *exposed))


def test_each_node_keeps_its_own_port(found) -> None:
    made = found(*(etcd(number, f"--listen-client-urls=http://0.0.0.0:{number}2379") for number in (2, 1)))
    assert made.own_ports == {"client": [12379, 22379]}
    servers = "ZOO_SERVERS=server.1=a:2888:3888;2191 server.2=b:2888:3888;0.0.0.0:2192"
    made = found(*(container(f"zk{number}", "zookeeper", env=(f"ZOO_MY_ID={number}", servers)) for number in (1, 2)))
    assert made.own_ports == {"client": [2191, 2192]}


@pytest.mark.parametrize("file", ["docker-compose-cluster.yml", "compose.prod.yaml", "deploy/compose.yml"])
def test_init_writes_the_roles_of_a_compose_file(file, found, tmp_path, monkeypatch, capsys) -> None:
    masters = [container(f"master{number}", "acme/master", "--port=9333") for number in range(3)]
    stores = [container(f"store-{letter}", "acme/store", "--port=8080", "--master=master0:9333") for letter in "ab"]
    found(*stores, container("web", "web", "--db=store-a"), *masters)
    monkeypatch.chdir(tmp_path)
    Path(file).parent.mkdir(exist_ok=True)
    Path(file).touch()
    assert init.main([], standalone_mode=False) == 0
    system = load("capsize-tests/system.toml")
    assert system.roles == {"master": Role(3, clients=False), "store": Role(2)}
    assert system.description["ports"] == {"client": [9333, 9333, 9333, 8080, 8080]}
    assert "cluster: web" in capsys.readouterr().out
    assert f"docker compose -f {file} create" in Path(".github/workflows/capsize.yml").read_text()


def service(name, image, command, needs=(), publishes=None, condition="service_started"):
    made = container(f"shop-{name}-1", image or f"shop-{name}", *command.split())
    labels = {"project": "shop", "service": name, "depends_on": ",".join(f"{each}:{condition}:false" for each in needs)}
    made.attrs["Config"]["Labels"] = {f"com.docker.compose.{key}": value for key, value in labels.items()}
    made.attrs["HostConfig"] = {"PortBindings": {f"{publishes}/tcp": []} if publishes else {}}
    return made


def three(stem, *arguments, **more):
    return [service(f"{stem}{number}", *arguments, **more) for number in (1, 2, 3)]


def names(*services):
    return tuple(f"shop-{name}-1" for name in services)


@pytest.mark.parametrize("services", [("kv1", "kv2", "kv3"), ("alpha", "beta", "gamma")])
def test_services_that_each_build_their_own_image_are_one_cluster(found, services):
    made = found(*(service(name, None, f"/kv --id {name}") for name in services), service("web", None, "/web --db kv1"))
    assert (made.names, made.alike) == (names(*services), True)


@pytest.mark.parametrize(
    ("name", "image", "command"),
    [("init", "kv", "init --host kv1"), ("joiner", "kv", "kvctl add kv2"), ("once", "curl", "curl -XPOST kv1:7001/go")],
)
def test_a_job_that_follows_the_servers_is_no_node(found, name, image, command):
    made = found(*three("kv", "kv", "serve --http :7001"), service(name, image, command, needs=["kv1"]))
    assert (made.names, made.roles, made.jobs) == (names("kv1", "kv2", "kv3"), (), names(name))


def test_a_job_is_one_whose_end_the_servers_wait_for(found):
    servers = three("kv", "kv", "serve", needs=["keys"], condition="service_completed_successfully")
    assert found(*servers, service("keys", "openssl", "req")).jobs == names("keys")


def test_a_founder_is_a_node_whatever_its_name(found):
    made = found(service("bootstrap", "kv", "serve --first"), *three("kv", "kv", "serve --join bootstrap:7000"))
    assert (len(made.names), made.jobs) == (4, ())
    assert all(role.clients for role in made.roles)


def test_a_front_that_names_only_the_metadata_nodes_takes_the_clients(found):
    made = found(
        *three("meta", "shop/meta", "--http :7000"),
        *three("store", "shop/store", "--port 7200 --meta meta1:7000", needs=["meta1"]),
        service("front", "sql", "--http :7300 --meta meta1:7000", needs=["store1"], publishes=7300),
        service("graphs", "grafana/grafana", "run", needs=["meta1", "store1"], publishes=3000),
    )
    assert {role.name: role.clients for role in made.roles} == {"front": True, "meta": False, "store": False}


def test_an_application_in_the_image_of_a_known_system_is_not_that_system(found):
    made = found(*three("etcd", "all", "etcd"), *three("orders", "all", "orders --locks etcd1:2379"))
    assert (made.names, made.known) == (names("etcd1", "etcd2", "etcd3"), "etcd")


@pytest.mark.parametrize(
    ("file", "stated"),
    [("Dockerfile", "../Dockerfile"), ("docker/Dockerfile", {"path": "../docker/Dockerfile", "context": ".."})],
)
def test_init_names_a_dockerfile_and_its_program(file, stated, found, tmp_path, monkeypatch):
    found()
    monkeypatch.chdir(tmp_path)
    Path(file).parent.mkdir(exist_ok=True)
    Path(file).write_text(
        '\ufeffFROM a\r\nCMD make\r\nCOPY . .\r\nfrom b\r\nentrypoint \\\r\n ["/kv", "serve", "--help"]\r\n'
    )
    assert init.main([], standalone_mode=False) == 0
    description = load("capsize-tests/system.toml").description
    assert (description["dockerfile"], description.get("files")) == (stated, None)
    assert description["node"]["command"][:3] == ["/kv", "serve", "--id={name}"]


@pytest.mark.parametrize("name", ["GRPC_PORT", "LISTEN_PORT"])
def test_a_grpc_client_does_not_get_the_port_of_a_gateway(found: Callable[..., MadeContainers], name: str) -> None:
    made = found(*(container(f"kv{n}", "kv", env=("RAFT_PORT=70", f"{name}=71", "HTTP_PORT=72")) for n in range(3)))
    assert [made.for_protocol(protocol).ports for protocol in ("http", "grpc")] == [("72",), ("71",)]
    assert "taking port 71 " in made.for_protocol("grpc").note


def test_a_program_comes_before_containers_without_replicas(
    found: Callable[..., MadeContainers], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    tools = found(container("collector", "acme/collector"), container("dashboard", "acme/dashboard"))
    monkeypatch.setattr(
        servers, "_composed", lambda *_, **__: [replace(tools, alike=True, source=Path("compose.yaml"))]
    )
    (tmp_path / "go.mod").write_text("module shop")
    (tmp_path / "main.go").write_text("package main\nfunc main() {}")
    assert list(servers.find_servers(Project(tmp_path, ".."), None))[1:] == ["compose.yaml"]
