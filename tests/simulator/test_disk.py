"""Disks of simulated nodes: what is left after a killed process, and after a loss of power."""

from capsize.simulator.disk import Disk


def written(seed: int, *items: dict[str, int] | str) -> Disk:
    """Return a disk with these writes; a text orders them."""
    disk = Disk(f"{seed}")
    for item in items:
        if isinstance(item, str):
            disk.order(item)
        else:
            disk.write(item)
    return disk


def left(*items: dict[str, int] | str, reordered: bool = False) -> set[str]:
    """Return everything that losses of power leave of these writes, with many seeds."""
    found: set[str] = set()
    for seed in range(60):
        disk = written(seed, *items)
        disk.lose(reordered=reordered)
        found.add("".join(sorted(disk.data)))
    return found


def test_a_loss_of_power_leaves_any_beginning() -> None:
    assert left({"a": 1}, {"b": 1}, {"c": 1}) == {"", "a", "ab", "abc"}


def test_a_reordered_loss_of_power_leaves_any_part() -> None:
    assert left({"a": 1}, {"b": 1}, reordered=True) == {"", "a", "b", "ab"}


def test_a_write_waits_until_earlier_ones_are_durable_where_that_was_ordered() -> None:
    assert left({"a": 1}, "a", {"b": 1}, reordered=True) == {"", "a", "ab"}
    assert left({"a": 1}, "b", {"b": 1}, reordered=True) == {"", "a", "b", "ab"}


def test_a_killed_process_leaves_what_it_wrote_but_perhaps_not_what_waited() -> None:
    found: set[str] = set()
    for seed in range(30):
        disk = written(seed, {"a": 1}, "a", {"b": 1})
        disk.end()
        found.add("".join(disk.data))
    assert found == {"a", "ab"}


def test_a_sync_of_some_keys_leaves_the_others_at_risk() -> None:
    found: set[str] = set()
    for seed in range(30):
        disk = written(seed, {"a": 1}, {"b": 1}, "b")
        disk.sync(disk.written, everything=False)
        assert disk.data == {"b": 1}
        disk.lose(reordered=True)
        found.add("".join(sorted(disk.data)))
    assert found == {"b", "ab"}
