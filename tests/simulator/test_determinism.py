"""A core must answer the same alone and in a batch."""

from typing import Any

from primary_core import HELLO, Primary

from capsize.simulator.determinism import execute_twice
from capsize.simulator.drivers.core import about_from
from capsize.simulator.run import Run
from capsize.simulator.settings import Load, Settings


class ByLengthOfId(Primary):
    """Its timer depends on how long its id is, as the scheduler of a runtime with a garbage collector may."""

    def _answer(self, number: int, now: int, word: str, *given: Any) -> dict[str, Any]:
        answer = super()._answer(number, now, word, *given)
        return answer | {"wake": 10**9 + len(str(number))} if word == "boot" else answer


def difference(core: type[Primary], *, other_ids: bool = True) -> str | None:
    settings = Settings(1, 3, 0.5, load=Load(2, 20.0))
    return execute_twice(core, [lambda handle: Run(settings, about_from(HELLO), handle=handle)], other_ids=other_ids)


def test_a_core_whose_answers_depend_on_its_ids_repeats_only_with_the_same_ids() -> None:
    assert difference(Primary) is None
    assert difference(ByLengthOfId, other_ids=False) is None
    assert "wake" in difference(ByLengthOfId)
