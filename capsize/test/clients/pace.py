"""When each client of a load sends its next request.

All clients stay in step: the n-th request of each is due at about the same time. A workload derives from the seed what
other clients are due to have written, and this is then mostly true when it compares with it. A client that was slow
catches up with the others, but not in a burst. If all were delayed, they make up for half a second of it at most: a
change of leader costs no requests, but a slow system gets fewer.

The clients that get answers share the whole rate. One whose requests fail tries again now and then, and leaves out the
requests that the others have passed meanwhile.
"""

import threading

from capsize.seed import stream

CATCH_UP = 3
"""How many times as fast as usual a client may be that is behind the others."""
MAKE_UP_NS = 500_000_000
"""How far all clients together may be behind the rate. What they are late beyond that is not made up for."""
MAX_SPEED_UP = 5
"""How many times as fast as usual the clients may be that send for those without service."""
RETRY_NS = 100_000_000
"""The average pause of a client whose requests fail."""
IDLE_PER_START, MAX_RETRY_NS = 5, 600_000_000
WAITING_NS = 300_000_000
"""A client that has waited so long for an answer leaves its share of the rate to the others."""
RECOUNT_NS = 50_000_000


class Pace:
    """The times of all requests of `threads` clients, which together send `rate` requests per second."""

    def __init__(self, seed: int, threads: int, rate: float, now_ns: int) -> None:
        self._usual_ns = self._mean_ns = threads / rate * 1e9
        self._rngs = [stream(seed, "pace", thread) for thread in range(threads)]
        self._begin_ns = float(now_ns)
        """When the first requests were due, or would have been at today's speed if no request had ever been late."""
        self._counts = [0] * threads
        self._due_ns = [float(now_ns)] * threads
        self._failing: set[int] = set()
        self._counted_ns = now_ns
        self._max_count = 0
        """The number of requests of the client that has sent most."""
        self._lock = threading.Lock()

    def next_ns(self, thread: int, now_ns: int) -> int:
        """Return when the next request of `thread` is due; `now_ns` if it is late. Call it once for each request."""
        rng, count = self._rngs[thread], self._counts[thread]
        with self._lock:
            self._failing.discard(thread)
            if now_ns >= self._counted_ns + RECOUNT_NS:
                self._share_rate(thread, now_ns)
            in_step_ns = self._begin_ns + (count + rng.random()) * self._mean_ns
            soonest_ns = self._due_ns[thread] + rng.uniform(0, 2 * self._mean_ns) / CATCH_UP if count else 0.0
            due_ns = max(in_step_ns, soonest_ns)
            if count > self._max_count:
                self._max_count = count
                make_up_ns = MAKE_UP_NS * self._mean_ns / self._usual_ns
                self._begin_ns += max(0.0, min(now_ns - due_ns, now_ns - in_step_ns - make_up_ns))
            self._counts[thread] = count + 1
            self._due_ns[thread] = max(due_ns, now_ns)
            return int(self._due_ns[thread])

    def retry_ns(self, thread: int, now_ns: int, open_ns: int = 0) -> int:
        """Return when a client whose requests fail tries again. Call it in place of `next_ns`.

        `open_ns` is the time that its program takes to start: such starts must leave the processors to the servers.
        """
        mean_ns = max(RETRY_NS, self._usual_ns, min(IDLE_PER_START * open_ns, MAX_RETRY_NS))
        with self._lock:
            self._failing.add(thread)
            pause_ns = self._rngs[thread].uniform(0.5, 1.5) * mean_ns
            self._counts[thread] += 1
            self._due_ns[thread] = now_ns + pause_ns
            return int(self._due_ns[thread])

    def skip(self, thread: int) -> int:
        """Put `thread` in step with the others, and return how many of its requests it has to leave out for that."""
        with self._lock:
            missed = max(0, self._max_count - self._counts[thread])
            self._counts[thread] += missed
            return missed

    def _share_rate(self, thread: int, now_ns: int) -> None:
        """Divide the rate among the clients that get answers, of which `thread` is one."""
        served = sum(
            other == thread or (other not in self._failing and now_ns < due_ns + WAITING_NS)
            for other, due_ns in enumerate(self._due_ns)
        )
        position = (now_ns - self._begin_ns) / self._mean_ns
        self._mean_ns = self._usual_ns * max(served / len(self._due_ns), 1 / MAX_SPEED_UP)
        self._begin_ns = now_ns - position * self._mean_ns
        self._counted_ns = now_ns
