"""The limits of a container count, in both versions of control groups."""

from pathlib import Path

import pytest

from capsize.machine import Machine, usable_cores

VERSION_2 = {
    "pod/job/cpu.max": "max 100000",
    "pod/cpu.max": "50000 100000",
    "pod/cpu.stat": "usage_usec 3000000",
    "pod/job/memory.max": "max",
    "pod/memory.max": "1000",
    "pod/memory.current": "700",
    "pod/memory.stat": "anon 600\ninactive_file 100",
}
THROTTLED = VERSION_2 | {"pod/memory.max": "5000", "pod/memory.high": "1000"}
VERSION_1 = {  # a container sees its own group as the root
    "cpu,cpuacct/cpu.cfs_quota_us": "50000",
    "cpu,cpuacct/cpu.cfs_period_us": "100000",
    "cpu,cpuacct/cpuacct.usage": "3000000000",
    "memory/memory.limit_in_bytes": "1000",
    "memory/memory.usage_in_bytes": "900",
    "memory/memory.stat": "inactive_file 10\nactive_file 0\ntotal_inactive_file 200\ntotal_active_file 100",
}


@pytest.mark.parametrize(
    ("groups", "files"),
    [
        ("0::/pod/job", VERSION_2),
        ("0::/pod/job", THROTTLED),
        ("2:cpu,cpuacct:/docker/a\n1:memory:/docker/a", VERSION_1),
    ],
)
def test_the_limits_of_a_group_or_its_parents_count(tmp_path: Path, groups: str, files: dict[str, str]) -> None:
    in_mount = {f"sys/fs/cgroup/{name}": text for name, text in files.items()}
    for name, text in {"proc/self/cgroup": groups, **in_mount}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    machine = Machine(tmp_path)
    assert (machine.cores, machine.busy_s(), machine.free_bytes()) == (0.5, 3.0, 400)
    assert usable_cores(tmp_path) == 1


def test_without_control_groups_the_whole_machine_counts(tmp_path: Path) -> None:
    machine = Machine(tmp_path)
    assert machine.cores >= 1
    assert machine.busy_s() > 0
    assert machine.free_bytes() > 1_000_000
