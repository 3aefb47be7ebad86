"""Takes skips of time out of a collected trace, so that its times are those of the host's monotonic clock."""

import re
from bisect import bisect_right
from collections.abc import Sequence
from itertools import accumulate
from pathlib import Path

MONO = re.compile(rb'("mono"\s*:\s*)(\d+)')


def remove_skips(trace: Path, skips: Sequence[tuple[int, int]]) -> None:
    """Rewrite each `mono` of the file. A skip is the host's time while the node stood still, and its length, in ns."""
    if not skips or not trace.is_file():
        return
    skipped_ns = [0, *accumulate(length_ns for _, length_ns in skips)]
    middles_ns = [at_ns + skipped_ns[index] + length_ns // 2 for index, (at_ns, length_ns) in enumerate(skips)]

    def on_host(match: re.Match[bytes]) -> bytes:
        time_ns = int(match[2])
        return b"%s%d" % (match[1], time_ns - skipped_ns[bisect_right(middles_ns, time_ns)])

    rewritten = trace.with_name(f"{trace.name}.new")
    with trace.open("rb") as lines, rewritten.open("wb") as file:
        file.writelines(MONO.sub(on_host, line) for line in lines)
    rewritten.replace(trace)
