"""Read the times of events that are no integers: decimals, numbers in quotes, and dates, as tables may have them."""

from dataclasses import replace

import numpy as np

from capsize.history.assembly.pairing import Events, Pairing
from capsize.history.formats.jepsen.edn_values import Form, OtherForm


def with_whole_times(events: Events, form: Form, pairing: Pairing) -> Events:
    """Return the events with their times in nanoseconds. Raises HistoryError.

    The first time with a fraction raises OtherForm with a unit, because all times of the file must be scaled alike.
    """
    if not form.time_unit_ns and {int, type(None)}.issuperset(map(type, events.time_ns)):
        return events
    from capsize.history.formats.table.times import likely_unit_ns, parse_times  # few files need the reader of tables

    given = [at for at, time in enumerate(events.time_ns) if time is not None]
    if not given:
        return events
    items = [events.time_ns[at] for at in given]
    times = parse_times(lambda at, problem: pairing.error(problem, events.line[at]), items, np.array(given))
    if times.dtype == float and not np.isfinite(times).all():
        raise pairing.error("a time is not finite; expected a number or a date", events.line[given[0]])
    if times.dtype == float and not form.time_unit_ns:
        raise OtherForm(replace(form, time_unit_ns=likely_unit_ns(float(times.min()), float(times.max()))))
    for at, time in zip(given, times.tolist(), strict=True):
        events.time_ns[at] = int(time * (form.time_unit_ns or 1))
    return events
