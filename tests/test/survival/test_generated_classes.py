"""An independent judge: generated classes are their own servers, so the truth is known without capsize.

Each class runs with its bodies, and as a bare list of its operations.
"""

import ast
import copy
import sys

import pytest
from generated_classes import IMPORTS, Generated
from replicas import run

SEEDS = [
    pytest.param(seed, marks=[pytest.mark.slow] if seed < 2 else [pytest.mark.slow, pytest.mark.long])
    for seed in range(40)
]
BODIES = pytest.mark.parametrize("has_bodies", [True, False], ids=["bodies", "no-bodies"])


def spec_of(generated, folder, monkeypatch, *, has_bodies):
    """Return the class. Without bodies it has no `new_id`, so its ids come from a command."""
    tree = ast.parse(IMPORTS + generated.source)
    methods = [each for each in tree.body[-1].body if each.decorator_list]
    makers = [each.name for each in methods if "new_id" in ast.unparse(each)]
    for method in () if has_bodies else methods:
        method.body = ast.parse("...").body
        for call in (each for each in ast.walk(method) if isinstance(each, ast.Call) and each.func.id == "seen"):
            call.args = [ast.Constant(makers[0])]
    path = folder / "generated_spec.py"
    path.write_text(ast.unparse(tree))
    module = type(sys)("generated_spec")
    module.__file__ = str(path)
    monkeypatch.setitem(sys.modules, module.__name__, module)
    exec(compile(path.read_text(), path, "exec"), vars(module))
    return module.M


def server_of(generated, losses, *, event=None, nodes=(), attribute=None):
    """Return the server. At `event`, the `nodes` lose an attribute; `losses` gets the objects in which that shows."""

    class Served:
        def __init__(self):
            self.inner = generated.server()

        def __getattr__(self, f):
            if f in generated.operations:
                return lambda **arguments: self.call(f, arguments)
            if f != event or self.on.node not in nodes:
                raise AttributeError(f)
            return self.lose

        def call(self, f, arguments):
            try:
                return self.inner.call(f, arguments)
            except TypeError:  # without bodies, `seen` also takes a refusal for an id
                return "bad request"

        def lose(self):
            before = copy.deepcopy(self.inner.state())
            self.inner.lose(attribute)
            losses.extend([self.own_key] * (self.inner.state() != before))

    return Served


def verdict_of(generated, folder, monkeypatch, has_bodies, **loss):
    """Return the verdict, and whether state was lost that a query shows."""
    folder.mkdir()
    losses = []
    spec = spec_of(generated, folder, monkeypatch, has_bodies=has_bodies)
    finished = run(spec, server_of(generated, losses, **loss), folder, skip_faults="snapshot")
    return finished.verdict(), bool(losses)


@BODIES
@pytest.mark.parametrize("seed", SEEDS)
def test_a_class_that_is_its_own_server_is_valid(seed, has_bodies, tmp_path, monkeypatch):
    verdict, _ = verdict_of(Generated(seed), tmp_path / "run", monkeypatch, has_bodies)
    assert verdict.valid is True, verdict.axes


@BODIES
@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize(("event", "nodes"), [("loaded", ["n2"]), ("restarted", ["n1", "n2", "n3"])])
def test_visible_loss_is_never_valid_whatever_the_names(seed, has_bodies, event, nodes, tmp_path, monkeypatch):
    verdicts = []
    for names in (0, seed + 1):
        generated = Generated(seed, names=names)
        loss = {"event": event, "nodes": nodes, "attribute": generated.attributes[seed % len(generated.attributes)]}
        verdict, is_visible = verdict_of(generated, tmp_path / str(names), monkeypatch, has_bodies, **loss)
        assert not is_visible or verdict.valid is not True
        verdicts.append(verdict.valid)
    assert verdicts[0] == verdicts[1]
