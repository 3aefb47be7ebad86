"""The Raft tests of MIT's course on distributed systems (6.5840, labs 3 and 4) that no other scenario covers.

Each names its test. Time runs by itself, as it does there; an "away" server is cut off from all others, both ways.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Iterable

from capsize.raft.messages import AppendEntries, Message
from capsize.raft.runtime.network_conditions import NetworkConditions
from directed.manual import Asked, ManualSimulation
from directed.scenario import NewSimulation, scenario
from directed.timed import LIVELY, all_read_what_was_told, converges, leader_of

UNRELIABLE = NetworkConditions(loss=0.1, late=0.3, late_ms=(50, 400))
"""A tenth of the messages lost, many late enough to be overtaken."""


def _away(sim: ManualSimulation, names: Iterable[str]) -> None:
    """Cut these servers off, and connect all others with each other."""
    sim.heal()
    gone = set(names)
    everybody = frozenset(sim.names)
    cuts = {name: everybody - {name} if name in gone else frozenset(gone) for name in everybody}
    sim.cut(cuts)


def _leads_among(sim: ManualSimulation, names: Iterable[str], *, within_ms: float = 5_000) -> str:
    """Let time pass until one of these servers leads in a term no lower than the others'; return it."""
    inside = list(names)

    def leading() -> list[str]:
        newest = max(sim.core(name).term for name in inside)
        return [name for name in inside if sim.core(name).is_leader() and sim.core(name).term == newest]

    sim.run_until(leading, limit_ms=within_ms)
    leaders = leading()
    sim.expect(len(leaders) == 1, f"{leaders or 'nobody'} leads among {', '.join(inside)}")
    return leaders[0]


def _agreed(sim: ManualSimulation, leader: str, value: int, *, within_ms: float = 3_000) -> Asked:
    """Append a value at a leader, and expect it to be answered in time."""
    asked = sim.ask(leader, "append", "x", (value,))
    sim.run_until(lambda: asked.outcome is not None, limit_ms=within_ms)
    sim.expect(asked.outcome == "ok", f"appending {value} at {leader} was answered {asked.outcome}")
    return asked


def _end(sim: ManualSimulation, asked: Iterable[tuple[int, Asked]]) -> None:
    """Heal; every server must serve, and show every value whose append was answered ok, each once."""
    converges(sim)
    written: dict[str, list[int]] = {}
    for value, item in asked:
        written.setdefault(str(item.key), []).extend([value] if item.outcome == "ok" else [])
    all_read_what_was_told(sim, written)
    for name in sim.names:
        for key in written:
            held = sim.core(name).machine.read(key) or []
            twice = [value for value, count in Counter(held).items() if count > 1]
            sim.expect(not twice, f"{name} holds {twice} of {key} more than once")


@scenario("S02")
def many_elections(new: NewSimulation) -> None:
    """ManyElections: ten times, three of seven servers, drawn at random, are cut off, and the others elect a leader."""
    sim = new(7, **LIVELY)
    sim.flow()
    leader_of(sim)
    rng = random.Random(7)
    for _ in range(10):
        gone = rng.sample(sim.names, 3)
        _away(sim, gone)
        _leads_among(sim, [name for name in sim.names if name not in gone])
    converges(sim)


@scenario("S20")
def every_command_travels_once(new: NewSimulation) -> None:
    """RPCBytes and Count: each follower is sent each of ten commands once, and only heartbeats in an idle second."""
    sim = new(3, **LIVELY)
    carried: Counter[tuple[str, int]] = Counter()
    sent: Counter[str] = Counter()

    def look(message: Message) -> bool:
        sent[type(message).__name__] += 1
        if isinstance(message, AppendEntries):
            carried.update((message.to, entry.index) for entry in message.entries)
        return False

    sim.flow()
    sim.holds = look
    leader = leader_of(sim)
    sim.pass_ms(200)
    carried.clear()
    for number in range(10):
        _agreed(sim, leader, number)
    sim.pass_ms(100)
    sim.expect(len(carried) == 20, f"{len(carried)} of 20 entries were sent")
    again = [place for place, count in carried.items() if count > 1]
    sim.expect(not again, f"(follower, index) that were sent more than once: {again}")
    sent.clear()
    sim.pass_ms(1_000)
    beats = 2 * (1_000 // sim.core(leader).settings.heartbeat_ms + 1)
    sim.expect(sent.total() <= 2 * beats, f"an idle second took {dict(sent)}")


@scenario("S03")
def servers_go_one_by_one(new: NewSimulation) -> None:
    """FollowerFailure and LeaderFailure: writes succeed with one of three servers cut off; with two, no entry is
    committed. Played once with followers and once with leaders.
    """
    for leaders_go in (False, True):
        sim = new(3, **LIVELY)
        sim.flow()
        leader = leader_of(sim)
        _agreed(sim, leader, 1)
        first = leader if leaders_go else next(name for name in sim.names if name != leader)
        _away(sim, [first])
        leader = _leads_among(sim, [name for name in sim.names if name != first])
        _agreed(sim, leader, 2)
        second = leader if leaders_go else next(name for name in sim.names if name not in (leader, first))
        _away(sim, [first, second])
        before = max(sim.commit(name) for name in sim.names)
        lonely = [sim.ask(name, "append", "x", (10 + place,)) for place, name in enumerate(sim.names)]
        sim.pass_ms(1_500)
        sim.expect(not any(item.outcome == "ok" for item in lonely), "one of three servers answered a write")
        sim.expect(max(sim.commit(name) for name in sim.names) == before, "one of three servers committed")
        _end(sim, [(1, sim.asked_for[0]), (2, sim.asked_for[1])])


@scenario("S03")
def three_of_five_are_away(new: NewSimulation) -> None:
    """FailNoAgree: no entry is committed while three of five servers are cut off. When they return, another command may
    take its place, and the next one is committed.
    """
    sim = new(5, **LIVELY)
    sim.flow()
    leader = leader_of(sim)
    asked = [(10, _agreed(sim, leader, 10))]
    others = [name for name in sim.names if name != leader]
    _away(sim, others[:3])
    before = sim.commit(leader)
    asked.append((20, sim.ask(leader, "append", "x", (20,))))
    sim.pass_ms(1_200)
    sim.expect(asked[-1][1].outcome != "ok", "a write was answered with two of five copies")
    sim.expect(sim.commit(leader) == before, "an entry was committed with two of five copies")
    sim.heal()
    asked.append((30, _agreed(sim, _leads_among(sim, sim.names), 30)))
    _end(sim, asked)


@scenario("S20")
def five_commands_at_once(new: NewSimulation) -> None:
    """ConcurrentStarts: the leader takes five commands before it sends the first; all are committed in one term."""
    sim = new(3, **LIVELY)
    sim.flow()
    leader = leader_of(sim)
    _agreed(sim, leader, 0)
    sim.hold()
    term, before = sim.core(leader).term, sim.core(leader).log.last_index
    asked = [(number, sim.ask(leader, "append", "x", (number,))) for number in range(1, 6)]
    sim.expect(sim.core(leader).log.last_index == before + 5, "the leader did not take all five at once")
    sim.flow()
    sim.run_until(lambda: all(item.outcome for _, item in asked), limit_ms=2_000)
    outcomes = [item.outcome for _, item in asked]
    sim.expect(outcomes == ["ok"] * 5, f"the five were answered {outcomes}")
    sim.expect(sim.log(leader)[-5:] == [(before + n, term) for n in range(1, 6)], "not in one term")
    _end(sim, asked)


@scenario("S21")
def deposed_leaders_take_turns(new: NewSimulation) -> None:
    """Rejoin: a leader that is cut off takes three commands. The next leader commits one, and is cut off when the first
    returns. The first one's tail is overwritten, and every answered write stays.
    """
    sim = new(3, **LIVELY)
    sim.flow()
    first = leader_of(sim)
    asked = [(101, _agreed(sim, first, 101))]
    _away(sim, [first])
    asked += [(number, sim.ask(first, "append", "x", (number,))) for number in (102, 103, 104)]
    second = _leads_among(sim, [name for name in sim.names if name != first])
    asked.append((203, _agreed(sim, second, 203)))
    _away(sim, [second])
    third = _leads_among(sim, [name for name in sim.names if name != second])
    asked.append((305, _agreed(sim, third, 305)))
    sim.expect(third != first, "the leader with the overwritten tail was elected")
    _end(sim, asked)
    held = sim.core(first).machine.read("x")
    sim.expect(held == [101, 203, 305], f"{first} holds {held}")


@scenario("S50")
def restarts_of_all_of_the_leader_and_of_a_follower(new: NewSimulation) -> None:
    """Persist1 and AllCrash: restarts of all servers, of the leader, and of a follower that misses a commit. Commit
    indices and terms never go back, with and without snapshots.
    """
    for snapshot_every in (0, 4):
        sim = new(3, **LIVELY, snapshot_every=snapshot_every)
        sim.flow()
        asked: list[tuple[int, Asked]] = []
        for number in range(1, 10):
            leader = leader_of(sim)
            asked.append((number, _agreed(sim, leader, number)))
            follower = next(name for name in sim.names if name != leader)
            down = {0: sim.names, 1: (leader,), 2: (follower,)}[number % 3]
            before = {name: (sim.core(name).term, sim.core(name).applied_index) for name in down}
            sim.kill(*down)
            if number % 3:
                asked.append((100 + number, _agreed(sim, _survivor(sim, down), 100 + number)))
            sim.start(*down)
            sim.pass_ms(400)
            _agreed(sim, leader_of(sim), 200 + number)
            sim.pass_ms(200)
            for name, (term, applied) in before.items():
                core = sim.core(name)
                sim.expect(core.term >= term and core.applied_index >= applied, f"{name} went back when it restarted")
        _end(sim, asked)


def _survivor(sim: ManualSimulation, down: Iterable[str]) -> str:
    """Return the leader among the servers that run."""
    return _leads_among(sim, [name for name in sim.names if name not in set(down)])


@scenario("S50")
def kills_go_round(new: NewSimulation) -> None:
    """Persist2: two of five servers are killed, then the other three. Two that return are no majority; a third makes
    one.
    """
    sim = new(5, **LIVELY)
    sim.flow()
    asked: list[tuple[int, Asked]] = []
    for number in range(1, 5):
        names = [sim.names[(number + place) % 5] for place in range(5)]
        asked.append((10 * number, _agreed(sim, leader_of(sim), 10 * number)))
        sim.kill(*names[:2])
        asked.append((10 * number + 1, _agreed(sim, _survivor(sim, names[:2]), 10 * number + 1)))
        sim.kill(*names[2:])
        sim.start(*names[:2])
        sim.pass_ms(800)
        sim.expect(sim.leader is None, f"{sim.leader} leads with two of five servers up")
        sim.start(names[2])
        asked.append((10 * number + 2, _agreed(sim, _survivor(sim, names[3:]), 10 * number + 2)))
        sim.start(*names[3:])
    _end(sim, asked)


@scenario("S50")
def leader_returns_beside_a_laggard(new: NewSimulation) -> None:
    """Persist3: two of three servers hold an entry and die. The leader returns together with the server that missed the
    entry, and the entry is kept.
    """
    sim = new(3, **LIVELY)
    sim.flow()
    asked: list[tuple[int, Asked]] = []
    for number in range(1, 5):
        leader = leader_of(sim)
        asked.append((10 * number, _agreed(sim, leader, 10 * number)))
        laggard, other = (name for name in sim.names if name != leader)
        _away(sim, [laggard])
        asked.append((10 * number + 1, _agreed(sim, _leads_among(sim, [leader, other]), 10 * number + 1)))
        sim.kill(leader, other)
        sim.heal()
        sim.pass_ms(300)
        sim.start(leader)
        again = _leads_among(sim, [leader, laggard])
        sim.expect(again == leader, f"{laggard} leads, and lacks an entry that was answered")
        asked.append((10 * number + 2, _agreed(sim, again, 10 * number + 2)))
        sim.start(other)
        sim.pass_ms(300)
    _end(sim, asked)


@scenario("S23")
def agreement_over_a_bad_network(new: NewSimulation) -> None:
    """UnreliableAgree: four commands at a time, on a network that loses a tenth of the messages and delays others."""
    sim = new(5, **LIVELY)
    sim.flow()
    sim.disturb(UNRELIABLE)
    asked: list[tuple[int, Asked]] = []
    for number in range(0, 80, 4):
        sim.run_until(lambda: sim.leader is not None, limit_ms=3_000)
        asked += [(value, sim.ask(name, "append", f"x{number}", (value,)))
                  for value, name in zip(range(number, number + 4), sim.names, strict=False)]  # fmt: skip
        sim.pass_ms(120)
    sim.expect(sum(item.outcome == "ok" for _, item in asked) > 20, "hardly anything was agreed on")
    _end(sim, asked)


@scenario("S28")
def churn(new: NewSimulation) -> None:
    """ReliableChurn and UnreliableChurn: three clients write while servers are cut off, killed and started at random.
    In the end every log has all answered values.
    """
    for number, weather in enumerate((NetworkConditions(), UNRELIABLE)):
        sim = new(5, **LIVELY)
        sim.flow()
        sim.disturb(weather)
        rng = random.Random(20 + number)
        asked: list[tuple[int, Asked]] = []
        for step in range(40):
            up = sim.up
            asked += [(10 * step + client, sim.ask(rng.choice(up), "append", f"x{step}", (10 * step + client,)))
                      for client in range(3)]  # fmt: skip
            sim.pass_ms(rng.choice((20, 60, 200)))
            if rng.random() < 0.2:
                _away(sim, [rng.choice(sim.names)])
            if rng.random() < 0.5:
                sim.heal()
            if rng.random() < 0.2 and len(sim.up) > 3:
                sim.kill(rng.choice(sim.up))
            if rng.random() < 0.4:
                sim.start(*(name for name in sim.names if name not in sim.up))
        sim.expect(sum(item.outcome == "ok" for _, item in asked) > 20, "hardly anything succeeded")
        _end(sim, asked)


@scenario("S60")
def snapshots_reach_whoever_was_away(new: NewSimulation) -> None:
    """SnapshotInstall, reliable and unreliable, with partitions and crashes: a server misses more entries than the
    others keep, and returns. Logs stay short all the time.
    """
    for crash in (False, True):
        for weather in (NetworkConditions(), UNRELIABLE):
            sim = new(3, **LIVELY, snapshot_every=6)
            sim.flow()
            sim.disturb(weather)
            asked: list[tuple[int, Asked]] = []
            for number in range(4):
                leader = leader_of(sim)
                victim = sim.names[number % 3]
                if crash:
                    sim.kill(victim)
                else:
                    _away(sim, [victim])
                rest = [name for name in sim.names if name != victim]
                for value in range(20 * number, 20 * number + 14):
                    leader = _leads_among(sim, rest)
                    item = sim.ask(leader, "append", f"x{value // 4}", (value,))
                    sim.run_until(lambda item=item: item.outcome is not None, limit_ms=3_000)  # type: ignore[misc]
                    asked.append((value, item))
                for name in rest:
                    length = len(sim.log(name))
                    sim.expect(length <= 18, f"{name} keeps {length} entries behind its snapshot")
                sim.start(victim)
                sim.heal()
                sim.pass_ms(1_000)
            _end(sim, asked)


@scenario("S40")
def pending_commands_after_a_partition(new: NewSimulation) -> None:
    """OnePartition and LeaderPartition: a leader in the minority answers no request while clients of the majority are
    served. After healing, its pending commands are decided.
    """
    sim = new(5, **LIVELY)
    sim.flow()
    leader = leader_of(sim)
    asked = [(1, _agreed(sim, leader, 1))]
    partner = next(name for name in sim.names if name != leader)
    rest = frozenset(sim.names) - {leader, partner}
    sim.cut({name: rest if name in (leader, partner) else frozenset({leader, partner}) for name in sim.names})
    pending = sim.ask(leader, "append", "x", (2,))
    read = sim.read(partner, "x")
    asked.append((3, _agreed(sim, _leads_among(sim, rest), 3)))
    sim.expect(pending.outcome != "ok" and read.outcome != "ok", "the minority answered")
    sim.heal()
    sim.pass_ms(2_000)
    sim.expect(pending.outcome is not None and read.outcome is not None, "what was pending was never answered")
    _end(sim, [*asked, (2, pending)])
