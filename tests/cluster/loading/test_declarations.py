"""Every attribute and hook of `System` can be written in a TOML file, and the attributes survive in a stored run."""

import json
import shutil
import sys
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from capsize.adapter import AdapterError, DefiniteError, Library, NodeStatus, RareState, System, from_toml
from capsize.analysis.evidence import Evidence
from capsize.cluster.link_quality import LinkQuality
from capsize.cluster.loading.check import HOOKS, validate
from capsize.cluster.loading.declarations import (
    ATTRIBUTES,
    CONSTANTS,
    REQUESTS,
    stored_attributes,
    stored_system,
)
from capsize.cluster.loading.find import installed_systems, load
from capsize.cluster.loading.toml_file import TOP_KEYS
from capsize.cluster.loading.typed_values import convert, plain
from capsize.cluster.protocols.json_lines import NotKnown
from capsize.config import INFREQUENT_FAULTS, FaultProfile
from capsize.errors import StoreError

from .test_loading import Peer

CLIENT = """
import json, os, sys
answers = json.load(open("answers.json"))
for line in sys.stdin:
    request = json.loads(line)
    seen = [sys.argv[1], request["f"], request["value"]]
    if request["f"] == "open":
        json.dump({"argv": sys.argv, "env": dict(os.environ)}, open("started.json", "w"))
    else:
        json.dump(seen, open("request.json", "w"))
    print(json.dumps({"id": request["id"], **answers.get(request["f"], {"type": "ok"})}), flush=True)
"""


def described(folder: Path, top: str = "", client: str = "", **answers: Any) -> Any:
    """Return a system of three nodes whose client gives these answers, and writes down what it was asked."""
    (folder / "client.py").write_text(CLIENT)
    (folder / "answers.json").write_text(json.dumps(answers))
    (folder / "mine.toml").write_text(
        f'name = "mine"\nports = ["raft"]\n{top}\n'
        '[node]\ncommand = ["x", "{reach.raft}"]\neach_peer = ["{peer.name}={peer.raft}"]\n'
        f'[client]\ncommand = ["{{python}}", "client.py", "{{name}}", "{{members}}"]\n{client}\n'
    )
    system = from_toml(folder / "mine.toml")()
    nodes: Any = (Peer(1), Peer(2), Peer(3))
    system.nodes = nodes
    return system


def test_a_toml_file_has_a_way_to_say_each_hook() -> None:
    with_own_keys = {"prepare", "install", "command", "client", "own_client"}
    assert HOOKS.keys() == REQUESTS.keys() | CONSTANTS.keys() | with_own_keys


@pytest.mark.parametrize("word", installed_systems())
def test_each_attribute_of_a_built_in_system_can_be_written_as_data(word: str) -> None:
    for name, kind in ATTRIBUTES.items():
        value = getattr(load(word), name)
        data = json.loads(json.dumps(plain(value)))
        converted = convert(data, kind, name)
        assert plain(converted) == data
        # A subclass of a tuple or a dict may carry more than its items.
        assert getattr(converted, "__dict__", None) == getattr(value, "__dict__", None), name


def test_a_class_has_nothing_that_a_toml_file_cannot_say() -> None:
    derived = {"nodes", "planned_hooks", "capabilities", "has_own_client"}
    only_of_fetched_programs = {"provenance"}
    public = {name for name in (*vars(System), *System.__annotations__) if not name.startswith("_")}
    assert public - TOP_KEYS.keys() - HOOKS.keys() == derived | only_of_fetched_programs
    assert {name for name, kind in ATTRIBUTES.items() if TOP_KEYS[name] != kind} == {"options", "roles"}


def test_default_faults_may_bring_their_schedule(tmp_path: Path) -> None:
    groups = 'default_faults.groups = [["kill-leader", "kill-all"], ["partition"], ["pause-disk"]]'
    profile = described(tmp_path, f"{groups}\ndefault_faults.pattern.fault_interval = 14").default_faults
    assert isinstance(profile, FaultProfile)
    assert (profile, profile.pattern) == (INFREQUENT_FAULTS[:3], INFREQUENT_FAULTS.pattern)
    assert described(tmp_path, groups).default_faults.pattern is None


def test_attributes_and_constant_hooks_are_keys(tmp_path: Path) -> None:
    system = described(
        tmp_path,
        """
        election_s = 5
        revisions = true
        has = ["create"]
        default_faults = [["kill-leader", "kill"], ["partition"]]
        alarms = {"bad checksum" = "its log is damaged"}
        states = {"no snapshot" = {seen = "installed", faults = ["kill"]}}
        left_out = {snapshot = "it has none"}
        traces = ["trace.jsonl"]
        refuses = {clock = "it asks a time server"}
        library = {core = "./driver"}
        """,
    )
    assert (system.election_s, system.revisions, system.has) == (5.0, True, {"create"})
    assert system.default_faults == (("kill-leader", "kill"), ("partition",))
    assert system.states == {"no snapshot": RareState("installed", faults=("kill",))}
    assert (system.left_out["snapshot"], system.left_out["members"]) == (
        "it has none",
        "the TOML file has no `client.members`",
    )
    assert system.capabilities() == {"traces", "library"}
    assert (system.traces(Peer(1)), system.library()) == (("trace.jsonl",), Library("./driver"))
    assert system.refuses("local") == {"clock": "it asks a time server"}


@pytest.mark.parametrize(
    ("top", "client", "message"),
    [
        ('election_s = "5s"', "", "election_s is '5s'; expected a number"),
        ("election_s = -1", "", "election_s is -1; expected 0 or more"),
        ("election = 5", "", "unknown key election (did you mean election_s?)"),
        ("", "election_s = 5", "unknown key client.election_s: it belongs above the first [table]"),
        ("snapshot = true", "", "unknown key snapshot: it belongs under [client]"),
        ("", "add = true", "unknown key client.add (did you mean add_member?)"),
        ('moments = ["became (leader"]', "", "moments: 'became (leader' is not a regular expression"),
        ('states = {x = {faults = ["kill"]}}', "", "states.x.seen is missing"),
        ('default_faults = ["kill"]', "", "default_faults[0] is 'kill'; expected a list"),
        ('default_faults = {without = "kill"}', "", "default_faults.without is 'kill'; expected a list"),
        ("default_faults = {groups = [], pattern = {interval = 3}}", "", "unknown key default_faults.pattern.interval"),
        ('default_faults = {groups = [], pattern = {mix = "turn"}}', "", "did you mean 'turns'?"),
        ('setup = "mongosh --eval x"', "", "setup is 'mongosh --eval x'; expected a list"),
        ('setup = ["{data}"]', "", "setup: unknown placeholder {data}"),
    ],
)
def test_a_wrong_key_is_named_with_its_remedy(top: str, client: str, message: str, tmp_path: Path) -> None:
    with pytest.raises(AdapterError) as error:
        described(tmp_path, top, client)
    assert message in str(error.value)


N1, N2, N3 = Peer(1), Peer(2), Peer(3)


@pytest.mark.parametrize(
    ("hook", "arguments", "request_sent", "answer", "result"),
    [
        ("members", (N2,), ["n2", "members", None], ["n1", "n2"], ("n1", "n2")),
        ("add_member", (N2, N3), ["n2", "add_member", "n3"], None, None),
        ("remove_member", (N1, N3), ["n1", "remove_member", "n3"], "anything", None),
        ("snapshot", (N3,), ["n3", "snapshot", None], None, None),
        ("replica", (N2, 40), ["n2", "replica", 40], [41, "a1"], (41, "a1")),
        ("transfer_leadership", (N1, N2), ["n1", "transfer", "n2"], None, None),
        ("arm", (N2, "vote", "crash"), ["n2", "arm", {"failpoint": "vote", "action": "crash"}], None, None),
        ("shape_messages", (), ["n1", "shape_messages", None], {"vote": [4, 1]}, {"vote": (4, 1)}),
        ("status", (N3,), ["n3", "status", None], {"role": "leader", "x": 1}, NodeStatus("n3", "leader")),
    ],
)
def test_the_client_of_the_first_node_argument_answers_a_hook(
    hook: str, arguments: tuple[Any, ...], request_sent: list[Any], answer: Any, result: Any, tmp_path: Path
) -> None:
    system = described(tmp_path, "", f"{hook} = true", **{request_sent[1]: {"type": "ok", "result": answer}})
    assert system.capabilities() == {hook}
    assert getattr(system, hook)(*arguments) == result
    assert json.loads((tmp_path / "request.json").read_text()) == request_sent


def test_arguments_that_are_dataclasses_are_sent_as_objects(tmp_path: Path) -> None:
    system = described(tmp_path, client="shape_messages = true", shape_messages={"type": "ok", "result": {}})
    system.shape_messages({"vote": LinkQuality(loss=0.5)})
    assert json.loads((tmp_path / "request.json").read_text())[2]["vote"]["loss"] == 0.5


def test_fail_is_a_refusal_info_is_unknown_and_a_wrong_result_is_a_bug_of_the_client(tmp_path: Path) -> None:
    system = described(
        tmp_path,
        client="status = true\nadd_member = true\nreplica = true",
        status={"type": "info", "error": "still starting"},
        add_member={"type": "fail", "error": "not the leader"},
        replica={"type": "ok", "result": 41},
    )
    with pytest.raises(NotKnown, match=r"^still starting$"):
        system.status(N1)
    with pytest.raises(DefiniteError, match=r"^not the leader$"):
        system.add_member(N1, N2)
    with pytest.raises(AdapterError, match=r"answer of n1 to replica, result is 41; expected \[a whole number, text\]"):
        system.replica(N1, None)


def test_a_client_learns_the_addresses_of_all_nodes_and_its_workload(tmp_path: Path) -> None:
    system = described(tmp_path, client='workloads = ["queue"]')
    assert system.own_client("set", N2, 0) is None
    client = system.own_client("queue", N2, 0)
    client.open()
    client.close()
    started = json.loads((tmp_path / "started.json").read_text())
    assert started["argv"][1:] == ["n2", "n1=h:11,n2=h:21,n3=h:31"]
    assert started["env"]["CAPSIZE_WORKLOAD"] == "queue"
    assert json.loads(started["env"]["CAPSIZE_NODES"])["n3"] == {"reach": {"raft": "h:30"}, "peer": {"raft": "h:31"}}
    assert client.argv[0] == sys.executable


def test_the_log_of_a_stopped_node_is_read_from_a_copy_of_its_data(tmp_path: Path) -> None:
    class Stopped(Peer):
        def download(self, source: str, target: Path) -> None:
            self.copy = target

    entries = [{"index": 1, "term": 1}]
    refused = {"type": "fail", "error": "connection refused"}
    system = described(tmp_path, client="dump_log = true", open=refused, dump_log={"type": "ok", "result": entries})
    node = Stopped(1)
    assert list(system.dump_log(node)) == entries
    assert json.loads((tmp_path / "request.json").read_text()) == ["n1", "dump_log", str(node.copy)]


class WithData(Peer):
    """A stopped node whose data is a folder of this machine."""

    def __init__(self, data: Path) -> None:
        super().__init__(1)
        self.data, self.state = data, SimpleNamespace(alive=False, pid=7)
        data.mkdir()

    def process(self) -> SimpleNamespace:
        return self.state

    def download(self, source: str, target: Path) -> None:
        shutil.copytree(self.data, target)

    def upload(self, source: Path, target: str) -> None:
        shutil.copytree(source, self.data)

    def wipe(self) -> None:
        shutil.rmtree(self.data)

    def run(self, argv: list[str]) -> None: ...


OPERATOR = """
import json, os, pathlib, shutil, sys
for line in sys.stdin:
    request = json.loads(line)
    f, value = request["f"], request["value"]
    if f == "backup":
        pathlib.Path(value).write_bytes(bytes(range(256)))
    elif f == "restore":
        shutil.copy(value["backup"], f"{value['data']}/db" if value["data"] else "restored-online")
    elif f == "force_alone":
        os.rename(f"{value}/members", f"{value}/old-members")
    refused = f == "open" and os.path.exists("down")
    print(json.dumps({"id": request["id"], "type": "fail" if refused else "ok"}), flush=True)
"""


def test_a_client_program_takes_a_backup_and_changes_the_data_of_a_stopped_node(tmp_path: Path) -> None:
    system = described(tmp_path, client="backup = true\nrestore = true\nforce_alone = true")
    (tmp_path / "client.py").write_text(OPERATOR)
    node = WithData(tmp_path / "data")
    backup = system.backup(node)
    assert backup == bytes(range(256))
    node.state.alive = True
    system.restore(node, backup)
    assert (tmp_path / "restored-online").read_bytes() == backup
    node.state.alive = False
    (tmp_path / "down").touch()
    (node.data / "members").touch()
    system.restore(node, backup)
    system.force_alone(node)
    assert {file.name: file.read_bytes() for file in node.data.iterdir()} == {"db": backup, "old-members": b""}


def test_a_client_that_writes_no_backup_is_an_error(tmp_path: Path) -> None:
    system = described(tmp_path, client="backup = true")
    with pytest.raises(AdapterError, match="did not write the file"):
        system.backup(system.nodes[0])


def test_the_arguments_that_force_a_node_to_go_on_alone_are_for_one_start(tmp_path: Path) -> None:
    described(tmp_path)
    file = tmp_path / "mine.toml"
    file.write_text(file.read_text().replace("[node]", '[node]\nalone = ["--force"]'))
    system: Any = from_toml(file)()
    node = WithData(tmp_path / "data")
    system.nodes = (node, Peer(2))
    assert "--force" not in system.command(node).argv
    system.force_alone(node)
    assert [system.command(node).argv.count("--force") for _ in range(2)] == [1, 1]
    assert "--force" not in system.command(system.nodes[1]).argv
    node.state.pid = 8
    assert "--force" not in system.command(node).argv


def test_a_member_of_the_wrong_kind_is_refused(tmp_path: Path) -> None:
    class Wrong(type(described(tmp_path))):
        learners = 2
        roles = ("leader",)
        deduplicates_requests = "yes"

        def restore(self) -> None: ...

        def backups(self) -> None: ...

        def _release(self) -> None: ...

    named = {problem.split()[0] for problem in validate(Wrong)}
    assert named == {"learners", "roles", "deduplicates_requests", "restore", "backups"}


def test_a_class_extends_a_toml_file(tmp_path: Path) -> None:
    base: Any = type(described(tmp_path, "election_s = 7", "members = true"))

    class Extended(base):
        def snapshot(self, node: Any) -> None: ...

    assert validate(Extended) == []
    assert (Extended().capabilities(), Extended.election_s) == ({"members", "snapshot"}, 7)


def test_a_stored_run_has_the_attributes_that_checkers_need(tmp_path: Path) -> None:
    system = described(tmp_path, 'revisions = true\nsynced_files = {"data/vote" = "its vote"}')
    attributes = json.loads(json.dumps(stored_attributes(system)))
    assert attributes == {"name": "mine", "revisions": True, "synced_files": {"data/vote": "its vote"}}
    stored = stored_system({**attributes, "of_a_later_release": 1})
    assert (stored.revisions, stored.synced_files, stored.alarms) == (True, {"data/vote": "its vote"}, {})


def test_a_node_that_is_added_while_it_is_down_starts_with_the_arguments_for_joining(tmp_path: Path) -> None:
    nodes = described(tmp_path, client="add_member = true").nodes
    file = tmp_path / "mine.toml"
    file.write_text(file.read_text().replace("[node]", '[node]\nfounding = ["--new"]\njoining = ["--join={peers}"]'))
    system = from_toml(file)()
    system.nodes = nodes
    for node, alive in zip(nodes[1:], (True, False), strict=True):
        node.process = lambda alive=alive: SimpleNamespace(alive=alive)
        system.add_member(nodes[0], node)
    assert json.loads((tmp_path / "request.json").read_text()) == ["n1", "add_member", "n3"]
    assert [system.command(node).argv[2:] for node in nodes] == [("--new",), ("--new",), ("--join=n1=h:11,n2=h:21",)]


def test_a_stored_attribute_of_the_wrong_type_is_refused(tmp_path: Path) -> None:
    with pytest.raises(StoreError, match=r"run\.json: attributes\.alarms is 5; expected a table"):
        _ = Evidence(tmp_path, {"attributes": {"alarms": 5}}).system
