"""Old names of modules can still be imported, with a warning that gives the new name."""

from __future__ import annotations

import importlib
import subprocess
import sys
from typing import Any

import pytest

from capsize.checker.models import MODELS
from capsize.history.operation import Operation
from capsize.renamed import MODULES, NAMES

DOCUMENTED = {
    "capsize.checker.deprecated_linearizations": "PartialLinearization partial_linearizations",
    "capsize.op": "Operation Invocation Reply Value freeze",
    "capsize.scenario": "Asker Hand NotDone NotKnown NotLanded Record Scenario Struck Told",
    "capsize.formats": "read_history",
    "capsize.formats.jsonl": "read_jsonl write_jsonl",
    "capsize.formats.bench": "read_bench",
    "capsize.verdict": "Anomaly Axis Finding Verdict",
    "capsize.words": "load_class load_object",
    "capsize.client": "Client",
    "capsize.cluster.binary": "from_debian from_place from_pypi libraries_from_debian",
    "capsize.cluster.choose": "choose_backend",
    "capsize.cluster.http_client": "HttpClient get_json post_json",
    "capsize.cluster.json_lines": "JsonLinesClient ProgramClient",
    "capsize.cluster.option": "choice number",
    "capsize.cluster.packages": "from_debian from_pypi once",
    "capsize.cluster.toolchains": "build_go go_command",
    "capsize.cluster.systems.etcd_client": "EtcdClient",
    "capsize.cluster.systems.nats_client": "NO_MESSAGE JetStreamClient JetStreamError token_of",
    "capsize.cluster.systems.nats_streams": "QueueClient SetClient",
    "capsize.workloads.workload": "LIVE_KEYS Workload",
    "capsize.cluster.revision": "change",
    "capsize.cluster.stream": "Stream wait_for_port",
}


def fresh(name: str) -> Any:
    sys.modules.pop(name, None)
    return importlib.import_module(name)


@pytest.mark.filterwarnings("ignore:.* is superseded by:DeprecationWarning")
@pytest.mark.parametrize("name", DOCUMENTED)
def test_an_old_module_has_its_names_and_a_warning_with_the_new_one(name: str) -> None:
    with pytest.warns(DeprecationWarning, match=rf"^{name} is called capsize\.[a-z_.]+ now$") as warned:
        module = fresh(name)
    today = importlib.import_module(str(warned[0].message).split()[-2])
    for word in DOCUMENTED[name].split():
        assert getattr(module, word) is getattr(today, NAMES.get(name, {}).get(word, word))


def test_every_renamed_module_is_tested_and_exists() -> None:
    assert set(MODULES) <= set(DOCUMENTED)


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_what_never_was_is_refused_as_python_does() -> None:
    for name in ("capsize.optics", "capsize.formats.nothing", "capsize.op.nothing"):
        with pytest.raises(ModuleNotFoundError, match=name):
            importlib.import_module(name)
    with pytest.raises(ImportError, match=r"cannot import name 'nothing' from 'capsize\.op'"):
        exec("from capsize.op import nothing")


def test_the_warning_names_the_line_of_the_program() -> None:
    program = "import sys\n\nfrom capsize.op import Operation"
    done = subprocess.run([sys.executable, "-W", "default", "-c", program], capture_output=True, text=True, check=True)
    assert done.stderr.startswith("<string>:3: DeprecationWarning: capsize.op is called")


def test_a_program_that_uses_no_old_name_imports_nothing_for_them() -> None:
    program = "import sys; before = set(sys.modules); import capsize; print(*sorted(set(sys.modules) - before))"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    ours = [name for name in done.stdout.split() if name.startswith("capsize")]
    assert ours == ["capsize", "capsize.renamed", "capsize.version"]


def test_partial_linearizations_are_still_orders_of_operations() -> None:
    with pytest.warns(DeprecationWarning, match="superseded by"):
        old = fresh("capsize.checker.linearizations")
    write = Operation(0, "write", None, 1, 0, 1, "ok", None)
    read = Operation(1, "read", None, None, 2, 3, "ok", 2)
    model = MODELS["register"]()
    (order,) = old.partial_linearizations([write, read], model)
    assert [(operation.f, operation.value) for operation in order.operations] == [("write", 1)]
    assert not order.complete
    assert [(operation.f, why) for operation, why in order.refused] == [("read", order.refused[0][1])]
    (order,) = old.partial_linearizations([write], model)
    assert order.complete
