"""What ~/.ssh/config says about a host, as ssh itself would read it."""

import subprocess
from pathlib import Path

import pytest

from capsize.cluster.backends.nodes_file import Host
from capsize.cluster.backends.ssh_config import hosts_before, settings_of
from capsize.errors import BackendError

pytestmark = pytest.mark.program("ssh")


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The ~/.ssh of a user, with a key and known hosts."""
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr("capsize.cluster.backends.ssh_config.SYSTEM", tmp_path / "ssh_config")
    ssh = tmp_path / ".ssh"
    ssh.mkdir()
    for name in ("lab", "known_hosts", "known_lab"):
        (ssh / name).write_text("")
    return ssh


def test_an_alias_has_its_address_user_port_and_key(folder: Path) -> None:
    (folder / "config").write_text(
        "Host raft*\n  HostName 10.0.0.7\n  User ops\n  Port 2222\n  IdentityFile ~/.ssh/lab\n"
        "  IdentityFile ~/.ssh/gone\n  IdentitiesOnly yes\n  HostKeyAlias lab\n  UserKnownHostsFile ~/.ssh/known_lab\n"
    )
    said = settings_of("raft1")
    assert (said.address, said.user, said.port, said.keys) == ("10.0.0.7", "ops", 2222, (folder / "lab",))
    assert (said.only_these_keys, said.known_as, said.known_hosts[0]) == (True, "lab", folder / "known_lab")
    assert not said.any_host_key


def test_a_host_without_an_entry_and_a_user_without_a_file_have_the_defaults(folder: Path) -> None:
    said = settings_of("10.0.0.9")
    assert (said.address, said.port or 22, said.keys, said.jumps, said.command) == ("10.0.0.9", 22, (), (), None)
    assert said.known_hosts[0] == folder / "known_hosts"


def test_the_known_hosts_of_the_machine_count_and_tokens_are_replaced(folder: Path) -> None:
    (folder / "config").write_text(f"GlobalKnownHostsFile {folder}/known_lab\nProxyCommand nc %h %p\nPort 2200\n")
    assert settings_of("one").known_hosts == (folder / "known_hosts", folder / "known_lab")
    assert settings_of("one").proxy_argv("me", 2200)[1:] == ["-c", "exec nc one 2200"]


def test_a_shell_runs_the_proxy_command_with_all_its_tokens(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SHELL", "/bin/sh")
    monkeypatch.setenv("GATE", "gate")
    (folder / "config").write_text("Host one\n HostName 10.0.0.1\n ProxyCommand /bin/echo $GATE %n %r@%h:%p 100%%h\n")
    assert subprocess.check_output(settings_of("one").proxy_argv("ops", 2222)) == b"gate one ops@10.0.0.1:2222 100%h\n"
    with pytest.raises(BackendError, match="a shell would interpret 'a;b'"):
        settings_of("one").proxy_argv("a;b", 22)


def test_known_hosts_may_have_spaces_in_their_names(folder: Path) -> None:
    (folder / "lab of mine").write_text("")
    (folder / "config").write_text('UserKnownHostsFile "~/.ssh/lab of mine" ~/.ssh/gone "~/.ssh/known_lab"\n')
    assert settings_of("one").known_hosts[:2] == (folder / "lab of mine", folder / "known_lab")


def test_a_setting_without_a_value_as_openssh_8_5_prints_it_is_ignored(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (folder / "ssh").write_text("#!/bin/sh\necho 'hostname 10.0.0.1'; echo logverbose; echo 'port 2200'\n")
    (folder / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", str(folder))
    assert (settings_of("one").address, settings_of("one").port) == ("10.0.0.1", 2200)


def test_included_files_count_and_the_users_own_word_goes_before_the_systems(folder: Path) -> None:
    (folder / "lab.d").mkdir()
    (folder / "lab.d" / "one.conf").write_text("Host one\n  HostName 10.0.0.1\n")
    (folder / "config").write_text("Include lab.d/*.conf\nUser me\nHost two\n  HostName 10.0.0.2\n")
    (folder.parent / "ssh_config").write_text("Host *\n  User everybody\n  Port 2200\n")
    assert [settings_of(name).address for name in ("one", "two")] == ["10.0.0.1", "10.0.0.2"]
    assert (settings_of("one").user, settings_of("one").port) == ("me", 2200)


@pytest.mark.parametrize("word", ["no", "off", "accept-new"])
def test_hosts_of_a_lab_that_are_made_anew_each_day_need_no_known_key(folder: Path, word: str) -> None:
    (folder / "config").write_text(f"Host *\n  StrictHostKeyChecking {word}\n  UserKnownHostsFile /dev/null\n")
    assert settings_of("one").any_host_key


def test_the_way_through_other_hosts_has_all_of_them_the_nearest_first(folder: Path) -> None:
    (folder / "config").write_text(
        "Host inner\n  ProxyJump ops@middle:2222,near\nHost middle\n  ProxyJump gate\nHost gate\n  ProxyJump none\n"
    )
    way = hosts_before("inner", settings_of("inner"))
    assert way == (Host("gate"), Host("middle", "ops", 2222), Host("near"))


@pytest.mark.parametrize(
    ("config", "problem"),
    [
        ("Host *\n  ProxyJump gate\n", "loop via gate|form a cycle"),
        ("Host one\n  Port many\n", "host one: .*line 2: Bad port 'many'"),
        ("Include config\n", "Too many recursive"),
    ],
)
def test_what_ssh_would_refuse_is_one_line(folder: Path, config: str, problem: str) -> None:
    (folder / "config").write_text(config)
    with pytest.raises(BackendError, match=problem):
        hosts_before("one", settings_of("one"))


def test_a_missing_ssh_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "")
    with pytest.raises(BackendError, match="install OpenSSH's client"):
        settings_of("one")
