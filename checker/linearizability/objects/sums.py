"""The subset sums of a list of integers."""

MAX_BITS = 1 << 20
"""Up to this distance between the lowest and the highest sum, one bit stands for each number between them."""
MAX_SET = 4_096
"""If they lie farther apart, up to this many sums are kept one by one."""


class Sums:
    """The sums of some of the numbers added so far.

    If there are too many to know each, every number between the lowest and the highest counts as one: `in` may then be
    wrong, but `not in` never is.

    >>> sums = Sums()
    >>> sums.add(3, times=2)
    >>> sums.add(10**9)
    >>> [number for number in (0, 3, 5, 6, 10**9, 10**9 + 3, 2 * 10**9) if number in sums]
    [0, 3, 6, 1000000000, 1000000003]
    """

    def __init__(self, bits_max: int = MAX_BITS) -> None:
        self.lowest = self.highest = 0
        self._bits_max = bits_max
        self._bits = 1  # bit n: lowest + n is a sum; 0 if they lie too far apart
        self._each: set[int] = set()
        """Every sum, if there are no bits; empty if there are too many."""

    def add(self, amount: int, times: int = 1) -> None:
        """Add a number, or the same number several times."""
        part = 1
        while times > 0:  # 1, 2, 4 … and the rest make up every count from 0 to `times`
            self._add(amount * min(part, times))
            times -= part
            part *= 2

    def _add(self, amount: int) -> None:
        low, high = self.lowest + min(0, amount), self.highest + max(0, amount)
        if self._bits and high - low > self._bits_max:
            if self._bits.bit_count() <= MAX_SET:
                text = bin(self._bits)[:1:-1]
                self._each = {self.lowest + index for index, bit in enumerate(text) if bit == "1"}
            self._bits = 0
        self.lowest, self.highest = low, high
        if self._bits:
            self._bits |= self._bits << abs(amount)
        elif self._each:
            self._each |= {number + amount for number in self._each}
            if len(self._each) > MAX_SET:
                self._each = set()

    def __contains__(self, number: int) -> bool:
        if not self.lowest <= number <= self.highest:
            return False
        if self._bits:
            return bool(self._bits >> (number - self.lowest) & 1)
        return not self._each or number in self._each
