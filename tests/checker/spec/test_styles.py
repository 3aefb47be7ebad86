"""Seeded classes in ordinary styles of Python, under their own load and scripts.

The server is the class itself, without anything of capsize. So each history is valid, and has every operation.
"""

import itertools
import json
import random
from string import Template
from textwrap import dedent, indent

import pytest

from capsize.checker.cases.script import Event, Send
from capsize.checker.linearizability import check_linearizable
from capsize.class_loader import load_class
from capsize.history import History
from capsize.workloads.framework.spec_workload import workload_of

IMPORTS = "from capsize.spec import Spec, command, query, seen, unique\n"
PLAIN = """
class Spec:
    def new_id(self, kind="id"):
        self._ids = getattr(self, "_ids", 0) + 1
        return f"{kind}-{self._ids}"
def command(method=None, /, **keywords): return method or (lambda method: method)
query = command
def seen(source): pass
def unique(template=None): pass
"""
MODULE = """
import contextlib, enum, functools, types
class Refused(Exception): pass
class Text(enum.StrEnum): LOW, HIGH = "low", "high"
class Mixed(str, enum.Enum): LOW, HIGH = "low", "high"
class Number(enum.IntEnum): LOW, HIGH = 0, 1
class Plain(enum.Enum): LOW, HIGH = "l", "h"
def new_id(rng): return "%016x" % rng.getrandbits(64)
def steps(rng): return [{"op": rng.choice("abcd"), "n": rng.randrange(3)} for _ in range(rng.randint(1, 4))]
def attempt(method, *arguments, **keywords):
    try: return method(*arguments, **keywords)
    except Refused as refusal: return {"error": str(refusal)}
def bare(method):
    def wrapper(self, **keywords): return attempt(method, self, **keywords)
    return wrapper
def wrapping(method): return functools.wraps(method)(lambda *all, **keywords: attempt(method, *all, **keywords))
def guarded(check):
    def decorator(method):
        return lambda *all, **keywords: attempt(method, *all, **keywords) if check(all[0]) else "closed"
    return decorator
def partly(method):
    return functools.partialmethod(lambda self, method, **keywords: attempt(method, self, **keywords), method)
HANDLERS = []
def registered(method):
    HANDLERS.append(method)
    number = len(HANDLERS) - 1
    return lambda self, **keywords: attempt(HANDLERS[number], self, **keywords)
class Descriptor:
    def __init__(self, method): self.method = method
    def __call__(self, *all, **keywords): return attempt(self.method, *all, **keywords)
    def __get__(self, instance, owner=None): return self if instance is None else types.MethodType(self, instance)
"""
ABOVE = ["bare", "wrapping", "guarded(lambda self: True)", "partly", "Descriptor", "registered"]
BELOW = ["bare", "wrapping", "guarded(lambda self: True)"]
REFUSAL = 'if len(self.$state) > 3:\n    self.$state.clear()\n    raise Refused("full")\n'

# Each argument has its generator, how the server decodes it, and the lines that use it.
IS_HIGH = "self.$state.insert(0 if $value is $Enum.HIGH else len(self.$state), $value.name)"
ARGUMENTS = [
    ("list($Enum)", "$Enum(value)", Template(IS_HIGH).safe_substitute(value="value")),
    ("$Enum", "$Enum(value)", "match value:\n    case $Enum.HIGH: self.$state.append(value)\n    case _: return value"),
    ("lambda rng: rng.choice(list($Enum))", "$Enum(value)", Template(IS_HIGH).safe_substitute(value="value")),
    ("[None, $Enum.HIGH]", "None if value is None else $Enum(value)", "self.$state.append(value is $Enum.HIGH)"),
    (
        "lambda rng: {'level': rng.choice(list($Enum)), 'n': rng.randrange(2)}",
        "{**value, 'level': $Enum(value['level'])}",
        Template(IS_HIGH).safe_substitute(value="value['level']"),
    ),
    ("new_id", "once(value)", "self.$state.append(1)"),
    ("lambda rng: rng.choice([None, new_id(rng)])", "once(value)", "self.$state.append(value is None)"),
    ("['', new_id]", "once(value)", "self.$state.append(not value)"),
    ("[None, unique('r{}')]", "once(value)", "self.$state.append(value)"),
    ("lambda rng: {'id': new_id(rng), 'n': rng.randrange(2)}", "once(value)", "self.$state.append(value['n'])"),
    ("range(-2, 90)", "value", "if value < 0: return 'negative'\nself.$state.append(value % 2)"),
    ("[(1, 2), (3,), {'a': 1.0}, True]", "value", "self.$state.append(repr(value))"),
    (
        "steps",
        "value",
        """for step in value:
    if step['op'] == 'a':
        self.$state.append(step['n'])
    elif step['op'] == 'b' and step['n'] in self.$state:
        self.$state.remove(step['n'])
    elif step['op'] == 'c' and self.$state:
        self.$state.pop()
    elif step['n']:
        self.$state.reverse()""",
    ),
]
QUERIES = [
    "@query\ndef $show(self): return self.$state",
    "@bare\n@query\ndef $show(self): return self.$state",
    "@property\n@query\ndef $show(self): return self.$state",
    "@query(at=range(3))\n@bare\ndef $show(self, at=0): return self.$state[at:]",
]
EXTRAS = [
    "@staticmethod\n@query(n=[1, 2])\ndef $extra(n): return n + 1",
    "@classmethod\n@query\ndef $extra(cls): return cls.__name__",
    "@command\ndef $extra(self):\n    self.$state.append(self.new_id('job'))\n    return self.$state.pop()",
    "@command(old=seen('$change.size'))\ndef $extra(self, *, old): return old == len(self.$state)",
]


class Styled:
    """One class `M`. Each of its parts is a list, with a command, a query and a further operation."""

    def __init__(self, seed, folder):
        rng, self.decoders, self.operations, methods, states = random.Random(seed), {}, set(), [], []
        for part in range(2):
            generator, decoder, lines = ARGUMENTS[(2 * seed + part) % len(ARGUMENTS)]
            names = {name: f"{name}_{part}" for name in ("state", "change", "show", "extra")}
            names["Enum"] = rng.choice(["Text", "Mixed", "Number", "Plain"])
            above, below = rng.choice([(1, 0), (1, 0), (0, 1), (1, 1), (0, 0)])
            decorators = [*rng.sample(ABOVE, above), f"command(value={generator})", *rng.sample(BELOW, below)]
            body = f"{REFUSAL if above or below else ''}{lines}\nreturn {{'size': len(self.$state)}}"
            change = "".join(f"@{each}\n" for each in decorators) + f"def $change(self, value):\n{indent(body, '    ')}"
            methods += [Template(each).substitute(names) for each in (change, rng.choice(QUERIES), rng.choice(EXTRAS))]
            self.decoders[names["change"]] = Template(decoder).substitute(names)
            self.operations |= {names["change"], names["show"], names["extra"]}
            states.append(f"    self.{names['state']} = []")
        rng.shuffle(methods)
        inherited, base = rng.randrange(len(methods)), rng.choice(["Base(Spec)", "Base"])
        own = ["\n".join(["def __init__(self):", *states]), *methods[inherited:]]
        self.source = dedent(MODULE) + "".join(
            f"class {head}:\n" + indent("\n".join(["pass", *members]), "    ") + "\n"
            for head, members in ((base, methods[:inherited]), ("M(Base, Spec)", own))
        )
        (folder / "spec.py").write_text(IMPORTS + self.source)
        self.workload = workload_of(load_class(f"{folder}/spec.py:M", flag="--workload", what="workload"))(seed, 1)
        self._plain, self._objects, self._requests = {"__name__": __name__, "once": self._once}, {}, set()
        exec(PLAIN + self.source, self._plain)
        self.events = []

    def _once(self, value):
        """Like most servers, this one has one table of requests for all objects."""
        if value and json.dumps(value) in self._requests:
            raise LookupError("duplicate request")
        self._requests.add(json.dumps(value))
        return value

    def _answer(self, op):
        arguments = json.loads(json.dumps(op.value))
        if op.f in self.decoders:
            try:
                arguments["value"] = eval(self.decoders[op.f], self._plain, arguments)
            except LookupError as error:
                return str(error)
        method = getattr(self._objects.setdefault(op.key, self._plain["M"]()), op.f)
        answer = method(**arguments) if callable(method) else method
        return json.loads(json.dumps(answer, default=lambda member: member.value))

    def send(self, op, *, is_lost=False):
        result, line = self._answer(op), {"process": len(self.events), "f": op.f, "key": op.key}
        outcome, result = ("info", None) if is_lost else ("ok", result)
        self.events += [{**line, "type": "invoke", "value": op.value}, {**line, "type": outcome, "result": result}]
        self.workload.on_answer(0, op, outcome, result)

    def play(self, script):
        (target,) = self.workload.script_objects(1)
        for action in (*script.setup, script.rival, script.action):
            if isinstance(action, Send) and (op := self.workload.script_request(target, action)):
                self.send(op)
        for op in self.workload.observations(target):
            self.send(op)

    def history(self):
        return History.from_events([{"time_ns": 1000 * at, **event} for at, event in enumerate(self.events, 1)])


SEEDS = [
    *range(2),
    *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 13)),
    *(pytest.param(seed, marks=[pytest.mark.slow, pytest.mark.long]) for seed in range(13, 200)),
]


@pytest.mark.parametrize("seed", SEEDS)
def test_a_server_that_runs_the_class_is_valid_and_gets_every_operation(seed, tmp_path, monkeypatch):
    for name in ("search.BUDGET", "exploration.PAIR_BUDGET"):
        monkeypatch.setattr(f"capsize.checker.cases.{name}", 20_000 if seed < 13 else 200_000)
    styled, rng = Styled(seed, tmp_path), random.Random(seed)
    workload = styled.workload
    for op in itertools.islice(workload.requests(0), 120):
        styled.send(op, is_lost=rng.random() < 0.03)
    scripts = [
        each for event in (Event.RESTART, Event.COLLISION) for each in workload.exploration.scripts(event).values()
    ]
    for script in 2 * rng.sample(scripts, min(12, len(scripts))):
        styled.play(script)
    history = styled.history()
    assert check_linearizable(history, workload.model()).valid is True, styled.source
    assert history.asked | workload.explain_unsent(history).keys() == styled.operations, styled.source
