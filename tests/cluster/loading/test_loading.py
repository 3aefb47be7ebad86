"""Adapters are validated when they are loaded, and whatever they do is told with the hook and the expectation."""

import re
import struct
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, cast

import pytest

from capsize.cluster.client import BoundedClient, Client
from capsize.cluster.hook_table import HOOK_TABLE, HookRow
from capsize.cluster.loading.check import HOOKS, validate
from capsize.cluster.loading.find import load, make
from capsize.cluster.loading.guard import guard
from capsize.cluster.node import Command, Node
from capsize.cluster.system import NodeStatus, System
from capsize.errors import AdapterError, UsageError
from capsize.history.operation import Invocation, Reply


class Fine(System):
    name = "fine"

    def install(self, node: Node) -> None: ...

    def command(self, node: Node) -> Command:
        return Command(("true",))

    def client(self, node: Node, process: int) -> Client:
        return Nonsense()


class Nonsense(Client):
    def invoke(self, op: Invocation) -> Reply:
        answer: Any = "yes"
        return answer

    def close(self) -> None:
        raise ValueError("was never open")


NODE: Any = "n1"


def test_every_installed_system_is_valid() -> None:
    for word in ("raft", "etcd", "nats", "pysyncobj"):
        assert validate(load(word)) == []


def test_everything_that_is_wrong_is_told_at_once() -> None:
    class Wrong(System):
        options = ["fsync"]  # type: ignore[assignment]  # noqa: RUF012
        node_count = "3"  # type: ignore[assignment]
        workloads = "register"  # type: ignore[assignment]
        unfair = {"restarts"}  # type: ignore[assignment]  # noqa: RUF012

        async def install(self, node: Node) -> None: ...  # type: ignore[override]

        def comand(self, node: Node) -> Command:
            raise NotImplementedError

        def client(self, node: Node) -> Client:  # type: ignore[override]
            raise NotImplementedError

    told = "\n".join(validate(Wrong))
    hooks = ("install is async", "command(", "did you mean command?", "client must accept")
    attributes = ("name is ''", "options is", "node_count is '3'", "workloads is 'register'", "unfair is {'restarts'}")
    for part in hooks + attributes:
        assert part in told


def test_what_is_no_adapter_is_refused() -> None:
    class Unknown(Fine):
        left_out = {"ad_member": "no"}  # noqa: RUF012

    assert "left_out names 'ad_member'; expected one of status, " in "\n".join(validate(Unknown))
    assert validate(3) == ["expected a class, not 3"]
    assert validate(dict) == ["it is not a subclass of capsize.adapter.System"]
    with pytest.raises(UsageError, match="did you mean 'etcd'"):
        load("etdc")
    with pytest.raises(UsageError, match="did you mean 'version'"):
        make("etcd", {"verson": "3.4"})
    with pytest.raises(UsageError, match="expected linearizable, serializable or compared"):
        make("etcd", {"reads": "stale"})


def test_what_a_hook_raises_names_the_hook() -> None:
    class Raising(Fine):
        def install(self, node: Node) -> None:
            raise KeyError("version")

    with pytest.raises(
        AdapterError, match=r"Raising\.install\('n1'\) raised KeyError: 'version' \(test_loading\.py:\d+\)"
    ):
        guard(Raising()).install(NODE)


def test_what_a_hook_returns_is_checked() -> None:
    class Returning(Fine):
        def command(self, node: Node) -> Command:
            return ["sleep", "9"]  # type: ignore[return-value]

    with pytest.raises(AdapterError, match=r"returned \['sleep', '9'\]; expected a Command"):
        guard(Returning()).command(NODE)


@pytest.mark.parametrize(
    ("hook", "arguments", "returned", "told"),
    [
        ("traces", 1, "trace.jsonl", "expected a tuple of file names"),
        ("refuses", 1, ["network"], "expected a dict: capability -> why"),
        ("own_client", 3, "client", "expected a Client or None"),
        ("members", 1, "n1,n2", "expected a tuple of node names"),
        ("members", 1, (1, 2), "expected a tuple of node names"),
        ("failpoints", 0, ("after_append",), "expected a dict: name -> one line of description"),
        ("replica", 2, "digest", r"expected \(how far it has applied, a digest\)"),
        ("dump_log", 1, [{"index": 1}], "expected entries, each with a whole index and term"),
    ],
)
def test_what_an_optional_hook_returns_is_checked(hook: str, arguments: int, returned: object, told: str) -> None:
    names = ("a", "b", "c")[:arguments]
    scope: dict[str, Any] = {"returned": returned}
    exec(f"def {hook}(self, {', '.join(names)}): return returned", scope)  # called as it is, whatever its signature
    cls = type("Odd", (Fine,), {hook: scope[hook]})
    with pytest.raises(AdapterError, match=f"Odd.{hook}.* returned .*{told}"):
        getattr(guard(cls()), hook)(*([NODE] * arguments))


def test_every_hook_that_may_hang_is_bounded_and_each_that_returns_is_checked() -> None:
    assert HOOKS.keys() == HOOK_TABLE.keys()
    assert {name for name, row in HOOK_TABLE.items() if row.timeout_s is None} == {"status"}
    nothing = {"prepare", "install", "transfer_leadership", "add_member", "remove_member", "snapshot", "arm"}
    unchecked = {name for name, row in HOOK_TABLE.items() if row.returns is None}
    assert unchecked == nothing | {"set_up_cluster", "force_alone", "restore"}


def test_an_optional_hook_that_is_called_otherwise_is_told() -> None:
    class Odd(Fine):
        def add_member(self, node: Node) -> None: ...  # type: ignore[override]

        async def snapshot(self, node: Node) -> None: ...  # type: ignore[override]

    told = "; ".join(validate(Odd))
    assert "add_member must accept (through, node), but takes (node)" in told
    assert "snapshot is async" in told


def test_a_hook_that_hangs_is_left_behind(monkeypatch: pytest.MonkeyPatch) -> None:
    import threading

    class Hanging(Fine):
        def install(self, node: Node) -> None:
            threading.Event().wait(60)

    monkeypatch.setitem(HOOK_TABLE, "install", HookRow(timeout_s=0.1, extended_by="start_timeout_s"))
    with pytest.raises(AdapterError, match=r"Hanging\.install\('n1'\) did not return within 0\.1 s"):
        guard(Hanging()).install(NODE)
    Hanging.start_timeout_s = 0.2
    with pytest.raises(AdapterError, match=r"within 0\.2 s; start_timeout_s"):
        guard(Hanging()).install(NODE)


def test_a_client_that_answers_nonsense_is_named_and_closing_never_raises() -> None:
    client = BoundedClient(guard(Fine()).client(NODE, 1), 30.0)
    with pytest.raises(AdapterError, match=r"Nonsense returned 'yes' from invoke\('read'\); expected a Reply"):
        client.invoke(Invocation("read", 1))
    client.close()


def test_a_toml_file_is_told_everything_that_is_wrong_with_it(tmp_path: Path) -> None:
    file = tmp_path / "mine.toml"
    file.write_text('fils = []\nports = "raft"\n[node]\ncommand = []\n')
    with pytest.raises(AdapterError) as error:
        load(str(file))
    for part in (
        "unknown key fils",
        "ports is 'raft'",
        "name is missing",
        "node.command is",
        "client.command is",
    ):
        assert part in str(error.value)
    file.write_text('name = "mine"\n[node]\ncommand = ["{instal}/x"]\n[client]\ncommand = ["x", "{reach.raft}"]\n')
    with pytest.raises(AdapterError, match=r"node.command: unknown placeholder \{instal\}.*\{reach.raft\}"):
        load(str(file))
    file.write_text('name = "mine"\nports = ["raft"]\n[node]\ncommand = ["x"]\n[client]\nport = "client"\n')
    with pytest.raises(AdapterError, match=r"client.port: unknown port 'client'; `ports` has raft"):
        load(str(file))


def test_what_runs_of_a_campaign_build_together_is_built_by_one_after_the_other(tmp_path: Path) -> None:
    file = tmp_path / "slow.toml"
    file.write_text(
        'name = "slow"\nbuild = "echo begin >>log && sleep 0.2 && echo end >>log"\nports = ["raft"]\n'
        '[node]\ncommand = ["true"]\n[client]\nport = "raft"\n'
    )
    with ThreadPoolExecutor() as runs:
        for built in [runs.submit(make(str(file), {}).prepare) for _ in range(3)]:
            built.result()
    assert "begin\nbegin" not in (log := (tmp_path / "log").read_text())
    assert log.endswith("end\n")


def test_on_loopback_links_without_a_proxy_are_not_cut(tmp_path: Path) -> None:
    file = tmp_path / "mine.toml"
    words = 'name = "mine"\nports = ["raft"]\n{}\n[node]\ncommand = ["x"]\n[client]\nport = "raft"\n'
    file.write_text(words.format('direct = ["raft"]'))
    assert set(load(str(file))().refuses("local")) == {"network", "shape"}
    assert not load(str(file))().refuses("docker")
    file.write_text(words.format(""))
    assert not load(str(file))().refuses("local")


def elf(more: bytes = b"") -> bytes:
    """Return the head of a 64-bit ELF program that has a loader, and `more` as its data."""
    head = b"\x7fELF" + bytes([2, 1, 1]) + bytes(9)
    head += struct.pack("<HHIQQQIHHHHHH", 2, 62, 1, 0, 64, 0, 0, 64, 56, 2, 0, 0, 0)
    data = struct.pack("<IIQ16xQ16x", 1, 6, 64 + 2 * 56, len(more))
    return head + b"\3" + bytes(55) + data + more


def test_libfaketime_is_refused_for_a_described_go_program_before_a_run(tmp_path: Path) -> None:
    file, server = tmp_path / "mine.toml", tmp_path / "server"
    file.write_text(
        'name = "mine"\nfiles = ["server"]\n[node]\ncommand = ["{install}/server"]\n[client]\ncommand = ["x"]\n'
    )
    assert not load(str(file))().refuses("docker")  # not built yet
    server.write_bytes(elf(b"\xff Go buildinf:"))
    server.chmod(0o755)
    refused = load(str(file))().refuses("docker")
    assert list(refused) == ["libfaketime"]
    assert re.match(r"server .*Go program", refused["libfaketime"])
    server.write_bytes(elf())
    assert not load(str(file))().refuses("docker")


def test_a_client_program_that_tells_no_status_is_told_at_once_and_a_leader_may_be_written_large(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsize.cluster.loading.requested_hooks.STATUS_S", 60.0)
    answers = (
        "import json, sys\n"
        "for line in sys.stdin:\n"
        "    asked = json.loads(line)\n"
        "    result = %s if asked['f'] == 'status' else None\n"
        "    print(json.dumps({'id': asked['id'], 'type': 'ok', 'result': result}), flush=True)\n"
    )
    file, program = tmp_path / "mine.toml", tmp_path / "client.py"
    file.write_text(
        'name = "mine"\n[node]\ncommand = ["x"]\n'
        f'[client]\ncommand = ["{sys.executable}", "client.py"]\nstatus = true\n'
    )
    program.write_text(answers % "{'role': 'Leader', 'term': 4}")
    assert load(str(file))().status(cast("Node", Peer(1))) == NodeStatus("n1", "leader", 4)
    program.write_text(answers % "{'term': 4}")
    with pytest.raises(AdapterError, match=r"the client's answer to status has no role; got {\"term\": 4}"):
        load(str(file))().status(cast("Node", Peer(1)))
    program.write_text(answers % "None")
    with pytest.raises(AdapterError, match="is not a valid answer to status; expected ok with an object as result"):
        load(str(file))().status(cast("Node", Peer(1)))


def test_a_described_leader_is_asked_to_hand_over_to_the_heir(tmp_path: Path) -> None:
    (tmp_path / "client.py").write_text(
        "import json, sys\n"
        "for line in sys.stdin:\n"
        "    asked = json.loads(line)\n"
        "    print(asked['f'], asked['value'], file=open('asked', 'a'))\n"
        "    print(json.dumps({'id': asked['id'], 'type': 'ok'}), flush=True)\n"
    )
    file = tmp_path / "mine.toml"
    client = f'command = ["{sys.executable}", "client.py"]\ntransfers = true'
    file.write_text(f'name = "mine"\n[node]\ncommand = ["x"]\n[client]\n{client}\n')
    leader, heir = cast("list[Node]", [Peer(1), Peer(2)])
    load(str(file))().transfer_leadership(leader, heir)
    assert (tmp_path / "asked").read_text() == "open None\ntransfer n2\n"


class Peer:
    """A node that listens at one port, and is reached by the others at the next."""

    install_dir = data_dir = log_dir = python = "-"
    role = None

    def __init__(self, number: int) -> None:
        self.name, self.number = f"n{number}", number

    def listen(self, port: str) -> tuple[str, int]:
        return "h", 10 * self.number

    def reach(self, port: str, *, frm: object = None) -> tuple[str, int]:
        return "h", 10 * self.number + (frm is not None)


@pytest.mark.parametrize(
    ("command", "key", "told"),
    [
        ("{listen.raft} {members}", "", ["h:10", "n1=h:10,n2=h:21"]),
        ("{listen.raft} {members}", 'own_address = "reach"', ["h:10", "n1=h:11,n2=h:21"]),
        ("{reach.raft} {members}", 'own_address = "listen"', ["h:11", "n1=h:10,n2=h:21"]),
        ("{listen.raft} {reach.raft} {members}", "", ["h:10", "h:11", "n1=h:11,n2=h:21"]),
        ("{listen.raft}", "", ["h:10", "n2=h:21"]),
    ],
)
def test_a_described_server_that_can_tell_another_address_than_its_own_is_told_it_as_a_member_too(
    command: str, key: str, told: list[str], tmp_path: Path
) -> None:
    file = tmp_path / "mine.toml"
    node = f'command = {command.split()}\neach_peer = ["{{peer.name}}={{peer.raft}}"]\n{key}'
    file.write_text(f'name = "mine"\nports = ["raft"]\n[node]\n{node}\n[client]\nport = "raft"\n')
    system = load(str(file))()
    nodes: Any = (Peer(1), Peer(2))
    system.nodes = nodes
    assert list(system.command(nodes[0]).argv) == told


def test_an_option_of_a_described_system_has_a_default_and_what_hunts_draw_for_it(tmp_path: Path) -> None:
    file = tmp_path / "mine.toml"
    server = '[node]\ncommand = ["server", "{option.snapshots}"]\n[client]\nport = "raft"\n'
    file.write_text(f'name = "mine"\nports = ["raft"]\n{server}[options]\nsnapshots = [1000, 20]\nreads = "log"\n')
    system = load(str(file))
    assert system.drawn == {"snapshots": ["1000", "20"]}
    nodes: Any = (Peer(1),)
    for chosen, told in (({}, "1000"), ({"snapshots": "7"}, "7")):
        made = system(**chosen)
        made.nodes = nodes
        assert made.command(nodes[0]).argv == ("server", told)
    file.write_text(file.read_text().replace("[1000, 20]", "[]"))
    with pytest.raises(AdapterError, match="snapshots has no default"):
        load(str(file))


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_toml_file_may_be_named_in_capitals_and_come_from_windows(encoding: str, tmp_path: Path) -> None:
    file = tmp_path / "SYSTEM.TOML"
    file.write_bytes(
        'name = "mine"\r\nports = ["raft"]\r\n[node]\r\ncommand = ["x"]\r\n[client]\r\nport = "raft"\r\n'.encode(
            encoding
        )
    )
    assert load(str(file)).name == "mine"
