"""Programs that speak Maelstrom's protocol: asked through their own messages, and named when they break it."""

import contextlib
import os
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Generator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest
from fake_cluster import World, cluster_of
from retry import expect_exit

from capsize.api.run_config import run_config
from capsize.cli import invoke
from capsize.cluster.agent.polling import wait_until
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.client import Client
from capsize.cluster.cluster import READY_KEY, Cluster
from capsize.cluster.link_quality import LinkQuality
from capsize.cluster.network import router
from capsize.cluster.node import Node
from capsize.cluster.system import NodeStatus
from capsize.cluster.systems.maelstrom import HOOKS, Maelstrom
from capsize.cluster.systems.maelstrom_client import Indefinite
from capsize.config import RunConfig
from capsize.errors import AdapterError, DefiniteError, Refused, UsageError
from capsize.history.operation import Invocation
from capsize.nemesis.cluster_admin import ClusterAdmin
from capsize.nemesis.trigger import BecomesLeader
from capsize.test.plan.planner import TestPlan, plan_for_running_servers, plan_test

SAY = """
import json, sys
me = ""
def say(to, body):
    print(json.dumps({"src": me, "dest": to, "body": body}), flush=True)
"""
FIRST = (
    SAY
    + """
leader, held = "", {}
for line in sys.stdin:
    message = json.loads(line)
    asked, client = message["body"], message["src"]
    answer = {"in_reply_to": asked.get("msg_id")}
    if asked["type"] == "init":
        me, leader = asked["node_id"], asked["node_ids"][0]
        say(client, {**answer, "type": "init_ok"})
    elif me != leader:
        print(json.dumps({**message, "dest": leader}), flush=True)  # whoever leads answers the client itself
    elif asked["type"] == "read" and asked["key"] not in held:
        say(client, {**answer, "type": "error", "code": 20, "text": "no such key"})
    elif asked["type"] == "read":
        say(client, {**answer, "type": "read_ok", "value": held[asked["key"]]})
    elif asked["type"] == "write":
        held[asked["key"]] = asked["value"]
        say(client, {**answer, "type": "write_ok"})
    elif held.get(asked["key"]) != asked["from"]:
        say(client, {**answer, "type": "error", "code": 22, "text": "expected another value"})
    else:
        held[asked["key"]] = asked["to"]
        say(client, {**answer, "type": "cas_ok"})
"""
)
PROXY = (
    SAY
    + """
import itertools
numbers, waiting = itertools.count(1), {}
for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    if body["type"] == "init":
        me = body["node_id"]
        say(message["src"], {"type": "init_ok", "in_reply_to": body["msg_id"]})
    elif "in_reply_to" in body:
        client, number = waiting.pop(body["in_reply_to"])
        say(client, {**body, "in_reply_to": number})
    else:
        number = next(numbers)
        waiting[number] = message["src"], body["msg_id"]
        say("lin-kv", {**body, "msg_id": number})
"""
)
ALL = (
    SAY
    + """
elements, total, log, committed = [], 0, [], {}
for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    me, kind = body.get("node_id", me), body["type"]
    answer = {"type": kind + "_ok", "in_reply_to": body["msg_id"]}
    if kind == "topology":
        elements.append(sorted(body["topology"][me]))
    elif kind == "echo":
        answer["echo"] = body["echo"]
    elif kind == "generate":
        answer["id"] = [me, body["msg_id"]]
    elif kind in ("broadcast", "add") and "delta" not in body:
        elements.append(body["message"] if kind == "broadcast" else body["element"])
    elif kind == "add":
        total += body["delta"]
    elif kind == "read":
        answer |= {"messages": elements, "value": elements or total}
    elif kind == "send":
        log.append(body["msg"])
        answer["offset"] = len(log) - 1
    elif kind == "poll" and "1" not in body["offsets"]:
        answer |= {"type": "error", "code": 20}
    elif kind == "poll":  # two at a time
        answer["msgs"] = {key: [[at, log[at]] for at in range(len(log))][start:][:2]
                          for key, start in body["offsets"].items()}
    elif kind == "commit_offsets":
        committed |= body["offsets"]
    elif kind == "list_committed_offsets":
        answer["offsets"] = {key: committed[key] for key in body["keys"] if key in committed}
    elif kind != "init":
        sys.exit("what is " + kind + "?")
    say(message["src"], answer)
"""
)
ERRORS = (
    SAY
    + """
for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    me = body.get("node_id", me)
    answer = {"type": "init_ok"} if body["type"] == "init" else {"type": "error", "code": body["value"]}
    say(message["src"], {**answer, "in_reply_to": body["msg_id"]})
"""
)


@pytest.fixture(autouse=True)
def patient_clients(monkeypatch: pytest.MonkeyPatch) -> None:
    """Only a request that is to get no answer has a short timeout."""
    monkeypatch.setattr(Client, "timeout_s", 60.0)


@contextlib.contextmanager
def running(program: str, folder: Path, nodes: int = 2, **options: str) -> Generator[Cluster]:
    file = folder / "node.py"
    file.write_text(program)
    backend = LocalBackend(f"test-maelstrom-{time.time_ns() % 10**9}", disk="plain")
    try:
        system = Maelstrom(bin=f"python3 {file}", **options)
        system.prepare()
        cluster = Cluster(system, backend, backend.create(nodes, system.first_node))
        cluster.start()
        yield cluster
        cluster.stop()
    finally:
        backend.destroy()


def client_of(cluster: Cluster, node: Node, process: int = 0) -> Client:
    client = cluster.system.client(node, process)
    client.open()
    return client


@pytest.mark.slow
@pytest.mark.realtime
def test_a_program_is_asked_in_its_own_words_and_a_request_may_be_answered_by_another_node(tmp_path: Path) -> None:
    with running(FIRST, tmp_path) as cluster:
        for process, node in enumerate(cluster.nodes):
            client, key = client_of(cluster, node, process), f"x{process}"
            assert client.invoke(Invocation("read", key)).result is None
            assert client.invoke(Invocation("cas", key, (1, 2))).result is False
            client.invoke(Invocation("write", key, 1))
            assert client.invoke(Invocation("cas", key, (1, 2))).result is True
            read = client.invoke(Invocation("read", key))
            assert (read.result, read.meta) == (2, {"served_by": "n0"})
            with pytest.raises(DefiniteError, match="does not support the operation 'incr'"):
                client.invoke(Invocation("incr", key))
            client.close()


MEMBERS = (
    SAY
    + """
for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    answer = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    if body["type"] == "init":
        me, members = body["node_id"], body["node_ids"]
    elif me != "n0":
        answer |= {"type": "error", "code": 11, "text": "not the leader"}
    elif body["type"] == "members":
        answer["value"] = members
    elif body["type"] == "remove_member":
        members.remove(body["value"])
    elif body["type"] == "add_member":
        members.append(body["value"])
    say(message["src"], answer)
"""
)


@pytest.mark.slow
@pytest.mark.realtime
def test_a_program_changes_its_members_if_the_user_names_these_hooks(tmp_path: Path) -> None:
    with running(MEMBERS, tmp_path, 3, hooks="members, add_member,remove_member") as cluster:
        admin = ClusterAdmin(cluster)
        with pytest.raises(DefiniteError, match="not the leader"):
            cluster.system.remove_member(cluster.node("n1"), cluster.node("n2"))
        admin.remove("n1")
        assert admin.voters() == ("n0", "n2")
        admin.add("n1")
        assert admin.voters() == ("n0", "n2", "n1")
    assert "members" not in Maelstrom().capabilities()
    with pytest.raises(UsageError, match="--opt hooks: unknown hook 'member'; did you mean 'members'"):
        Maelstrom(hooks="member")


@pytest.mark.slow
@pytest.mark.realtime
def test_nodes_share_the_services_that_maelstrom_offers(tmp_path: Path) -> None:
    with running(PROXY, tmp_path) as cluster:
        one, other = (client_of(cluster, node, process) for process, node in enumerate(cluster.nodes))
        one.invoke(Invocation("write", "x", 5))
        assert other.invoke(Invocation("read", "x")).result == 5


@pytest.mark.slow
@pytest.mark.realtime
def test_the_workloads_are_asked_in_maelstroms_words_and_nothing_else_is(tmp_path: Path) -> None:
    with running(ALL, tmp_path) as cluster:

        def asked(workload: str, *requests: tuple[Any, ...]) -> list[Any]:
            client = cluster.system.own_client(workload, cluster.nodes[0], 0)
            assert client is not None
            client.open()
            client.invoke(Invocation("write", READY_KEY, "yes"))
            return [client.invoke(Invocation(*request)).result for request in requests]

        assert asked("pn-counter", ("add", None, -2), ("add", None, 5), ("read",)) == [None, None, 3]
        assert asked("broadcast", ("broadcast", None, 5), ("read",)) == [None, (("n1",), 5)]
        assert asked("g-set", ("add", None, 6), ("read",)) == [None, (("n1",), 5, 6)]
        assert asked("echo", ("echo", None, "hello")) == ["hello"]
        assert asked("unique-ids", ("generate",)) == [("n0", 2)]
        whole = ((0, 7), (1, 8), (2, 9))
        assert asked("kafka", *(("send", 1, number) for number in (7, 8, 9)), ("poll", 1), ("commit", 1), ("poll", 1),
                     ("poll", 1), ("assign", 1), ("poll", 1), ("read", 1), ("poll", 2), ("read", 2)) == [
            0, 1, 2, whole[:2], 1, whole[2:], (), 1, whole[1:], whole, (), (),
        ]  # fmt: skip


NODE = Path(__file__).resolve().parents[2] / "fakes" / "maelstrom_node.py"


@pytest.mark.long
@pytest.mark.realtime
@pytest.mark.parametrize(
    ("speaks", "asked", "words"),
    [
        ("g-set", "register", r"n0 does not speak lin-kv \(write is not supported\); .* -w g-set"),
        pytest.param(
            "echo", "g-set", r"n0 does not speak g-set \(read is not supported\); .* -w echo", marks=pytest.mark.slow
        ),
        ("broadcast", "g-set", r"n0 does not speak g-set \(n0 answered read with .*; expected .* -w broadcast"),
        ("g-set", "g-counter", r"n0 does not speak g-counter \(it answered read with \[\]\); .* -w g-set"),
        pytest.param(
            "lin-kv",
            "kafka",
            r"n0 does not speak kafka \(list_committed_offsets is not supported\); .* -w lin-kv",
            marks=pytest.mark.slow,
        ),
    ],
)
def test_a_program_that_speaks_another_workload_is_refused_before_it_can_be_accused(
    speaks: str, asked: str, words: str, tmp_path: Path
) -> None:
    program = f"import runpy, sys; sys.argv = ['node', '{speaks}']; runpy.run_path('{NODE}', run_name='__main__')"
    with running(program, tmp_path, nodes=1) as cluster:
        own = cluster.system.own_client

        def client(node: Node, process: int) -> Client:
            return own(asked, node, process) or Maelstrom.client(cluster.system, node, process)  # type: ignore[arg-type]

        cluster.system.client = client  # type: ignore[method-assign]
        with pytest.raises(UsageError, match=words):
            cluster.wait_ready(30)


@pytest.mark.slow
@pytest.mark.realtime
def test_messages_of_one_type_are_lost_while_others_pass(tmp_path: Path) -> None:
    with running(FIRST, tmp_path) as cluster:
        client = client_of(cluster, cluster.nodes[1])
        client.invoke(Invocation("write", "x", 1))
        assert cluster.system.shape_messages({"write": LinkQuality(loss=1.0)}) == {"write": [1, 0]}
        assert client.invoke(Invocation("read", "x")).result == 1
        client.timeout_s = 0.3
        with pytest.raises(TimeoutError):
            client.invoke(Invocation("write", "x", 2))
        assert wait_until(lambda: "write" in cluster.system.shape_messages(), 60.0)
        assert cluster.system.shape_messages({}) == {"read": [1, 0], "write": [1, 1]}
        client.timeout_s = 60.0
        client.invoke(Invocation("write", "x", 3))


@pytest.mark.slow
@pytest.mark.realtime
def test_an_error_is_definite_exactly_where_maelstroms_table_says_so(tmp_path: Path) -> None:
    with running(ERRORS, tmp_path, nodes=1) as cluster:
        client = client_of(cluster, cluster.nodes[0])
        for code in (1, 10, 11, 12, 14, 20, 21, 22, 30):
            with pytest.raises(DefiniteError, match=f"error {code}"):
                client.invoke(Invocation("write", "x", code))
        for code in (0, 13, 1000, 1013):  # one's own are never definite
            with pytest.raises(Indefinite, match=f"error {code}"):
                client.invoke(Invocation("write", "x", code))


@pytest.mark.slow
@pytest.mark.realtime
def test_a_node_that_has_written_nothing_would_forget_everything(tmp_path: Path) -> None:
    with running(FIRST, tmp_path) as cluster:
        admin = ClusterAdmin(cluster)
        assert admin.forgets(["n1"]).startswith("n1 keeps its state in memory")
        cluster.node("n1").upload(b"{}", f"{cluster.node('n1').data_dir}/log.json")
        assert admin.forgets(["n1"]) == ""
        assert admin.forgets(["n1", "n0"]).startswith("n0 keeps its state in memory")
        cluster.node("n0").kill()
        assert admin.forgets(["n0"]) == ""  # a node without power has no disk to look at


@pytest.mark.slow
@pytest.mark.realtime
def test_a_killed_node_refuses_and_comes_back_as_a_new_program(tmp_path: Path) -> None:
    with running(FIRST, tmp_path) as cluster:
        first, second = cluster.nodes
        client_of(cluster, first).invoke(Invocation("write", "x", 1))
        pid = first.process().pid
        assert first.kill(wait_s=60.0)
        assert wait_until(lambda: "n0" not in Maelstrom._states(first), 60.0)  # the router has seen its end
        with pytest.raises(DefiniteError, match="n0 is not running"):
            client_of(cluster, first).invoke(Invocation("read", "x"))
        waiting = client_of(cluster, second)
        waiting.timeout_s = 0.2
        with pytest.raises(TimeoutError):
            waiting.invoke(Invocation("read", "x"))
        assert cluster.restart(first) != pid
        assert wait_until(lambda: "n0" in Maelstrom._states(first), 60.0)
        cluster.wait_ready(60)
        assert client_of(cluster, second).invoke(Invocation("read", "x")).result is None  # it kept nothing


@pytest.mark.long
@pytest.mark.realtime
@pytest.mark.slow
@pytest.mark.parametrize(
    ("program", "words"),
    [
        ("print('hello', flush=True); import time; time.sleep(60)",
         "n0 printed 'hello'; expected one JSON object per line"),
        ('print(\'{"dest": "n0"}\', flush=True); import time; time.sleep(60)',
         r"""n0 printed '{"dest": "n0"}'; expected one JSON object per line"""),
        ("import sys; print('x' * 2**20, end='', flush=True); sys.stdin.read()",
         "n0 did not answer init within 3 s; it printed 1,048,576 bytes without a newline, beginning with 'xxx"),
        ("import sys; sys.stdin.read()",
         "n0 did not answer init within 3 s; expected a line with a message of type init_ok"),
        ("import sys; sys.exit(7)", r"n0 has ended \(code 7\): n0: the program ended before it had answered init"),
        ("import sys; sys.exit('no config')", r"n0 has ended \(code 1\): no config"),
        ("raise RuntimeError('no disk')", r"n0 has ended \(code 1\): RuntimeError: no disk"),
        ("import os, time\nif os.fork() == 0: os.setsid(); time.sleep(60)",
         "the program ended, but left a child process with its stdout; expected a program that stays"),
    ],
    ids=["rubbish", "half a message", "a megabyte without a newline", "silence", "an end", "last words",
         "an exception", "a fork"],
)  # fmt: skip
def test_what_breaks_the_protocol_is_named_with_node_line_and_expectation_and_nothing_is_left(
    program: str, words: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    if "did not answer" in words:
        monkeypatch.setenv(router.INIT_VARIABLE, "3")
    with running(program, tmp_path, nodes=1) as cluster:
        with pytest.raises(AdapterError, match=words):
            cluster.wait_ready(30)
        label = cluster.backend.label
    assert not left_running(label)


@pytest.mark.realtime
@pytest.mark.slow
def test_the_store_of_the_page_is_invalid_as_the_page_says(tmp_path: Path) -> None:
    page = (Path(__file__).resolve().parents[3] / "docs" / "how-to" / "maelstrom.md").read_text()
    program, command = re.findall(r"```(?:python)?\n(.*?)```", page, re.DOTALL)[:2]
    (tmp_path / "kv.py").write_text(program)
    make_executable, run = command.splitlines()
    subprocess.run(shlex.split(make_executable), cwd=tmp_path, check=True)
    words = [sys.executable, "-m", "capsize", *shlex.split(run)[1:], "--seed", "1"]
    done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, timeout=120, check=False)
    expect_exit(done.returncode, 1, done.stdout + done.stderr)
    assert done.stdout.startswith("INVALID"), done.stdout + done.stderr


def left_running(label: str) -> list[str]:
    """Return the processes that carry a run's label."""
    left: list[str] = []
    for entry in Path("/proc").iterdir():
        with contextlib.suppress(OSError):
            if entry.name.isdigit() and f"CAPSIZE_RUN={label}".encode() in (entry / "environ").read_bytes():
                left.append((entry / "cmdline").read_text())
    return left


def test_transfers_are_refused_at_once_for_maelstroms_transactions_add_nothing_up() -> None:
    with pytest.raises(Refused, match="--workload: bank needs incr, which maelstrom lacks"):
        plan_test(RunConfig(seed=1, system="maelstrom", workload="bank", options={"bin": "echo"}))


def test_what_is_no_program_is_refused_before_anything_is_started(tmp_path: Path) -> None:
    (tmp_path / "raft").write_text("")
    for given, words in {
        "": "--bin is missing", "./not-there": "there is no such program",
        str(tmp_path / "raft"): r"the file is not executable \(chmod \+x\)",
    }.items():  # fmt: skip
        with pytest.raises(UsageError, match=words):
            Maelstrom(bin=given).prepare()
    assert os.environ.get(router.INIT_VARIABLE) is None


def test_a_program_in_the_working_directory_is_found_from_the_nodes_directories(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "raft.py").touch()
    assert Maelstrom(bin="python3 ./raft.py --fast").argv == ["python3", str(tmp_path / "raft.py"), "--fast"]


class Said(Maelstrom):
    """Programs whose messages have revealed these roles and terms."""

    states: dict[str, tuple[str, int | None]] = {}  # noqa: RUF012

    def _states(self, node: object) -> dict[str, tuple[str, int | None]]:
        return self.states


def plan_of(system: Maelstrom, *faults: str) -> TestPlan:
    plan = plan_test(RunConfig(seed=3, system="maelstrom", options={"bin": "cat"}, faults=faults, backend="local"))
    return replace(plan, system=system)


def when_ready(plan: TestPlan) -> TestPlan:
    return plan_for_running_servers(plan, cluster_of(World(), plan.system))


@pytest.mark.realtime
def test_faults_aim_at_the_leader_that_the_messages_show_until_another_one_leads() -> None:
    system = Said(bin="cat")
    plan = plan_of(system, "partition", "isolate-leader")
    system.routes, system.nodes = {"n0": ("", ("", 0))}, cast(Any, [SimpleNamespace(name="n0")])
    system.states = {"n0": ("L", 3), "n1": ("F", 3)}
    assert system.status(system.nodes[0]) == NodeStatus("n0", "leader", 3)
    steps = [step for step in when_ready(plan).schedule.steps if step.fault.target == "leader"]
    assert {step.kind for step in steps} == {"partition", "isolate-leader"}
    assert all(isinstance(step.until, BecomesLeader) and step.duration_s > system.election_s for step in steps)


@pytest.mark.realtime
def test_without_a_leader_in_the_messages_a_partition_hits_any_node_and_a_named_leader_is_refused() -> None:
    system = Said(bin="cat")
    system.routes, system.nodes = {"n0": ("", ("", 0))}, cast(Any, [SimpleNamespace(name="n0")])
    system.states = {"n0": ("", None)}
    steps = when_ready(plan_of(system, "partition")).schedule.steps
    assert {step.fault.target for step in steps} == {"one", "all"}
    assert not any(step.until for step in steps)
    with pytest.raises(
        Refused, match="isolate-leader needs the hook `status`, but no message of the program shows a leader"
    ):
        when_ready(plan_of(system, "isolate-leader"))


@pytest.mark.realtime
def test_without_a_leader_a_given_schedule_keeps_the_steps_that_need_none(tmp_path: Path) -> None:
    system = Said(bin="cat")
    drawn = when_ready(plan_of(system, "partition", "isolate-leader"))
    given = replace(drawn, config=replace(drawn.config, schedule=str(tmp_path / "schedule.json")))
    assert any(step.until for step in given.schedule.steps)
    system.routes, system.nodes = {"n0": ("", ("", 0))}, cast(Any, [SimpleNamespace(name="n0")])
    system.states = {"n0": ("", None)}
    followed = when_ready(given)
    assert {step.kind for step in followed.schedule.steps} == {"partition"}
    assert "leader" not in {step.fault.target for step in followed.schedule.steps}
    assert not any(step.until for step in followed.schedule.steps)
    (left_out,) = followed.left_out.values()
    assert re.match(r"no message.*leader.*docs/how-to/maelstrom\.md", left_out)


@pytest.mark.parametrize("hook", HOOKS)
def test_a_program_has_exactly_the_hooks_that_are_named(hook: str) -> None:
    assert Maelstrom(hooks=hook).capabilities() - Maelstrom().capabilities() == {hook}


@pytest.mark.parametrize("command", ["{}", "'{}'", "{} --fast", "python3 {} --fast"])
def test_the_path_of_a_program_may_have_a_space(tmp_path: Path, command: str) -> None:
    program = tmp_path / "my raft.py"
    program.touch()
    assert Maelstrom(bin=command.format(program)).argv == [word.strip("'").format(program) for word in command.split()]


def test_a_program_with_windows_line_ends_is_refused_with_that_cause(tmp_path: Path) -> None:
    (tmp_path / "saved.py").touch(0o755)
    (tmp_path / "saved.py").write_bytes(b"#!/usr/bin/env python3\r\n")
    with pytest.raises(UsageError, match="Windows line ends"):
        Maelstrom(bin=str(tmp_path / "saved.py")).prepare()


def test_the_repeated_command_names_a_timeout_that_is_not_the_usual_one() -> None:
    given = {"program": "cat", "system": "", "options": (), "seed": 1, "faults": None, "nodes": 3, "timeout_s": None}
    assert "--timeout" not in run_config(**given).command()
    assert "--timeout 2 " in run_config(**given | {"timeout_s": 2.0}).command()


@pytest.mark.slow
@pytest.mark.realtime
def test_a_program_that_ends_at_an_unknown_request_gets_the_advice_to_name_its_workload(tmp_path: Path) -> None:
    ends = 'elif asked["type"] == "write":\n        raise KeyError("message")\n    elif me != leader:'
    program = FIRST.replace("elif me != leader:", ends)
    advice = r"KeyError: 'message'.*name its workload with -w"
    with running(program, tmp_path, nodes=1) as cluster, pytest.raises(AdapterError, match=advice):
        cluster.wait_ready(30)


@pytest.mark.long
@pytest.mark.realtime
@pytest.mark.slow
@pytest.mark.parametrize(("reads", "code"), [("", 1), (" log", 0)])
def test_a_leader_that_is_cut_off_and_answers_reads_is_found_by_default(reads: str, code: int, tmp_path: Path) -> None:
    raft = Path(__file__).parents[2] / "fakes" / "student_raft.py"
    words = ["run", "--bin", f"{sys.executable} {raft}{reads}", "--seed", "1", "--stop-at-anomaly"]
    if code == 0:  # large values stall this Raft, because each message repeats all unconfirmed entries
        words += ["-k", "random", "-k", "old-leader:paused", "-k", "leader/late"]
    expect_exit(invoke([*words, "--store", str(tmp_path)]), code)


@pytest.mark.long
@pytest.mark.realtime
@pytest.mark.slow
@pytest.mark.parametrize(("syncs", "seed", "code"), [("", 1, 1), (" syncs", 1, 0), (" syncs", 2, 0), (" syncs", 3, 0)])
def test_a_counter_that_reads_seq_kv_without_a_write_before_is_invalid(
    syncs: str, seed: int, code: int, tmp_path: Path
) -> None:
    program = f"{sys.executable} {Path(__file__).parents[2] / 'fakes' / 'counter_on_seq_kv.py'}{syncs}"
    words = ["run", "--bin", program, "-w", "g-counter", "--time-limit", "5", "--seed", str(seed)]
    expect_exit(invoke([*words, "--store", str(tmp_path)]), code)
