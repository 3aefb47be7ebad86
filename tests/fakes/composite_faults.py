"""Plays the function of a composite fault in the calling thread, without a nemesis."""

from types import SimpleNamespace

from capsize.nemesis.faults.composite.steps import FaultSteps


def play(fault, plan, active, *, wait=lambda seconds: True, when_probed=lambda: None):
    """Return the `errors` of the injection, its `probe` and the `details`. The fault is number 1, and stays active."""
    played = SimpleNamespace()

    def confirm(errors, probe):
        played.errors, played.probe = errors, probe()
        when_probed()
        return wait

    played.details = fault.play(FaultSteps(fault, 1, plan, active, confirm, begin_heal=lambda: None))
    return played
