"""`capsize init --spec` writes a class, and a client in each language that sends its operations."""

import json
import subprocess
import threading
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from capsize.cli import invoke
from capsize.cli.commands.init import CLIENTS
from capsize.cluster.protocols.json_lines import NotKnown, ProgramClient
from capsize.errors import NotLeader
from capsize.history.operation import Invocation, thaw


@pytest.fixture(autouse=True)
def empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/no.sock")  # init would use the containers of other tests


class Echo(BaseHTTPRequestHandler):
    """Answers with the path and the arguments, on several lines; or only with the argument `status`."""

    def do_POST(self):
        arguments = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        body = b"" if "status" in arguments else json.dumps({self.path: arguments}, indent=1).encode()
        self.send_response(arguments.get("status", 200))
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


@pytest.fixture
def address():
    with ThreadingHTTPServer(("127.0.0.1", 0), Echo) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


def with_marks(language):
    _, run, build = CLIENTS[language]
    marks = [pytest.mark.slow, pytest.mark.long, pytest.mark.program((build or run[0]).split()[0])]
    return pytest.param(language, marks=[] if language == "python" else marks)


@pytest.mark.parametrize("language", [with_marks(language) for language in CLIENTS])
def test_the_client_sends_any_operation_and_returns_its_answer(language, address):
    _, run, build = CLIENTS[language]
    assert invoke(["init", "--spec", "--lang", language]) == 0
    subprocess.run(build, shell=True, cwd="capsize-tests", check=True, timeout=240)

    def submit(**arguments):
        return thaw(client.invoke(Invocation("submit", 3, arguments)).result)

    with closing(ProgramClient([*run, address], cwd=Path("capsize-tests").absolute())) as client:
        client.timeout_s = 30.0
        client.open()
        assert submit() == {"/3/submit": {}}
        assert submit(key="a", value=[1]) == {"/3/submit": {"key": "a", "value": [1]}}
        assert submit(status=200) is None
        with pytest.raises(NotLeader):
            submit(status=421)
        with pytest.raises(NotKnown):
            submit(status=503)


@pytest.mark.parametrize("language", CLIENTS)
@pytest.mark.parametrize("spec", [False, True])
def test_the_files_have_only_the_chosen_side_of_their_templates(language, spec):
    assert invoke(["init", "--lang", language, *(["--spec"] if spec else [])]) == 0
    text = "".join(path.read_text() for path in Path("capsize-tests").iterdir())
    assert "@ELSE@" not in text
    assert ("spec.py" in text) is spec
    assert ("/kv/" in text or "lacks" in text) is not spec
