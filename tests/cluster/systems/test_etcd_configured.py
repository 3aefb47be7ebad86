"""etcd servers that a user configured join a running cluster, whatever way their flags are written."""

from typing import Any, cast

import pytest

from capsize.cluster.node import Command, Node
from capsize.cluster.systems import etcd
from capsize.cluster.systems.etcd import gateway
from capsize.cluster.systems.etcd.flags import data_folder, joining, setting

NEW = "etcd1=http://etcd1:2380,etcd2=http://etcd2:2380"


@pytest.mark.parametrize("argv", [
    ("etcd", "--name=etcd1", "--initial-cluster=etcd1=http://etcd1:2380", "--initial-cluster-state=new"),
    ("etcd", "--name=etcd1", "-initial-cluster", "etcd1=http://etcd1:2380", "--initial-cluster-state", "new"),
    ("etcd", "--name=etcd1"),
])  # fmt: skip
def test_flags_that_found_a_cluster_give_way_to_variables_that_join_one(argv: tuple[str, ...]) -> None:
    joins = joining(Command(argv, env={"ETCD_INITIAL_CLUSTER_STATE": "new", "A": "b"}), NEW)
    assert joins.argv == ("etcd", "--name=etcd1")
    assert joins.env == {"ETCD_INITIAL_CLUSTER": NEW, "ETCD_INITIAL_CLUSTER_STATE": "existing", "A": "b"}


def test_a_line_of_a_shell_keeps_its_other_flags() -> None:
    line = 'exec etcd --initial-cluster-token x --initial-cluster "$ALL" --initial-cluster-state=new \\\n --name a'
    assert joining(Command(("sh", "-c", line)), NEW).argv[2].split() == [
        "exec", "etcd", "--initial-cluster-token", "x", "\\", "--name", "a",
    ]  # fmt: skip


def test_a_setting_is_read_from_a_flag_or_from_its_variable() -> None:
    command = Command(("etcd", "--listen-client-urls", "http://0.0.0.0:4001"), env={"ETCD_NAME": "a"})
    assert setting("listen-client-urls", command) == "http://0.0.0.0:4001"
    assert (setting("name", command), setting("data-dir", command)) == ("a", "")


@pytest.mark.parametrize(("words", "folder"), [
    (("--data-dir=/data",), "/data"), (("--name", "a"), "a.etcd"), ((), "default.etcd"),
    (("--config-file=/etc/etcd.yml",), ""), (("--data-dir=$HOME/etcd",), ""),
])  # fmt: skip
def test_the_data_of_a_users_etcd_is_found(words: tuple[str, ...], folder: str) -> None:
    assert data_folder(Command(("etcd", *words))) == folder


class Server:
    """A node whose etcd has a name and an address that capsize did not choose."""

    def __init__(self, name: str) -> None:
        self.name, self.alive = name, True

    def process(self) -> Server:
        return self

    def reach(self, port: str, *, frm: Any = None) -> tuple[str, int]:
        return f"10.0.0.{self.name[-1]}", 2380 if port == "peer" else int(self.name[-1])


def three_servers(monkeypatch: pytest.MonkeyPatch, *, lose: str = "") -> etcd.Etcd:
    """Return the adapter for three servers that carry out each request, but lose the answer to `lose`."""
    listed = {
        number: {"ID": str(number), "name": f"etcd{number}", "peerURLs": [f"http://etcd{number}:2380"]}
        for number in (1, 2, 3)
    }

    def answer(node: Node, path: str, body: dict[str, Any], timeout_s: float = 1.0) -> Any:
        match path.rpartition("/")[2]:
            case "status":
                indexes = {"raftTerm": 2, "raftIndex": 9, "raftAppliedIndex": 9}
                return {"header": {"member_id": node.name[-1]}, "version": "3.5.1", **indexes}
            case "remove":
                del listed[int(body["ID"])]
            case "add":
                listed[7] = {"ID": "7", **body}
                if lose == "add":
                    raise TimeoutError
                return {"member": listed[7], "members": [*listed.values()]}
            case "promote":
                del listed[int(body["ID"])]["isLearner"]
            case _:
                pass
        return {"members": [*listed.values()]}

    monkeypatch.setattr(gateway, "send", answer)
    system = etcd.Etcd()
    system.nodes = tuple(cast(Node, Server(name)) for name in ("shop_1", "shop_2", "shop_3"))
    return system


@pytest.mark.parametrize("runs", [False, True])
def test_a_learner_whose_addition_had_no_answer_joins_and_is_promoted_once_it_runs(
    monkeypatch: pytest.MonkeyPatch, runs: bool
) -> None:
    system = three_servers(monkeypatch, lose="add")
    one, two, _ = system.nodes
    system.remove_member(one, two)
    with pytest.raises(TimeoutError):
        system.add_member(one, two)
    monkeypatch.setattr(two, "alive", runs)
    system.add_member(one, two)
    assert system.joined(two, Command(("etcd",))).env["ETCD_INITIAL_CLUSTER_STATE"] == "existing"
    assert ("shop_2" in system.members(one)) is runs


def test_a_member_that_its_user_named_is_removed_and_joins_again(monkeypatch: pytest.MonkeyPatch) -> None:
    system = three_servers(monkeypatch)
    one, two, _ = system.nodes
    assert system.members(one) == ("shop_1", "shop_2", "shop_3")
    founded = Command(("etcd", "--initial-cluster-state=new"))
    assert system.joined(two, founded) == founded
    system.remove_member(one, two)
    assert system.members(one) == ("shop_1", "shop_3")
    system.add_member(one, two)
    assert system.members(one) == ("shop_1", "shop_3")  # it is a learner until it has the data
    system.add_member(one, two)
    assert system.members(one) == ("shop_1", "shop_3", "shop_2")
    assert system.joined(two, founded).env == {
        "ETCD_INITIAL_CLUSTER": "etcd1=http://etcd1:2380,etcd3=http://etcd3:2380,etcd2=http://etcd2:2380",
        "ETCD_INITIAL_CLUSTER_STATE": "existing",
    }
    assert system.joined(one, founded) == founded
