"""A waiter whose waits take no time, for tests with one thread."""

from capsize.waiter import Waiter


class VirtualWaiter(Waiter):
    """Also a `Clock`. `pauses` lists the seconds of each pause, and `on_pause` gets them; its children share both."""

    def __init__(self, on_pause=lambda seconds: None):
        super().__init__()
        self.pauses, self._on_pause, self._now_s = [], on_pause, [0.0]

    def now_s(self):
        return self._now_s[0]

    def now_ns(self):
        return round(self.now_s() * 1e9)

    def advance(self, seconds):
        self._now_s[0] += seconds

    def _block(self, alarm, seconds):
        self.pauses.append(round(seconds, 9))
        self.advance(seconds)
        self._on_pause(round(seconds, 9))
