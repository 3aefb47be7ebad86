"""The conditions `large` and `text`, on a cluster in this process. The tests look at what its map was sent."""

import textwrap

import pytest
from again import expect_same_verdict
from fake_cluster import FakeClient, World, cluster_of
from retry import expect_verdict

from capsize.checker.liveness.limits import LARGE_BYTES, Limits
from capsize.config import RunConfig
from capsize.errors import DefiniteError
from capsize.history import load_history
from capsize.history.cluster.conditions import played_conditions
from capsize.history.cluster.timeline import Timeline
from capsize.history.store import RUN, read_json
from capsize.test.plan.planner import CreatedCluster
from capsize.test.plan.setup import Setup, Traits
from capsize.test.runner import run

pytestmark = [pytest.mark.slow, pytest.mark.realtime]

CHANGES = """
    objects = session.objects(12).fill()
    objects.change(times=3)
    objects.examine()
"""
ABSENCE = """
    objects = session.objects(4).fill()
    with session.nemesis("kill", on="n3"):
        objects.change()
    objects.examine()
"""


def texts_of(op):
    return [each for each in (op.value if isinstance(op.value, tuple) else [op.value]) if isinstance(each, str)]


class Server:
    """Notes each request that the map has taken. `accept` may refuse one, and `answer` change its result."""

    def __init__(self, tmp_path, monkeypatch):
        self.world, self.taken, self.missed_bytes = World(3), [], 0
        self.accept, self.answer = lambda op: True, lambda result: result
        self._folder, apply = tmp_path, FakeClient._apply

        def applying(client, op):
            if not self.accept(op):
                raise DefiniteError("not accepted")
            self.taken.append(op)
            self.missed_bytes += 0 if self.world.alive["n3"] else sum(map(len, texts_of(op)))
            return self.answer(apply(client, op))

        monkeypatch.setattr(FakeClient, "_apply", applying)

    def play(self, conditions, body, traits=None, **settings):
        file = self._folder / "mine.py"
        file.write_text("def scenario(session):\n" + textwrap.indent(textwrap.dedent(body).strip(), "    ") + "\n")
        faults = (f"{file}:scenario",)
        config = RunConfig(
            seed=7, system="fake_cluster:FakeSystem", nodes=3, faults=faults, conditions=conditions, **settings
        )
        finished = run(
            config,
            self._folder / "store",
            Setup(traits=traits or Traits()),
            open_backend=lambda plan, label: CreatedCluster(cluster_of(self.world, plan.system), "fake"),
        )
        self.played = {each.name: each for each in played_conditions(read_json(finished.folder / RUN))}
        return finished


@pytest.fixture
def server(tmp_path, monkeypatch):
    return Server(tmp_path, monkeypatch)


def test_a_node_misses_a_backlog_of_the_largest_values_that_the_server_accepts(server):
    server.accept = lambda op: sum(map(len, texts_of(op))) <= 512 << 10
    finished = server.play("large", ABSENCE)
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    assert (server.played["large"].says, server.played["large"].skipped) == ("with values of 500.0 kB", None)
    assert finished.traits.value_sizes == {"register": 500_000}
    assert 16 << 20 < server.missed_bytes < LARGE_BYTES
    history = load_history(finished.folder / "history.jsonl")
    assert "not accepted" not in (text := (finished.folder / "history.jsonl").read_text())
    assert len(text) < 300_000
    assert Limits.of(Timeline.of(history)).large_bytes == LARGE_BYTES
    expect_same_verdict(finished.folder)


def test_a_filled_log_has_a_backlog_but_leaves_a_small_state(server):
    finished = server.play("large", "session.fill_log(40)", Traits(value_sizes={"register": 500_000}))
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    assert sum(len(text) for op in server.taken for text in texts_of(op)) > 16 << 20
    assert sum(isinstance(value, str) for key, value in server.world.values.items() if str(key).startswith("2000")) == 1


def test_a_size_that_an_earlier_test_has_learned_is_not_tried_again(server):
    server.play("large", CHANGES, Traits(value_sizes={"register": 20_000}))
    assert {len(text) for op in server.taken for text in texts_of(op)} == {20_000}


def test_a_server_that_silently_cuts_large_values_is_invalid(server):
    server.answer = lambda result: result[:65_535] if isinstance(result, str) else result
    finished = server.play("large", "session.client().write('x', 1); session.client().read('x')")
    expect_verdict(finished.verdict.valid, False)
    assert "damaged, 65,535 characters" in (finished.folder / "history.jsonl").read_text()


def test_both_are_skipped_if_the_server_takes_only_numbers(server):
    server.accept = lambda op: not texts_of(op) and (isinstance(op.key, int) or op.key.startswith("capsize"))
    finished = server.play("large,text", CHANGES)
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    assert all("not accepted" in each.skipped for each in server.played.values())


def test_only_text_that_comes_back_intact_is_used(server):
    server.answer = lambda result: result.replace("\0", "") or None if isinstance(result, str) else result
    finished = server.play("text", CHANGES)
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    intact = finished.traits.intact_texts["register"]
    assert {"value: NUL", "value: empty"}.isdisjoint(intact)
    assert {"value: newlines", "value: other scripts", "value: long", "key: NUL", "key: long"} <= intact
    assert server.played["text"].skipped is None


@pytest.mark.parametrize("lost", ["\n", "\0", '"', "中"])
def test_text_that_a_restart_damages_is_found(server, lost):
    def answer(result):
        has_restarted = "kill n2" in server.world.orders
        return result.replace(lost, "") if has_restarted and isinstance(result, str) else result

    server.answer = answer
    body = """
        clients = session.client("n1")
        for key in range(100, 120):
            clients.write(key, 1, within_s=10)
        session.restart("n2")
        for key in range(100, 120):
            clients.read(key, within_s=10)
    """
    expect_verdict(server.play("text", body).verdict.valid, False)


NOTES = """
from capsize.spec import Spec, command, query, unique

class Notes(Spec):
    def __init__(self):
        self.notes = []

    @command(text=unique("note {}"))
    def add(self, text):
        self.notes.append(text)
        return len(self.notes)

    @query
    def read(self):
        return self.notes
"""


def test_the_objects_of_a_class_get_one_large_argument_each(server, tmp_path, monkeypatch):
    notes = {}

    def apply(client, op):
        if op.f == "read":
            return list(notes.get(op.key, ()))
        if len(op.value["text"]) > 64 << 10:
            return "too long"
        notes.setdefault(op.key, []).append(op.value["text"])
        return len(notes[op.key])

    monkeypatch.setattr(FakeClient, "_apply", apply)
    (file := tmp_path / "notes.py").write_text(NOTES)
    finished = server.play("large,text", ABSENCE, workload=f"{file}:Notes")
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    large = [[len(text) for text in texts].count(50_000) for texts in notes.values()]
    assert max(large) == 1
    assert sum(large) > 50
    assert any("\0" in text for texts in notes.values() for text in texts[1:])
