"""`files` that cannot load on the nodes are refused before a node starts, and `auto` then takes local processes."""

import shutil
import sys
from dataclasses import replace
from types import SimpleNamespace

import pytest

from capsize.cluster.backends.choose import prepared_backend
from capsize.cluster.fetch.platforms import fetch_for, this_machine
from capsize.cluster.loading.find import make
from capsize.errors import AdapterError
from capsize.test.plan.planner import prepare_system

pytestmark = pytest.mark.skipif(
    sys.platform != "linux" or not this_machine().glibc, reason="needs a program with glibc"
)
OTHER_PROCESSOR = (
    b"\x7fELF\x02\x01".ljust(18, b"\0") + bytes([62 if this_machine().arch == "arm64" else 183]) + bytes(45)
)


@pytest.fixture
def choose(tmp_path):
    """Return the name of the backend for a server, and the reason. All nodes but local ones have an old glibc."""
    (tmp_path / "bin").mkdir()
    for name in ("server", "bin/server"):
        shutil.copy("/bin/ls", tmp_path / name)
    (tmp_path / "start.sh").write_text("#!/bin/sh\n")
    (tmp_path / "foreign").write_bytes(OTHER_PROCESSOR)

    def backend(name):
        platform = this_machine() if name == "local" else replace(this_machine(), glibc=(2, 2))
        return SimpleNamespace(name=name.replace("auto", "docker"), platform=platform, prepare_images=id), "chosen"

    def prepare(name, files, program):
        (tmp_path / "system.toml").write_text(
            f'name = "mine"\nfiles = {files}\nports = ["api"]\nclient.port = "api"\n'
            f'node.command = ["{{install}}/{program}", "{{listen.api}}"]\n'
        )
        system = make(str(tmp_path / "system.toml"), {})
        made, why = prepared_backend(name, backend, lambda each: prepare_system(system, each))
        return made.name, why

    yield prepare
    fetch_for(None)


@pytest.mark.parametrize(
    ("files", "program"), [(["server"], "server"), (["bin"], "bin/server"), (["start.sh", "server"], "start.sh")]
)
def test_a_server_that_needs_a_newer_glibc_runs_only_on_this_machine(files, program, choose):
    name, why = choose("auto", files, program)
    assert (name, "server of `files` needs glibc 2." in why) == ("local", True)
    for named in ("docker", "ssh"):
        with pytest.raises(AdapterError, match=r"needs glibc 2\.\d+.*with glibc 2\.2.*--backend local"):
            choose(named, files, program)


def test_a_program_for_another_processor_matters_only_if_a_node_starts_it(choose):
    assert choose("auto", ["start.sh", "foreign", "bin"], "start.sh") == ("docker", "chosen")
    with pytest.raises(AdapterError, match="foreign of `files` is for linux-"):
        choose("auto", ["foreign"], "foreign")
