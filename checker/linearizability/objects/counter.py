"""Counters: additions need an order only where an answer shows the sum.

An addition without a result can be postponed until it must have happened, or until an answer needs it. So only answers
are tried one after the other, and for each the additions that make up the difference: some of the open ones, and some
of those that timed out. Of equal additions, the one that returns first is taken first, and a timed-out one last.

There can be very many choices. Therefore three searches follow one another, and the work of each is limited by the
length of the history:

1. with a few choices for each answer, those that need the fewest timed-out additions: an order that it finds is valid
2. as if a timed-out addition could be used again and again, so that only the possible sums count: if even that allows
   no order, there is none
3. with all choices
"""

from bisect import insort
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from math import isfinite

from capsize.checker.budget import STEPS_DEFAULT, Budget
from capsize.checker.linearizability.objects.order import Answer, Contradiction
from capsize.checker.linearizability.objects.sums import Sums
from capsize.checker.linearizability.outcome import Exhausted, Legal
from capsize.history.operation import Operation, Value

MIN_STEPS, STEPS_EACH = 50_000, 300
"""Steps of each search with the default budget: for any history, and more for each operation."""
SUBSETS, CHOICES, CONFIGURATIONS = 128, 4, 24
"""Limits of the first search: sets of open additions, choices for one answer, configurations after a return."""

Used = tuple[tuple[int, int], ...] | int
"""The timed-out additions that took effect, as (amount, how many); in the second search, only their sum."""
Configuration = tuple[int, int, Used]
"""The number, a bitset of the open operations that took effect, and the timed-out additions that did."""
Configurations = dict[Configuration, None]


@dataclass(frozen=True, slots=True)
class CounterOperation:
    """One operation: it needs the number `needs` (None: any) and adds `amount`."""

    op: Operation
    needs: float | None
    amount: int

    @property
    def reads(self) -> bool:
        """Whether it shows the number and changes nothing."""
        return self.needs is not None and not self.amount


def decide_counter(operations: Sequence[Operation], initial: int, budget: Budget) -> Answer:
    """Decide one counter that starts at `initial`; None if an operation is not one of a counter."""
    steps: list[CounterOperation] = []
    for op in operations:
        if op.outcome == "fail" or (op.f == "read" and op.outcome != "ok"):
            continue
        step = _step(op)
        if step is None:
            return None
        if step.amount or step.needs is not None:
            steps.append(step)
    most = MIN_STEPS + STEPS_EACH * len(steps) if budget.steps == STEPS_DEFAULT else budget.steps_or_all
    spent = 0
    for kind in (_Quick, _Postponed, _Search):
        search = kind(steps, initial, most)
        answer = search.run()
        spent += search.steps
        if isinstance(answer, Legal) and not isinstance(search, _Postponed):
            return Legal(steps=spent)
        if isinstance(answer, Contradiction) and not search.forgot:
            return answer
    assert isinstance(answer, Exhausted)
    return answer


def _step(op: Operation) -> CounterOperation | None:
    """Return what an operation needs and adds; None if a counter has no such operation."""
    result = op.result if op.outcome == "ok" else None
    if result is not None and not _is_number(result):
        return None
    if op.f == "read":
        return CounterOperation(op, result or 0, 0)  # type: ignore[arg-type]
    amount = 1 if op.value is None else op.value
    if op.f not in ("add", "incr", "decr") or type(amount) is not int:
        return None
    change = -amount if op.f == "decr" else amount
    return CounterOperation(op, None if result is None else result - change, change)  # type: ignore[operator]


def _is_number(value: Value) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool) and isfinite(value)


class _OutOfSteps(Exception):
    """The search has used up its steps."""


class _Search:
    """Keeps every configuration that the history so far allows."""

    nothing_used: Used = ()
    beam: int | None = None
    """The most configurations that it keeps after a return."""

    def __init__(self, steps: Sequence[CounterOperation], initial: int, most: int) -> None:
        self.history, self.initial, self.most = steps, initial, most
        self.steps = 0
        self.forgot = False
        signs = {step.amount > 0 for step in steps if step.amount}
        self.direction = 0 if len(signs) == 2 else 1 if True in signs else -1
        """1 if the number never falls, -1 if it never rises: then an answer that it has passed is impossible."""
        self.free: list[int] = []
        self.bit_of: dict[int, int] = {}
        self.showing: dict[int, CounterOperation] = {}
        """Bit -> an open operation that shows the number."""
        self.adding: dict[int, list[tuple[int, int]]] = {}
        """Amount -> (return, bit) of the open additions without a result, sorted."""
        self.timed_out: dict[int, int] = {}
        """Amount -> how many additions of it have been called and never returned."""

    def run(self) -> Legal | Contradiction | Exhausted:
        """Process calls and returns in order, until no configuration is left."""
        events = [(step.op.call, False, number) for number, step in enumerate(self.history)]
        events += [(step.op.ret, True, number) for number, step in enumerate(self.history) if step.op.ret is not None]
        events.sort()
        frontier: Configurations = {(self.initial, 0, self.nothing_used): None}
        quiet_at = 0
        for position, returns, number in events:
            step = self.history[number]
            if not self.bit_of:
                quiet_at = position
            shown = [step.op, *(open_one.op for open_one in self.showing.values() if open_one is not step)]
            try:
                frontier = (self._return if returns else self._call)(number, step, frontier)
            except _OutOfSteps:
                pending = sum(self.timed_out.values())
                hint = "fewer clients or fewer timeouts"
                return Exhausted("steps", (quiet_at, position), len(self.bit_of), pending, hint, self.steps)
            if not frontier:
                return Contradiction("no-configuration", tuple(shown))
        return Legal(steps=self.steps)

    def _call(self, number: int, step: CounterOperation, frontier: Configurations) -> Configurations:
        if step.op.ret is None:
            self._time_out(step.amount)
            return frontier
        bit = self.bit_of[number] = self.free.pop() if self.free else 1 << len(self.bit_of)
        if step.needs is None:
            insort(self.adding.setdefault(step.amount, []), (step.op.ret, bit))
            return frontier
        self.showing[bit] = step
        if not step.reads:
            return frontier
        return {
            (state, done | bit if state == step.needs else done, used): None
            for state, done, used in frontier
            if (step.needs - state) * self.direction >= 0
        }

    def _time_out(self, amount: int) -> None:
        self.timed_out[amount] = self.timed_out.get(amount, 0) + 1

    def _return(self, number: int, step: CounterOperation, frontier: Configurations) -> Configurations:
        """Return the configurations in which the operation took effect, and forget its bit."""
        bit = self.bit_of[number]
        after: Configurations = {}
        seen = set(frontier)
        waiting = list(reversed(frontier))
        while waiting:
            if self.beam is not None and len(after) >= 4 * self.beam:
                break
            configuration = waiting.pop()
            state, done, used = configuration
            self._spend(1)
            if done & bit:
                after[state, done & ~bit, used] = None
                continue
            if step.needs is None:
                state, done, used = self._seen(state + step.amount, done | bit, used)
                if not self._is_past(state, done):
                    after[state, done & ~bit, used] = None
            for following in self._answers(configuration):
                if following not in seen and not self._is_past(following[0], following[1]):
                    seen.add(following)
                    waiting.append(following)
        del self.bit_of[number]
        self.free.append(bit)
        if step.needs is None:
            self.adding[step.amount].remove((step.op.ret or 0, bit))
            if not self.adding[step.amount]:
                del self.adding[step.amount]
        else:
            del self.showing[bit]
        if self.beam is None or len(after) <= self.beam:
            return after
        self.forgot = True
        return dict.fromkeys(sorted(after, key=_cost)[: self.beam])

    def _answers(self, configuration: Configuration) -> Iterator[Configuration]:
        """Yield the configurations after one more open operation showed the number."""
        state, done, used = configuration
        tried: set[float] = set()
        for bit, step in self.showing.items():
            if done & bit or step.needs is None or step.needs % 1 or (step.reads and step.needs in tried):
                continue
            if step.reads:
                tried.add(step.needs)
            needed = int(step.needs)
            for done_then, used_then in self._choices(needed - state, done, used):
                then = self._seen(needed, done | done_then, used_then)
                if not step.reads:
                    then = self._seen(needed + step.amount, then[1] | bit, used_then)
                yield then

    def _is_past(self, state: int, done: int) -> bool:
        """Return whether an open operation shows a number that can never come again."""
        return self.direction != 0 and any(
            not done & bit and step.needs is not None and (step.needs - state) * self.direction < 0
            for bit, step in self.showing.items()
        )

    def _seen(self, state: int, done: int, used: Used) -> Configuration:
        """Let every open read that shows `state` take effect."""
        for bit, step in self.showing.items():
            if step.needs == state and step.reads:
                done |= bit
        return state, done, used

    def _choices(self, difference: int, done: int, used: Used) -> Iterator[tuple[int, Used]]:
        """Yield the additions that make up `difference`: a bitset of open ones, and all timed-out ones used by then."""
        assert isinstance(used, tuple)
        if not difference:
            yield 0, used
        left = self._left(used)
        for amount in self.adding:
            if undone := self._undone(amount, done):
                left[amount] = left.get(amount, 0) + len(undone)
        for chosen in self._selections(difference, left):
            bits, more = 0, list[tuple[int, int]]()
            for amount, count in chosen:
                mine = self._undone(amount, done)
                bits |= sum(mine[:count])
                if count > len(mine):
                    more.append((amount, count - len(mine)))
            yield bits, _with(used, more)

    def _subsets(self, done: int, most: int | None = None) -> list[tuple[int, int]]:
        """Return the sets of open additions that may take effect together, as bitsets, each with its sum."""
        subsets = [(0, 0)]
        for amount in self.adding:
            bits = [0]
            for bit in self._undone(amount, done):
                bits.append(bits[-1] | bit)
            subsets = [
                (chosen | more, total + count * amount) for count, more in enumerate(bits) for chosen, total in subsets
            ][:most]
            self._spend(len(subsets))
        return subsets

    def _left(self, used: tuple[tuple[int, int], ...]) -> dict[int, int]:
        """Return how many timed-out additions of each amount are left."""
        spent = dict(used)
        left = {amount: count - spent.get(amount, 0) for amount, count in self.timed_out.items()}
        return {amount: count for amount, count in left.items() if count}

    def _undone(self, amount: int, done: int) -> list[int]:
        return [bit for _, bit in self.adding.get(amount, ()) if not done & bit]

    def _selections(self, difference: int, counts: dict[int, int]) -> Iterator[list[tuple[int, int]]]:
        """Yield (amount, how many) for each way to make up `difference` that uses at least one of `counts`."""
        amounts = sorted(counts, key=lambda amount: (-abs(amount), amount))
        low, high = [0], [0]  # what the amounts from each position on can add up to
        for amount in reversed(amounts):
            low.append(low[-1] + min(0, amount * counts[amount]))
            high.append(high[-1] + max(0, amount * counts[amount]))
        low.reverse()
        high.reverse()
        self._spend(1 + len(amounts))
        both = low[0] < 0 < high[0]
        stack: list[tuple[int, int, list[tuple[int, int]]]] = [(0, difference, [])]
        while stack:
            index, rest, chosen = stack.pop()
            self._spend(1)
            if not rest and (index == len(amounts) or not both):
                if chosen:
                    yield chosen
                continue
            if index == len(amounts) or not low[index] <= rest <= high[index]:
                continue
            amount = amounts[index]
            # rest - count * amount must lie between low and high of the next position
            ends = (rest - low[index + 1], rest - high[index + 1])
            least, most = sorted(ends) if amount > 0 else sorted(-end for end in ends)
            first, last = max(0, -(-least // abs(amount))), min(counts[amount], most // abs(amount))
            for count in range(first, last + 1):  # the most are tried first: small amounts fit later, too
                stack.append((index + 1, rest - count * amount, [*chosen, (amount, count)] if count else chosen))

    def _spend(self, steps: int) -> None:
        self.steps += steps
        if self.steps > self.most:
            raise _OutOfSteps


def _with(used: tuple[tuple[int, int], ...], more: Sequence[tuple[int, int]]) -> Used:
    """Return `used` and some more timed-out additions."""
    if not more:
        return used
    now = dict(used)
    for amount, count in more:
        now[amount] = now.get(amount, 0) + count
    return tuple(sorted(now.items()))


class _Quick(_Search):
    """Keeps a few configurations: those that used the fewest timed-out additions."""

    beam = CONFIGURATIONS

    def _choices(self, difference: int, done: int, used: Used) -> Iterator[tuple[int, Used]]:
        assert isinstance(used, tuple)
        subsets = self._subsets(done, SUBSETS)
        self.forgot |= len(subsets) >= SUBSETS
        subsets.sort(key=lambda subset: abs(difference - subset[1]))
        left = self._left(used)
        found = 0
        for chosen, total in subsets:
            if total == difference:
                yield chosen, used
                found += 1
                continue
            if (difference - total) * self.direction < 0:
                continue
            for more in self._selections(difference - total, left):
                self.forgot = True  # there may be other selections
                yield chosen, _with(used, more)
                found += 1
                break
            if found >= CHOICES:
                self.forgot = True
                return


def _cost(configuration: Configuration) -> int:
    used = configuration[2]
    return sum(abs(amount) * count for amount, count in used) if isinstance(used, tuple) else 0


class _Postponed(_Search):
    """Treats each timed-out addition as if it could be used again: only the possible sums count."""

    nothing_used: Used = 0

    def __init__(self, steps: Sequence[CounterOperation], initial: int, most: int) -> None:
        super().__init__(steps, initial, most)
        self.sums = Sums()

    def _time_out(self, amount: int) -> None:
        super()._time_out(amount)
        self.sums.add(amount)

    def _choices(self, difference: int, done: int, used: Used) -> Iterator[tuple[int, Used]]:
        assert isinstance(used, int)
        for chosen, total in self._subsets(done):
            extra = difference - total
            if extra in self.sums and used + extra in self.sums:
                yield chosen, used + extra
