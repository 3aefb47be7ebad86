"""Placeholders give the parts of addresses; unknown ones are refused, and other braces stay."""

import json

import pytest

from capsize.cluster.loading import placeholders
from capsize.cluster.loading.toml_file import load
from capsize.cluster.node import Node, names_of
from capsize.errors import AdapterError


def system_of(folder, node, client='port = "80"'):
    (folder / "system.toml").write_text(f'name = "kv"\nports = ["80"]\n[client]\n{client}\n[node]\n{node}')
    system = load(folder / "system.toml")()
    system.nodes = tuple(Node(name, None, "/node", f"{name}.net", int, str) for name in names_of(3))
    return system


def argv_of(folder, node):
    system = system_of(folder, node)
    return system.command(system.nodes[1]).argv


def test_each_address_has_a_host_and_a_port(tmp_path):
    command = 'command = ["{reach.host.80}", "{reach.port.80}", "{founder.host.80}/{founder.port.80}"]\n'
    argv = argv_of(tmp_path, command + 'each_peer = ["{peer.host.80}/{peer.port.80}"]')
    assert argv == ("n2.net", "80", "n1.net/80", "n1.net/80", "n3.net/80")


def test_a_client_can_get_host_and_port_apart(tmp_path):
    system = system_of(tmp_path, 'command = ["kv"]', 'command = ["{reach.host.80}", "{reach.port.80}"]')
    assert system._on_controller(system.description["client"]["command"], system.nodes[0]) == ["n1.net", "80"]


@pytest.mark.parametrize("key", ["command", "each_peer", "joining_once", "init"])
@pytest.mark.parametrize(
    "name", ["peer.80.port", "peer.port.90", "listen.host.80", "peer.a.b.c", "Peer.80", "peer.", "datadir", "node.id"]
)
def test_an_unknown_placeholder_is_refused(key, name, tmp_path):
    keys = {"command": ["kv"], key: [f"--flag={{{name}}}"]}
    with pytest.raises(AdapterError) as error:
        system_of(tmp_path, "\n".join(f"{key} = {json.dumps(words)}" for key, words in keys.items()))
    assert f"node.{key}: unknown placeholder {{{name}}}" in str(error.value)


def test_a_misspelled_address_is_refused_in_a_script_too(tmp_path):
    with pytest.raises(AdapterError, match="unknown placeholder"):
        argv_of(tmp_path, 'command = ["sh", "-c", "exec kv --port {listen.80.port}"]')


@pytest.mark.parametrize("text", [
    '{"name": {"a.b.c": 1}}', "{}", "${HOME}", "${DATA_DIR}", "${data_dir:-/x}", "${peer.port.80}", "{a,b}", "{1..3}",
    "{{.Name}}", "{{ GetPrivateIP }}", "awk '{print $1}'", "%d{ISO8601}", "%X{node_id}", "f() { true; }", "{id:1}",
])  # fmt: skip
def test_other_braces_stay(text, tmp_path, caplog):
    assert argv_of(tmp_path, f"command = [{json.dumps(text)}]") == (text,)
    assert not caplog.text


@pytest.mark.parametrize("text", [
    "--format={log_level}", "print(f'{data_dir}')", "{node_id}: {Message} ok", "--log={node_id}.log", "{data_dir}",
    "{peer_port}", "{node-id}", "{NAME}", "{dataDir}", "{ name }", "{listen:raft}", "{node.id.x}",
])  # fmt: skip
def test_a_name_that_may_be_the_servers_own_stays_with_a_warning(text, tmp_path, caplog):
    placeholders._warn_once.cache_clear()
    assert argv_of(tmp_path, f"command = [{json.dumps(text)}]") == (text,)
    assert "unknown placeholder" in caplog.text


def test_an_option_passes_text_that_looks_like_a_placeholder(tmp_path):
    assert argv_of(tmp_path, 'command = ["{option.raw}"]\n[options]\nraw = "{node_id}"') == ("{node_id}",)
