"""Seeded `Spec` classes, made of ordinary Python parts. Each class is also its own server, so the truth is known.

    generated = Generated(seed)
    generated.source               # the class `M`, for a spec.py after IMPORTS, or for a node's program after PLAIN
    generated.write(folder)        # writes spec.py, and returns "…/spec.py:M"
    server = generated.server()    # one object; it uses nothing of capsize
    server.call(*generated.request(rng, server))
    server.state()                 # the answers to the queries that show the state
    server.lose(attribute)         # gives one of `generated.attributes` its first value; `state` tells if that shows
    generated.history(seed)        # the events of concurrent clients, with lost answers

`Generated(seed, names=7, order=3)` is the same class with other names of methods, fields and values, and with its
methods in another order.
"""

import copy
import random
import re
from dataclasses import dataclass
from string import Template
from textwrap import dedent, indent

IMPORTS = "from capsize.spec import ANY, Spec, any_order, command, including, query, seen, unique\n"
PLAIN = """
import dataclasses, enum, json, random
ANY, any_order, including = "anything", list, dict
class Spec:
    id_style, first_id = "{}", 1
    def __init_subclass__(cls, **options): pass
    def __new__(cls):
        self = super().__new__(cls)
        self._ids, self._chance = [], random.Random(0)
        return self
    def new_id(self, kind="id", increasing=False):
        numbers = [number for each, number, _ in self._ids if each == kind]
        number = numbers[-1] + self._chance.choice([1, 1, 2, 9]) if numbers else self.first_id
        value = number if increasing or self.id_style == "{}" else self.id_style.format(number)
        self._ids.append((kind, number, value))
        return value
    def choose(self, options):
        return self._chance.choice(sorted(options, key=lambda each: repr(getattr(each, "__dict__", each))))
def declare(is_query):
    def decorator(method=None, /, **keywords):
        def mark(method):
            method.is_query, method.keywords = is_query, keywords
            return method
        return mark(method) if method else mark
    return decorator
command, query = declare(False), declare(True)
def seen(kind): return {"seen": kind}
def unique(template=None): return lambda rng: (template or "{}").format(rng.randrange(10**9))
def encode(value):
    def other(each):
        if isinstance(each, enum.Enum): return each.value
        if dataclasses.is_dataclass(each): return dataclasses.asdict(each)
        return sorted(each, key=repr) if isinstance(each, (set, frozenset)) else list(each)
    return json.loads(json.dumps(value, default=other))
"""
MODULES = "import collections, copy, dataclasses, decimal, enum, fractions, heapq, json\n"
WORDS = re.findall(
    r"\w+",
    """read write cas add get put delete txn append incr enqueue dequeue acquire release leader term ttl id ids error
    time now node n1 n2 p99_ms crc32 index version revision uptime state status key value result ok fail info count
    total size name owner role host port expires created updated digest checksum sha256 commit applied lag epoch""",
)
"""Names to which capsize gives a meaning elsewhere, or that look like clocks, nodes and ids."""


@dataclass(frozen=True)
class Part:
    """Code with `$names`. The query `$show` has the field `$size`: a small number that no choice or id affects."""

    init: str
    methods: str
    module: str = ""


def containers(rng):
    """A table of a random type, from keys of a random type to values of a random type."""
    empty, change, shown = rng.choice(
        [
            ("0", "{0} += number", "{0}"),
            ("0", "{0} += number / 2", "str({0})"),
            ("decimal.Decimal(0)", "{0} += decimal.Decimal(number) / 4", "str({0})"),
            ("fractions.Fraction(0)", "{0} += fractions.Fraction(number, 3)", "str({0})"),
            ("''", "{0} = ({0} + str(number))[-3:]", "{0}"),
            ("()", "{0} = (*{0}[-1:], number)", "{0}"),
            ("[]", "{0}.append(number); del {0}[:-2]", "list({0})"),
            ("[]", "heapq.heappush({0}, number)", "{0}[:1]"),
            ("set()", "{0} ^= {{number}}", "set({0})"),
            ("collections.deque(maxlen=2)", "{0}.appendleft(number)", "{0}"),
            ("collections.Counter()", "{0}[number] += 1", "dict({0})"),
            ("None", "{0} = [None, True, 1, 0.0, 0][number + 2]", "repr({0})"),
        ]
    )
    key = rng.choice(["which", "(which, len(which) > 0)", "frozenset([which])", "['$a', '$b', '$c'].index(which)"])
    table = rng.choice(["{}", "{}", "collections.OrderedDict()", f"collections.defaultdict(lambda: {empty})"])
    listed = rng.choice(
        [
            f"[{shown.format('each')} for each in self.$table.values()]",
            f"any_order({shown.format('each')} for each in self.$table.values())",
            f"[{shown.format(f'self.$table.get({key}, {empty})')} for which in ['$a', '$b', '$c']]",
        ]
    )
    return Part(
        f"self.$table = {table}",
        f"""
        @command(which=["$a", "$b", "$c"], number=range(-2, 3))
        def $change(self, which, number=1):
            self.$table.setdefault({key}, {empty})
            {change.format(f"self.$table[{key}]")}
            return {rng.choice(["None", shown.format(f"self.$table[{key}]")])}

        @command(which=["$a", "$b", "$c"])
        def $drop(self, which):
            return self.$table.pop({key}, "$absent") != "$absent"

        @query
        def $show(self):
            return {{"$size": len(self.$table), "$items": {listed}}}
        """,
    )


def records(rng):
    """Records with the server's ids, which the class stores and shows in a random form."""
    key = rng.choice(["{}", "{}", "str({})", "f'$prefix/{{{}}}'", "('$prefix', {})"]).format("job")
    shown = rng.choice(
        [
            "[dataclasses.asdict(each) for each in self.$jobs.values()]",
            "copy.deepcopy(list(self.$jobs.values()))",
            "{each.$id: each.$amount for each in self.$jobs.values()}",
            "{str(each.$id): each.$amount for each in self.$jobs.values()}",
            "{each.$id for each in self.$jobs.values()}",
            "','.join(f'{each.$id}' for each in self.$jobs.values())",
            "sum(each.$amount for each in self.$jobs.values())",
        ]
    )
    argument = rng.choice(['seen("$kind")', 'seen("$kind")', '[seen("$kind"), 1, "x2"]', '[0, 1, 2, "x1", "x2"]'])
    answer = rng.choice(["{}", '{{"$id": {}}}', "[{}, amount]"])
    return Part(
        "self.$jobs = {}",
        f"""
        @command(amount=range(1, 4))
        def $create(self, amount):
            if len(self.$jobs) == 4:
                return {answer.format(rng.choice(['"$full"', "-1", "None"]))}
            job = self.new_id("$kind")
            self.$jobs[{key}] = $Job(job, amount)
            return {answer.format("job")}

        @command(job={argument})
        def $cancel(self, job):
            if not isinstance(job, (int, str)):
                return "$bad"
            found = self.$jobs.pop({key}, None)
            return {rng.choice(["found and found.$amount", "None"])}

        @query
        def $show(self):
            return {{"$size": len(self.$jobs), "$items": {shown}}}
        """,
        f"""
        @dataclasses.dataclass({rng.choice(["", "frozen=True", "slots=True"])})
        class $Job:
            $id: object
            $amount: int
        """,
    )


def fencing(rng):
    """A lock whose tokens only grow."""
    stale = rng.choice(["token < self.$newest", "not token >= self.$newest", "max(token, self.$newest) != token"])
    return Part(
        "self.$holder, self.$newest, self.$writes = None, -1, 0",
        f"""
        @command
        def $lock(self):
            if self.$holder is not None:
                return "$busy"
            self.$holder = self.$newest = self.new_id("$token", increasing=True)
            return self.$holder

        @command
        def $unlock(self):
            self.$holder = None

        @command(token={rng.choice(['seen("$token")', "range(6)"])})
        def $store(self, token):
            if {stale}:
                return "$stale"
            self.$writes = (self.$writes + 1) % 5

        @query
        def $show(self):
            return {{"$size": self.$writes, "$items": {rng.choice(["self.$holder", "self.$holder is None"])}}}
        """,
    )


def constants(rng):
    """A state that refers to objects of the module."""
    module = rng.choice(
        [
            "class $Plan: pass\n$FREE, $PAID = $Plan(), $Plan()",
            "@dataclasses.dataclass(frozen=True)\nclass $Plan:\n    seats: int\n$FREE, $PAID = $Plan(1), $Plan(1)",
            "$FREE, $PAID = enum.Enum('$Plan', 'free paid')",
            "$FREE, $PAID = object(), object()",
            "$FREE, $PAID = {'seats': 1}, {'seats': 9}",
        ]
    )
    return Part(
        "self.$plan = $FREE",
        """
        @command(paid=[True, False])
        def $choose_plan(self, paid):
            self.$plan = $PAID if paid else $FREE

        @query
        def $show(self):
            return {"$size": int(self.$plan is $PAID)}
        """,
        module,
    )


def workers(rng):
    """The server chooses among ordinary objects."""
    options = rng.choice(["self.$workers", "list(self.$workers)", "[each for each in self.$workers if each.load < 2]"])
    return Part(
        f"self.$workers = {rng.choice(['set', 'list', 'dict.fromkeys'])}(map($Worker, ['$a', '$b', '$c']))",
        f"""
        @command
        def $assign(self):
            if sum(each.load for each in self.$workers) == 4:
                for each in self.$workers:
                    each.load = 0
            worker = self.choose({options})
            worker.load += 1
            return {rng.choice(["None", "worker.label"])}

        @query
        def $show(self):
            loads = {{each.label: each.load for each in self.$workers}}
            return {{"$size": sum(loads.values()), "$items": loads}}
        """,
        """
        class $Worker:
            def __init__(self, label):
                self.label, self.load = label, 0
        """,
    )


def aliases(rng):
    """Two ways to one list."""
    init, add = rng.choice(
        [
            ("self.$events.append", "self.$alias(text)"),
            ("{'all': self.$events}", "self.$alias['all'].append(text)"),
            ("{'note': self.$note}", "self.$alias['note'](text)"),
        ]
    )
    return Part(
        f"self.$events = []\nself.$alias = {init}",
        f"""
        @command(text={rng.choice(['["$a", "$b"]', 'unique("text {}")'])})
        def $log(self, text):
            {add}
            del self.$events[:-2]

        def $note(self, text):
            self.$events.append(text)

        @query
        def $show(self):
            return including({{"$size": len(self.$events), "$items": self.$events}})
        """,
    )


def dict_habits(rng):
    """Code that could tell a dict from an imitation, or that changes it in a query."""
    body = rng.choice(
        [
            "try: best = max(self.$bids.values())\nexcept: best = None",
            "best = type(self.$bids) is dict",
            "best = self.$wanted == self.$bids",
            "best = json.dumps(self.$bids)",
            "best = next(reversed(self.$bids), None)",
            "best = {**self.$bids}",
        ]
    )
    return Part(
        "self.$bids, self.$wanted = {}, collections.defaultdict(list)",
        f"""
        @command(who=["$a", "$b"], amount=[1, 2])
        def $bid(self, who, amount):
            self.$bids[who], self.$wanted[who] = [amount], [amount]

        @query
        def $show(self):
{indent(body, " " * 12)}
            return {{"$size": len(self.$bids), "$items": best}}
        """,
    )


def documents(rng):
    """JSON values that look alike."""
    return Part(
        "self.$document = None",
        """
        @command(document=[[], {}, 1, 1.0, True, "1", {"$a": []}, {"$a": {}}, [["$a", []]]])
        def $save(self, document):
            self.$document = document

        @query
        def $show(self):
            return {"$size": int(self.$document is None), "$items": [self.$document, repr(self.$document)]}
        """,
    )


PARTS = (containers, containers, records, records, fencing, constants, workers, aliases, dict_habits, documents)


class Generated:
    """One class. `shows` has each query without arguments that shows a part of the state, with its field `$size`."""

    def __init__(self, seed, *, names=0, order=0):
        rng = random.Random(seed)
        parts = [rng.choice(PARTS)(rng) for _ in range(rng.choice([1, 2, 2, 3]))]
        self.id_style, self.first_id = rng.choice(["{}", "{}", "x{}"]), rng.choice([0, 1, 1, 500])
        self.shows, self.attributes = {}, []
        words = random.Random(names).sample(WORDS, len(WORDS)) if names else []
        modules, inits, methods = [], [], []
        for number, part in enumerate(parts):
            found = dict.fromkeys(re.findall(r"\$(\w+)", part.init + part.methods + part.module))
            named = {name: words.pop() if words and name.islower() else f"{name}_{number}" for name in found}
            init, body, module = (Template(dedent(text)).substitute(named) for text in vars(part).values())
            inits.append(init)
            modules.append(module)
            methods += body.strip().split("\n\n")
            self.shows[named["show"]] = named["size"]
            self.attributes += [named[name] for name in re.findall(r"self\.\$(\w+)", part.init.partition("=")[0])]
        self.operations = [re.search(r"def (\w+)", method)[1] for method in methods if method.startswith("@")]
        if order:
            random.Random(order).shuffle(methods)
        init = "def __init__(self):\n" + indent("\n".join(inits), "    ")
        self.source = "\n".join(
            [MODULES, *modules, "class M(Spec):", indent("\n\n".join([init, *methods]), "    "), ""]
        )
        self._plain = {"__name__": __name__}
        exec(PLAIN + self.source, self._plain)

    def write(self, folder):
        (folder / "spec.py").write_text(IMPORTS + self.source)
        return f"{folder}/spec.py:M"

    def server(self):
        return Server(self, self._plain)

    def request(self, rng, server):
        """Return the name and the arguments of a random request. `seen` takes any id that the server has made."""
        f = rng.choice(self.operations)
        arguments = {name: _pick(rng, values, server) for name, values in getattr(server.object, f).keywords.items()}
        return self.request(rng, server) if _NO_ID in arguments.values() else (f, arguments)

    def history(self, seed, *, length=30, clients=3, lost_share=0.1):
        """Return the events of one object, for `History.from_events`. It ends with all `shows`, one after the other.

        A lost request takes effect at once, later or never.
        """
        rng, server = random.Random(seed), self.server()
        events, sent, answered, lost = [], [], [], 0
        for process in range(length):
            f, arguments = self.request(rng, server)
            events.append({"process": process, "type": "invoke", "f": f, "key": 0, "value": arguments})
            if lost < 4 and rng.random() < lost_share:
                lost += 1
                events.append({"process": process, "type": "info", "f": f})
                sent += [(None, f, arguments)] * (rng.random() < 0.8)
            else:
                sent.append((process, f, arguments))
            most = 0 if process == length - 1 else rng.randrange(clients)
            while len(answered) + sum(each[0] is not None for each in sent) > most:
                if answered and (not sent or rng.random() < 0.5):
                    events.append(answered.pop(rng.randrange(len(answered))))
                else:
                    client, f, arguments = sent.pop(rng.randrange(len(sent)))
                    answer = {"process": client, "type": "ok", "f": f, "result": server.call(f, arguments)}
                    answered += [answer] * (client is not None)
        for f, result in server.state().items():
            events.append({"process": length, "type": "invoke", "f": f, "key": 0, "value": {}})
            events.append({"process": length, "type": "ok", "f": f, "result": result})
        return [{"time_ns": 1000 * number, **event} for number, event in enumerate(events, 1)]

    def with_impossible_answer(self, events, seed, *, off_by=1000):
        """Return the events with a wrong `$size` in one answer. With several clients, 1 more may be right."""
        events = copy.deepcopy(events)
        event = random.Random(seed).choice(
            [each for each in events if each["type"] == "ok" and each["f"] in self.shows]
        )
        event["result"][self.shows[event["f"]]] += off_by
        return events


_NO_ID = object()


def _pick(rng, values, server):
    if callable(values):
        return values(rng)
    value = values if isinstance(values, dict) else rng.choice(values)
    if isinstance(value, dict) and "seen" in value:
        return rng.choice([each for kind, _, each in server.object._ids if kind == value["seen"]][-4:] or [_NO_ID])
    return value


class Server:
    """One ordinary instance of a generated class."""

    def __init__(self, generated, plain):
        self._generated, self._class, self._encode = generated, plain["M"], plain["encode"]
        self.object = self._class()
        self.object.id_style, self.object.first_id = generated.id_style, generated.first_id

    def call(self, f, arguments):
        return self._encode(getattr(self.object, f)(**self._encode(arguments)))

    def state(self):
        return {f: self.call(f, {}) for f in self._generated.shows}

    def lose(self, attribute):
        setattr(self.object, attribute, getattr(self._class(), attribute))
