"""Tests in the repository of Pebble. pytest finds the plugin of capsize by itself."""

import pytest

pytestmark = pytest.mark.capsize(system="pebble_system:PebbleSystem", nodes=3, timeout=0.5)


def test_no_write_is_lost_when_the_leader_dies(capsize):
    client = capsize.client()
    client.write("x", 1, within_s=5)
    with capsize.nemesis("kill-leader") as fault:
        survivor = next(node for node in capsize.nodes if node.name not in fault.targets)
        capsize.client(survivor).write("x", 2, within_s=10)
    assert capsize.client(survivor).read("x", within_s=5) == 2


def test_a_leader_that_was_replaced_answers_no_reads(capsize):
    capsize.client(capsize.leader()).write("x", 1, within_s=5)
    with capsize.nemesis("isolate-leader") as fault:
        (old,) = fault.targets
        other = next(node for node in capsize.nodes if node.name != old)
        capsize.client(other).write("x", 2, within_s=10)
        capsize.client(old).invoke("read", "x")  # capsize checks the answer when the test ends


@pytest.mark.capsize(options={"reads": "quorum"}, faults="kill-leader,partition")
def test_it_serves_correctly_under_a_schedule_of_faults(capsize):
    with capsize.load(rate=100):
        capsize.nemesis.follow(6)
