"""The doctor says what an adapter could add, and gives up on a cluster that is gone."""

import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from capsize.cluster.backends.backend import CAPABILITIES
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.loading.find import make
from capsize.cluster.loading.guard import guard
from capsize.cluster.node import Command, Node
from capsize.cluster.system import NodeStatus
from capsize.cluster.systems.raft import ReferenceRaft
from capsize.doctor import CHECKS, examine
from capsize.doctor.check_result import CheckResult
from capsize.doctor.gains import gains
from capsize.test.interrupts import EndedEarly


def gains_of(folder: Path, top: str, client: str, *statuses: NodeStatus) -> str:
    file = folder / "mine.toml"
    file.write_text(f'name = "mine"\n{top}\n[node]\ncommand = ["x"]\n[client]\ncommand = ["x"]\n{client}\n')
    return "\n".join(gains(make(str(file), {}), CAPABILITIES, statuses))


def test_each_missing_hook_is_named_with_its_faults_and_status_comes_first(tmp_path: Path) -> None:
    lines = gains_of(tmp_path, "", "members = true")
    assert lines.startswith("`status`: ")
    assert (
        "`add_member`, `remove_member`: 3 more faults (remove-member, shrink, wipe-rejoin); the scenario join" in lines
    )
    assert "kill-after-snapshot" in next(line for line in lines.splitlines() if line.startswith("`snapshot`: "))


def test_the_hooks_that_capsize_can_do_without_only_make_a_run_faster(tmp_path: Path) -> None:
    faster = [
        line.partition(":")[0] for line in gains_of(tmp_path, "", "status = true").splitlines() if "faster" in line
    ]
    assert sorted(faster) == ["`snapshot`", "`transfer_leadership`"]


def test_what_the_adapter_has_or_rules_out_is_not_suggested(tmp_path: Path) -> None:
    lines = gains_of(tmp_path, 'durable = true\nleft_out = {snapshot = "it has none"}', "status = true")
    assert not any(f"`{word}`" in lines for word in ("snapshot", "status", "durable", "shape_messages"))


def test_fields_that_no_status_has_are_named(tmp_path: Path) -> None:
    lines = gains_of(tmp_path, "", "status = true", NodeStatus("n1", "leader", term=3))
    assert "`base_index` to the status" in lines
    assert "`term`" not in lines


class StartsOnce(ReferenceRaft):
    """Its servers exit if they are started again without data."""

    def command(self, node: Node) -> Command:
        script = f'[ -e {node.log_dir}/started ] && exit 1; touch {node.log_dir}/started; exec "$@"'
        command = super().command(node)
        return Command(("sh", "-c", script, "sh", *command.argv), command.env, command.cwd)


def plain(label: str) -> LocalBackend:
    return LocalBackend(label, disk="plain")


@pytest.mark.slow
@pytest.mark.realtime
def test_after_a_check_that_loses_the_cluster_the_others_are_skipped() -> None:
    results = examine(lambda: guard(StartsOnce()), plain, nodes=1, only=("wipe", "logs")).results
    assert [(result.check, result.verdict) for result in results[1:]] == [("wipe", "bad"), ("logs", "skipped")]
    assert "`setup`" in " ".join(results[1].lines)


@pytest.mark.slow
@pytest.mark.realtime
def test_the_logs_are_kept_if_a_signal_ends_a_check(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupted(cluster: object) -> Iterator[CheckResult]:
        os.kill(os.getpid(), signal.SIGTERM)
        yield from ()

    monkeypatch.setitem(CHECKS, "wipe", interrupted)
    with pytest.raises(EndedEarly, match="the nodes' logs are in"):
        examine(lambda: guard(ReferenceRaft()), plain, nodes=1, only=("wipe",), logs=tmp_path / "logs")
    assert (tmp_path / "logs" / "n1" / "node.log").is_file()


@pytest.mark.slow
@pytest.mark.program("go")
@pytest.mark.long
@pytest.mark.realtime
def test_another_rate_of_time_is_refused_for_a_go_program_behind_a_script(tmp_path: Path) -> None:
    (tmp_path / "sleeps.go").write_text('package main\nimport "time"\nfunc main() { time.Sleep(time.Minute) }\n')
    subprocess.run(["go", "build", "-o", "sleeps", "sleeps.go"], cwd=tmp_path, check=True, timeout=120)

    class Wrapped(ReferenceRaft):
        def command(self, node: Node) -> Command:
            command = super().command(node)
            return Command(("sh", "-c", f'{tmp_path}/sleeps & exec "$@"', "sh", *command.argv), command.env)

    coverage = examine(lambda: guard(Wrapped()), plain, nodes=1, only=("start",)).coverage
    assert any(line.startswith("refused") and "time-rate" in line for line in coverage.lines())


@pytest.mark.slow
@pytest.mark.realtime
def test_an_election_log_without_elections_is_a_note() -> None:
    class NotEtcd(ReferenceRaft):
        election_log = "node.log"

    results = examine(lambda: guard(NotEtcd()), plain, nodes=1, only=("logs",)).results
    assert any(result.verdict == "note" and "`election_log` names node.log" in result.message for result in results)
