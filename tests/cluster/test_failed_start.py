"""What a node tells after a failed start."""

import os
import sys
from pathlib import Path

import pytest

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.failed_start import (
    LONGER_START,
    OTHER_ADDRESS,
    OUT_OF_REACH,
    WRONG_REQUEST,
    FailedTries,
    examine_start,
)
from capsize.cluster.node import Command
from capsize.cluster.protocols.json_lines import NotKnown
from capsize.errors import DefiniteError, NotLeader

pytestmark = [pytest.mark.slow, pytest.mark.realtime, pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")]


@pytest.fixture
def node():
    backend = LocalBackend(f"failed-start-{os.getpid()}", disk="plain")
    yield backend.create(1)[0]
    backend.destroy()


def after_exit(node, script, output=""):
    node.start(Command(("sh", "-c", script), cwd=node.data_dir))
    assert wait_until(lambda: not node.process().alive, 60)
    return examine_start(node, output, owns_host=False)


@pytest.mark.parametrize("path", ["logs/current", "LOG", "../../log/server.ERROR.1", "{elsewhere}/server.err"])
def test_the_last_error_comes_from_a_log_file_which_is_kept(node, path, tmp_path):
    writes = f"printf 'ERROR no licence\\nINFO bye\\n' > {path.format(elsewhere=tmp_path)}"
    state = after_exit(node, f"mkdir logs; {writes}; echo tick > gc.log; printf 'ERROR \\0' > wal.log; exit 1", "hello")
    assert state.text == f"n1 has ended (code 1): hello; ERROR no licence (in {Path(path).name})"
    assert any("no licence" in file.read_text() for file in Path(node.log_dir).iterdir())


def test_the_log_of_an_earlier_start_is_not_quoted(node):
    state = after_exit(node, "echo ERROR old > server.log; touch -t 200001010000 server.log")
    assert (state.text, state.advice) == ("n1 has ended (code 0)", OUT_OF_REACH)


@pytest.mark.parametrize(
    ("address", "words", "advice"),
    [
        ("'127.0.0.3', {port}", "127.0.0.3:{port} instead of 127.0.0.1:{port}", OTHER_ADDRESS),
        ("'127.0.0.1', 0", "but not on 127.0.0.1:{port}", None),
        ("'127.0.0.1', {port}", "n1 is running", None),
    ],
)
def test_a_running_server_says_where_it_listens_instead(node, address, words, advice):
    _, port = node.listen("client")
    program = f"import socket, time; server = socket.create_server(({address.format(port=port)})); time.sleep(90)"
    node.start(Command((sys.executable, "-c", program)))
    assert wait_until(node.agent.listeners, 60)
    state = examine_start(node, "INFO started", owns_host=False)
    assert state.text.endswith(words.format(port=port))
    assert state.advice == advice


def test_the_answer_of_a_server_outlasts_the_errors_of_other_tries():
    tries = FailedTries()
    tries.add("n1", DefiniteError("connection refused"), connected=False)
    tries.add("n2", NotLeader("ask n1"), connected=True)
    assert ("ask n1" in tries.describe(), tries.advice) == (True, LONGER_START)
    tries.add("n1", DefiniteError("415"), connected=True)
    tries.add("n1", TimeoutError(), connected=True)
    tries.add("n1", NotKnown("RangeError"), connected=True, hurried=True)
    tries.add("n3", DefiniteError("connection refused"), connected=False)
    assert (tries.describe().startswith("n1"), "415" in tries.describe(), tries.advice) == (True, True, WRONG_REQUEST)
