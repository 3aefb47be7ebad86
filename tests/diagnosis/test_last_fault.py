"""The sentence about the last fault says only what the history shows."""

from service_events import fault, history_of, line, writes

from capsize.diagnosis.unavailability import _last_fault


def sentence(*faults):
    return _last_fault(history_of(writes(["n1"], 0, 1), *faults, line("phase", 9, phase="recover")))


def test_a_member_that_stayed_removed_is_not_called_healed():
    kill = fault("kill", ["n1"], 3, 4)
    assert "all faults were healed" in sentence(fault("remove-member", ["n3"], 1, 2), kill)
    text = sentence(fault("remove-member", ["n3"], 1, 2)[:3], kill)
    assert text.startswith("The last fault was kill of n1")
    assert text.endswith("not confirmed as healed: remove-member of n3.")
