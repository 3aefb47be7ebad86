"""Secrets reach the adapter, but no file and no output."""

import gzip
import io
import json
import os
import pickle
import shlex
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

from capsize import credentials
from capsize.cluster.containers.container import read_container
from capsize.cluster.containers.mounted_files import HostFiles
from capsize.cluster.loading.find import make
from capsize.config import RunConfig, parse_options
from capsize.errors import AdapterError, UsageError
from capsize.history import masked_files, store
from capsize.history.clock import MonotonicClock
from capsize.history.operation import Invocation
from capsize.history.recorder import Recorder
from capsize.masking import Reach, add_workload_source, masked
from capsize.report.github_summary import markdown
from capsize.text.formatting import visible

pytestmark = pytest.mark.usefixtures("forget_secrets")

SERVER = Path(__file__).parent / "fakes" / "talkative_server.py"
FILES = {
    "system.toml": """
name = "talkative"
files = ["talkative_server.py", "server.yaml"]
ports = ["client"]
build = "API_TOKEN=PLANTED-build true"
setup = ["true", "--password", "PLANTED-setup"]

[options]
password = ""
source = ""
admin = ""
flags = ""
api_key = "PLANTED-default"
secret = ""
secret_id = ""
pat = ""

[node]
command = [
  "{python}", "{install}/talkative_server.py", "server", "{port.client}", "{data}", "--token", "PLANTED-argument",
  "--secret=PLANTED-flag", "{option.password}", "{option.source}", "{option.flags}", "{option.api_key}",
  "{option.secret}", "{option.secret_id}", "{option.pat}",
]
each_peer = ["{peer.client}"]
env = {ADMIN_PASSWORD = "PLANTED-env", PGPASSWORD = "{option.admin}", DB = "db://me:PLANTED-login@local"}
configs = {"server.conf" = "name {name}\\nrequirepass PLANTED-config\\n"}

[client]
command = [
  "{python}", "talkative_server.py", "client", "{reach.client}", "--password", "PLANTED-client",
  "--key", "client.key", "--token-file", "login.txt",
]
""",
    "adapter.py": """
from capsize.cluster.loading.toml_file import load

class Talkative(load("system.toml")):
    def command(self, node):
        command = super().command(node)
        command.env.update(CLUSTER_SECRET="-".join(["PLANTED", "computed"]), UNNAMED=TOKEN)
        return command

TOKEN = "PLANTED-source"
""",
    "server.yaml": "auth:\n  password: 'PLANTED-uploaded'\n",
    "client.key": "-----BEGIN PRIVATE KEY-----\nPLANTED-key\n-----END PRIVATE KEY-----\n",
    "login.txt": "PLANTED-file\n",
}
OPTIONS = [
    *("--opt", "password=$PLANTED-<option> 'é\"\\"),
    *("--opt", "source=https://me:PLANTED-url@example.invalid/a?token=PLANTED-query"),
    *("--opt", "admin=PLANTED-through-env"),
    *("--opt", "secret_id=PLANTED-id"),
    *("--opt", "pat=PLANTED_R8kq2LmZ7xWc4VtB9nYd"),
    *("--opt", "flags=--passphrase=PLANTED-inside"),
]
RUN = "--backend local --disk plain --nodes 1 --time-limit 2 --rate 30"


def contents(folder):
    files = {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}
    return {path: gzip.decompress(data) if path.suffix == ".gz" else data for path, data in files.items()}


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(
    "command",
    [
        "run --system adapter:Talkative --faults none --junit out/junit.xml --summary out/summary.md",
        pytest.param("run --system system.toml --faults upgrade --then secret=PLANTED-then", marks=pytest.mark.long),
        pytest.param("campaign --system system.toml --faults none --runs 2 --workers 2", marks=pytest.mark.long),
        pytest.param("hunt --system system.toml --faults kill --runs 2 --for 60s --workers 2", marks=pytest.mark.long),
    ],
)
def test_a_secret_in_any_place_of_an_adapter_is_in_no_output(command, tmp_path):
    shutil.copy(SERVER, tmp_path)
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    env = {**os.environ, "CI_JOB_TOKEN": "PLANTED-inherited", "GITHUB_STEP_SUMMARY": str(tmp_path / "out/step.md")}

    def capsize(*words):
        argv = [sys.executable, "-m", "capsize", *words, "--store", "out/store"]
        done = subprocess.run(argv, cwd=tmp_path, env=env, capture_output=True, text=True, timeout=250)
        assert "PLANTED" not in done.stdout + done.stderr
        return done

    done = capsize(*command.split(), *RUN.split(), *OPTIONS)
    assert done.returncode == 1, done.stdout + done.stderr
    files = contents(tmp_path / "out")
    assert [path for path, content in files.items() if b"PLANTED" in content] == []
    for name in ("node.log", "n1.tar.gz", "history.jsonl", "run.json", "issue.md", "report.html"):
        assert any(path.name == name and b"***" in content for path, content in files.items()), name
    if command.startswith("run"):
        refused = capsize("replay", "out/store/latest")
        assert (refused.returncode, "--opt password=…" in refused.stderr) == (254, True)


@pytest.mark.parametrize(
    "settings",
    [
        {"erlangCookie": "PLANTED1"},
        {"SECRET_KEY_BASE": "PLANTED1"},
        ["-encrypt", "PLANTED1"],
        ["sh", "-c", "exec server --password PLANTED1 --fast"],
        ["-H", "Authorization: Bearer PLANTED1"],
        "a=1,ssl.keystore.password=PLANTED1,b=2",
        '{"acl": {"token": "PLANTED1"}}',
        "<password>PLANTED1</password>",
        "https://PLANTED1@example.invalid",
    ],
)
def test_a_secret_is_found_in_the_usual_notations(settings):
    credentials.note_settings(settings)
    assert masked("it is PLANTED1.") == "it is ***."


def test_only_the_known_credentials_of_urls_are_masked():
    credentials.note_urls(["version=https://me:hunter2@example.invalid/a?sig=abc", "ssh://git:pw@example.invalid"])
    text = "https://me:hunter2@example.invalid/a?sig=abc amqp://a:b@example.invalid ssh://git:pw@example.invalid"
    expected = "https://***@example.invalid/a?sig=*** amqp://a:b@example.invalid ssh://git:***@example.invalid"
    assert masked(text) == expected


@pytest.mark.parametrize("password", ["5", "123456", "leader", "version", "etcd-cluster-1"])
def test_an_ordinary_password_is_masked_but_spoils_no_record(password, tmp_path):
    config = RunConfig(seed=5, system="etcd-cluster-1/system.toml", options={"password": password})
    facts = {"version": 5, "role": "leader", "password": 123456, "system": config.system}
    store.write_json(tmp_path / "run.json", {**facts, "version": 1, "options": dict(config.options)})
    assert store.read_json(tmp_path / "run.json") == {**facts, "version": 1, "options": {"password": "***"}}
    assert "--opt 'password=***'" in config.command()


def test_a_plain_word_is_masked_in_logs_and_errors():
    credentials.note_settings({"password": "swordfish"})
    assert masked("denied swordfish", Reach.PROSE) == str(AdapterError("denied swordfish")) == "denied ***"


def test_a_secret_is_masked_before_a_text_is_cut_or_escaped():
    credentials.note_settings({"token": "PLANTED-<'_'>"})
    assert "PLANT" not in visible("it is PLANTED-<'_'>", 12)
    assert "PLANT" not in markdown([], title="capsize run", repeat=shlex.join(["--opt", "token=PLANTED-<'_'>"]))


def test_a_worker_knows_the_secrets_of_its_config(forget_secrets):
    sent = pickle.dumps(RunConfig(seed=1, then={"token": "PLANTED1"}))
    forget_secrets()
    assert pickle.loads(sent).then == {"token": "PLANTED1"}
    assert masked("PLANTED1") == "***"


def test_the_values_that_hunts_choose_are_no_secrets(tmp_path):
    path = tmp_path / "system.toml"
    path.write_text('name = "kv"\nnode.command = ["a"]\nclient.command = ["b"]\noptions.token = ["simple", "jwt"]\n')
    make(str(path), {"token": "jwt"})
    assert masked("token=jwt") == "token=jwt"


def test_a_password_that_the_workload_sends_stays_in_the_history(tmp_path):
    credentials.note_settings({"password": "hunter2"})
    recorder, write = Recorder(tmp_path / "h.jsonl", MonotonicClock()), Invocation("write", 1, "hunter2")
    recorder.invoke(0, write, "n1")
    recorder.complete(0, write, "n1", "ok", result="hunter2")
    recorder.close()
    assert json.loads((tmp_path / "h.jsonl").read_text().splitlines()[-1])["result"] == "hunter2"


def test_the_files_that_a_container_mounts_are_searched(tmp_path):
    (tmp_path / "kv.yaml").write_text("token: PLANTED1")
    secret = {"Destination": "/run/secrets/db", "Content": "PLANTED2", "Mode": 0o400, "Uid": 0, "Gid": 0}
    files = HostFiles([{"Destination": "/etc/kv", "Source": str(tmp_path)}, secret])
    files.archive("/etc/kv"), files.archive("/run/secrets/db")
    assert masked("PLANTED1 PLANTED2") == "*** ***"


def test_an_archive_stays_whole_even_if_a_secret_spans_two_parts(tmp_path):
    credentials.note_settings({"token": "PLANTED1"})
    data = b"\xff" * (masked_files.PART_BYTES - tarfile.BLOCKSIZE - 4) + b"PLANTED1\0"
    with tarfile.open(tmp_path / "n1.tar.gz", "w:gz", format=tarfile.USTAR_FORMAT) as tar:
        entry = tarfile.TarInfo("wal")
        entry.size = len(data)
        tar.addfile(entry, io.BytesIO(data))
    masked_files.mask_files(tmp_path)
    with tarfile.open(tmp_path / "n1.tar.gz") as tar:
        assert tar.extractfile("wal").read() == data.replace(b"PLANTED1", b"********")


def test_a_random_value_under_any_name_is_masked_only_in_logs():
    credentials.note_command(["server", "--join-with", "Zq81mmT0aa"], {"BLOB": "x7Kq92LmZp04", "MODE": "SERIALIZABLE"})
    credentials.note_content(b"blob = 9f86d081884c7d659a2feaa0", "kv.conf")
    text = "Zq81mmT0aa x7Kq92LmZp04 SERIALIZABLE 9f86d081884c7d659a2feaa0"
    assert (masked(text, Reach.PROSE), masked(text)) == ("*** *** SERIALIZABLE ***", text)


def test_the_variables_of_a_container_are_searched():
    config = {"Image": "kv", "Hostname": "kv1", "Cmd": ["kv"], "Env": ["KV_ROOT_PASSWORD=PLANTED1"]}
    facts = {"Name": "/kv1", "Config": config, "HostConfig": {}, "Mounts": [], "NetworkSettings": {"Networks": {}}}
    read_container("kv1", facts, HostFiles([]))
    assert masked("PLANTED1") == "***"


def stored_options(folder, options):
    pairs = [f"{name}={value}" for name, value in options.items()]
    config = RunConfig(seed=1, options=parse_options(pairs))
    store.write_json(folder / "run.json", {"options": dict(config.options)})
    return store.read_json(folder / "run.json")["options"], config.command()


@pytest.mark.parametrize("name", ["password", "secret_id", "adminToken", "password_admin", "accesskey"])
@pytest.mark.parametrize(
    "value",
    ["$uperS3cret9", "$HOME", "<hunter2>", "a{b}c-hunter", "{x}", "$(id)", "--hunter2", "123", "a b\nc"],
)
def test_an_option_with_a_secret_name_is_masked_whatever_its_value(name, value, tmp_path):
    options, command = stored_options(tmp_path, {name: value})
    assert (options, f"--opt '{name}=***'" in command) == ({name: "***"}, True)


@pytest.mark.parametrize(
    ("value", "stored"),
    [
        ("ghp_R8kq2LmZ7xWc4VtB9nYd3HsJ6fPa1GeU5oXi", "***"),
        ("3f2b8c1e-9d4a-4b7f-a6c5-0e1d2f3a4b5c", "***"),
        ("wJalrXUtnFEMI/K7MDENG/bPxRfiCY8kq2LmZ7xW", "***"),
        ("pUqJrVyVRj5jsiYEkM/tFQ==", "***"),
        ("x7$Kq9!2Lm#Zp0", "***"),
        ("--fast --join Tk8vN3qWz5Ls", "--fast --join ***"),
        ("a=1,b=Tk8vN3qWz5Ls", "a=1,b=***"),
        ("https://example.invalid/hooks/Tk8vN3qWz5Ls", "https://example.invalid/hooks/***"),
    ],
)
def test_what_looks_generated_is_masked_in_any_option_and_is_asked_for_again(value, stored, tmp_path):
    options, command = stored_options(tmp_path, {"extra": value})
    assert (options, value in command) == ({"extra": stored}, False)
    assert credentials.with_secrets(options) == {"extra": value}
    with pytest.raises(UsageError, match="pass --opt extra=…"):
        parse_options([f"extra={stored}"])


def test_options_that_describe_the_test_stay(tmp_path):
    options = {
        "version": "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b",
        "source": f"https://example.invalid/etcd-v3.6.17-linux-amd64.tar.gz#sha256={'9f86d081' * 8}",
        "bin": str(tmp_path / "x8f3k2m9q1z7w5v4/server"),
        "properties": "preAllocSize=64,snapCount=100",
        "use_token": "true",
        "token_ttl": "5s",
    }
    assert stored_options(tmp_path, options)[0] == options


def test_a_version_is_asked_for_again_if_more_than_its_login_is_masked():
    with pytest.raises(UsageError, match="--opt version=…"):
        credentials.refuse_masked({"version": "https://example.invalid/***/a.tgz"})


@pytest.mark.parametrize("secret", ["$uperS3cret9", "<Hunter2>", "Hun&ter;2x", "Hun{t}er2"])
def test_odd_passwords_are_found_in_variables_arguments_and_files(secret, forget_secrets):
    for note in (
        lambda: credentials.note_command(["server"], {"PASSWORD": secret}),
        lambda: credentials.note_command(["server", "--password", secret], {}),
        lambda: credentials.note_content(f"port = 1\n  password = {secret}\n".encode(), "kv.conf"),
    ):
        forget_secrets()
        note()
        assert masked(f"it is {secret}") == "it is ***"


def test_a_plain_word_is_masked_in_answers_unless_the_workload_may_expect_it(tmp_path):
    credentials.note_settings({"password": "swordfish", "token": "granted", "secret": "result"})
    add_workload_source('def lock(self): return "granted"')
    recorder, read = Recorder(tmp_path / "h.jsonl", MonotonicClock()), Invocation("read", 1, None)
    recorder.invoke(0, read, "n1")
    recorder.complete(0, read, "n1", "ok", result={"login": ["me swordfish"], "state": "granted"})
    recorder.close()
    answer = json.loads((tmp_path / "h.jsonl").read_text().splitlines()[-1])["result"]
    assert answer == {"login": ["me *********"], "state": "granted"}


def test_a_plain_word_is_masked_in_the_data_and_in_the_names_of_its_files(tmp_path):
    credentials.note_settings({"password": "swordfish"})
    (tmp_path / "data/swordfish").mkdir(parents=True)
    (tmp_path / "data/swordfish/wal").write_bytes(b"\0swordfish\0")
    with tarfile.open(tmp_path / "n1.tar.gz", "w:gz") as tar:
        tar.add(tmp_path / "data", "n1")
    masked_files.mask_files(tmp_path / "n1.tar.gz")
    with tarfile.open(tmp_path / "n1.tar.gz") as tar:
        assert tar.extractfile("n1/***/wal").read() == b"\0*********\0"


@pytest.mark.parametrize(
    "option",
    [
        *("fencing_token=true", "token_auth=false", "password_auth=off", "single_pass=true", "two_pass=1"),
        *("session_token=none", "use_password=no", "secrets_backend=raft", "token_store=memory", "token_format=json"),
        *("secrets_engine=kv", "storage=rocksdb_v2", "version=3f2b8c1e9d4a-dirty", "partition_key=region"),
        *("user=root", "user=1000:1000", "args=-u localhost:2379", "peers=n1:1@a:80,n2:2@b:80", "auth=basic"),
        *("version=npm:kv@1.2.3", "login=https://example.invalid/a"),
    ],
)
def test_an_ordinary_option_stays(option, tmp_path):
    name, _, value = option.partition("=")
    assert stored_options(tmp_path, {name: value})[0] == {name: value}


@pytest.mark.parametrize("secret", ["hunter22", "Summer2024!", "abcdefgh", "abc"])
@pytest.mark.parametrize(
    "option",
    [
        *("rootpw={}", "dbpwd={}", "cluster_key={}", "shared_key={}", "hmac_key={}", "unseal_key={}"),
        *("dsn=root:{}@tcp(127.0.0.1:3306)/db", "db=root:{}@localhost:5432", "user=root:{}"),
        *("args=--user root:{} --fast", "args=-u root:{}", "auth=Bearer {}"),
        *("header=Authorization: Bearer {}", "header=Authorization: Basic {}"),
    ],
)
def test_a_login_is_masked_in_the_usual_notations(option, secret, tmp_path):
    name, _, value = option.partition("=")
    options, command = stored_options(tmp_path, {name: value.format(secret)})
    assert options[name] in (value.format("***"), "***")
    assert secret not in command


@pytest.mark.parametrize("name", ["password", "PGPASSWORD", "db_passwd", "clientSecret"])
@pytest.mark.parametrize("value", ["none", "0", "true"])
def test_a_password_that_looks_like_a_switch_is_masked(name, value, tmp_path):
    assert stored_options(tmp_path, {name: value})[0] == {name: "***"}
