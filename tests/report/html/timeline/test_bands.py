"""The bands above the timeline."""

import re

from capsize.history.cluster.fault_table import fault_facts
from capsize.report.html.timeline.bands import bands
from capsize.report.html.timeline.faults import FaultRow


def row(start, end, state="healed", **plan):
    return FaultRow(plan["fault"], ["n1"], state, state == "healed", start, end, plan, [], fault_facts(plan["fault"]))


def test_lasting_faults_of_messages_are_one_band_that_shades_nothing():
    late, doubled = {"delay_ms": 760.0, "jitter_ms": 740.0}, {"duplicate": 0.3}
    faults = [row(4, 70, fault="messages", **late), row(4, 70, fault="messages", **doubled), row(9, 20, fault="kill")]
    network, kill = bands(faults, 90)
    assert re.fullmatch(r"network: delayed\D*1,500 ms\D*30 % doubled", network["text"])
    assert (network["shades"], kill["text"], kill["shades"]) == (False, "kill n1", True)


def test_short_faults_of_messages_stay_apart_and_faults_skipped_together_are_counted():
    faults = [row(1, 2, fault="messages", loss=1.0), row(5, 6, fault="messages", loss="odd")]
    faults += [row(70, None, "skipped", fault=word) for word in ("kill", "partition")]
    assert [(band["text"], band["end"], band["shades"]) for band in bands(faults, 90)] == [
        ("network: up to 100 % lost", 2, True), ("network: messages disturbed", 6, True),
        ("– skipped: 2 faults", 70, False),
    ]  # fmt: skip
