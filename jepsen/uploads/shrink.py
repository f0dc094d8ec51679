"""Shrinks a failing sequence. Each round runs all of its candidates at once."""

from collections.abc import Callable
from dataclasses import replace
from itertools import accumulate
from operator import or_

from judge import Violation
from steps import Case

Check = Callable[[list[Case]], list[Violation | None]]


def shrink(case: Case, violation: Violation, check: Check) -> tuple[Case, Violation]:
    """Returns a sequence that fails in the same way, and from which no single step can go."""
    case = replace(case, steps=case.steps[: violation.events[-1].number + 1])

    def failing(removals: list[frozenset[int]]) -> dict[frozenset[int], Violation]:
        results = zip(removals, check([without(case, removal) for removal in removals]), strict=True)
        return {removal: found for removal, found in results if found and found.kind == violation.kind}

    while found := failing([step_with_its_requests(case, number) for number in range(len(case.steps) - 1)]):
        found |= failing([union for union in set(accumulate(found, or_)) if union not in found])
        largest = max(found, key=len)
        case, violation = without(case, largest), found[largest]
    return case, violation


def step_with_its_requests(case: Case, number: int) -> frozenset[int]:
    step = case.steps[number]
    if step.verb != "open":
        return frozenset([number])
    return frozenset(index for index, other in enumerate(case.steps) if other.handle == step.handle)


def without(case: Case, numbers: frozenset[int]) -> Case:
    return replace(case, steps=tuple(step for number, step in enumerate(case.steps) if number not in numbers))
