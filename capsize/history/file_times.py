"""How an imported file writes its times, so that a report can write them in the same way."""

from dataclasses import dataclass
from datetime import datetime, timedelta

SHOWN_UNITS = {1: "ns", 10**3: "µs", 10**6: "ms", 10**9: "s"}


@dataclass(frozen=True, slots=True)
class FileTimes:
    """Converts a time of the history back to the form that its file uses.

    zero_ns   the file's time at which the history's times begin, in nanoseconds; for dates, since 1970 in their zone
    unit_ns   the length of the file's unit, a power of ten
    unit      its name, as "ms"; "" if the file names none
    decimals  the digits after the point
    date      True for ISO 8601; only the time of day is written
    """

    zero_ns: int = 0
    unit_ns: int = 1
    unit: str = "ns"
    decimals: int = 0
    date: bool = False

    def text(self, time_ns: int) -> str:
        """Return a time of the history as its file has it.

        >>> FileTimes(0, 10**6, "ms", 1).text(2_500_000), FileTimes(36_000 * 10**9, 10**9, "", 3, True).text(10**8)
        ('2.5 ms', '10:00:00.100')
        """
        steps = (2 * (self.zero_ns + time_ns) * 10**self.decimals + self.unit_ns) // (2 * self.unit_ns)
        whole, fraction = divmod(steps if self.date else abs(steps), 10**self.decimals)
        digits = f".{fraction:0{self.decimals}}" if self.decimals else ""
        if self.date:
            return f"{datetime.min + timedelta(seconds=whole % 86_400):%H:%M:%S}{digits}"
        return f"{'-' if steps < 0 else ''}{whole}{digits} {self.unit}".rstrip()

    @property
    def like_a_run(self) -> bool:
        """Whether they count seconds or nanoseconds from zero, as the times of a run do."""
        return not self.zero_ns and not self.date and self.unit in ("s", "ns")
