"""The doctor finds out what a server's replies mean, without reading their words."""

from pathlib import Path

import pytest
from client_outcome import with_replies

from capsize.cli.scaffold.clients import http_client
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.loading.find import make
from capsize.doctor import examine, replies
from capsize.doctor.replies import Situation, by_pattern, meaning_of

from .test_doctor import bad

SERVER = Path(__file__).parents[1] / "fakes" / "refusing_server.py"
DESCRIPTION = f"""
name = "shop"
files = ["{SERVER}"]
ports = ["http"]
lacks = ["cas", "get", "put", "delete", "append", "incr"]
node.command = ["{{python}}", "{{install}}/{SERVER.name}", "{{name}}", "{{listen.http}}"]
node.each_peer = ["{{peer.http}}"]
client = {{command = ["{{python}}", "client.py", "{{reach.http}}"], reconnects = true}}
"""
LINES = ("absent 500 nothing there", "info 400 gave up", "not-leader 400 ask *", "ok 200 stored")


@pytest.fixture
def examined(tmp_path, monkeypatch):
    monkeypatch.setattr(replies, "NO_QUORUM_REQUESTS", 1)

    def examined(*lines, mistake=""):
        client = http_client(tmp_path, "python", spec=False).texts["client.py"]
        (tmp_path / "client.py").write_text(with_replies(client, lines))
        (tmp_path / "system.toml").write_text(f'{DESCRIPTION}node.env = {{MISTAKE = "{mistake}"}}\n')
        return examine(
            lambda: make(str(tmp_path / "system.toml"), {}),
            lambda label: LocalBackend(label, disk="plain"),
            nodes=2,
            timeout_s=30,
            only=["replies", "snapshot"],
        )

    return examined


@pytest.mark.slow
@pytest.mark.realtime
def test_the_lines_that_the_doctor_prints_settle_every_reply(examined):
    assert [each.lines for each in examined().results if each.verdict == "bad"] == [LINES]
    results = examined(*LINES).results
    assert [each.verdict for each in results if each.check == "replies"] == ["good"]
    assert any(each.check == "snapshot" and "log entries behind" in each.message for each in results)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.realtime
def test_a_failed_write_that_took_effect_is_a_mistake_of_the_client(examined):
    assert "gave up" in bad(examined(*(line.replace("info", "fail") for line in LINES)))["replies"]


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.realtime
def test_the_answer_at_the_end_of_a_redirect_is_no_refusal_of_a_follower(examined):
    results = [each for each in examined(*LINES, mistake="redirect").results if each.check == "replies"]
    assert [(each.verdict, each.lines) for each in results] == [("note", ())]
    assert "/lost, and the answer there was 404 page not found" in results[0].message


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.realtime
def test_a_crash_of_the_server_is_all_that_a_check_reports(examined, monkeypatch):
    monkeypatch.setattr(replies, "ELECTION_S", 1)
    (result,) = (each for each in examined(*LINES, mistake="crash").results if each.check == "replies")
    assert "the server crashed on n1 (code 2): panic: index out of range" in result.message


def test_a_number_stays_in_a_line_only_if_it_tells_two_situations_apart():
    served, refused = (
        ('200 {"msg": "done", "n": 1}', Situation.SERVED),
        ('200 {"msg": "done", "n": 2}', Situation.FOLLOWER),
    )
    assert list(by_pattern([served])) == ['200 {"msg": "done", "n": *}']
    assert by_pattern([served, refused]) == {text: {situation} for text, situation in (served, refused)}


@pytest.mark.parametrize(
    ("situations", "meaning"),
    [
        ("FOLLOWER NO_QUORUM", "not-leader"),
        ("FOLLOWER IN_FLIGHT", "info"),
        ("FOLLOWER TOOK_EFFECT", "info"),
        ("NO_QUORUM", "info"),
        ("SERVED", "ok"),
        ("SERVED FOLLOWER", "info"),
        ("SERVED NO_QUORUM", "info"),
        ("NO_KEY", "absent"),
        ("NO_KEY FOLLOWER", "info"),
    ],
)
def test_a_reply_with_two_meanings_stays_unknown(situations, meaning):
    assert meaning_of([Situation[name] for name in situations.split()]) == meaning


def test_a_line_gets_its_meaning_from_every_reply_that_it_matches():
    seen = [("503 leader=n1", Situation.FOLLOWER), ("503 leader=", Situation.IN_FLIGHT)]
    assert by_pattern(seen) == {"503 leader=*": {Situation.FOLLOWER, Situation.IN_FLIGHT}}
