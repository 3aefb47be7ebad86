"""How a run lists the faults for which the adapter lacks a hook."""

from unittest.mock import Mock

from capsize.test.plan.missing_hooks import join_left_out

ONLY_STATUS = Mock(capabilities=lambda: frozenset({"status"}))


def test_faults_that_lack_a_hook_share_one_sentence():
    left_out = {"snapshot": "first", "pause-disk": "second", "remove-member": "third"}
    assert join_left_out(left_out, ONLY_STATUS) == [
        "pause-disk: second",
        "snapshot, remove-member: they need optional hooks (docs/reference/hooks.md)",
    ]


def test_a_single_one_keeps_the_sentence_that_names_its_hook():
    left_out = {"snapshot": "first", "pause-disk": "second"}
    assert join_left_out(left_out, ONLY_STATUS) == ["snapshot: first", "pause-disk: second"]


def test_faults_with_the_same_reason_share_one_sentence():
    left_out = {"pause-disk": "needs disks", "kill": "unfair", "full-disk": "needs disks"}
    assert join_left_out(left_out, ONLY_STATUS) == ["pause-disk, full-disk: needs disks", "kill: unfair"]
