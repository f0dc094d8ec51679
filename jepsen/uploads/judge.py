"""Checks a run. It passes if no byte is lost, and one of the mirror's orders explains every event."""

from dataclasses import dataclass

from losses import Losses
from mirror import Mirror
from reference import Reference
from steps import QUESTIONS, Case, Event, show
from waivers import is_refused_resume, waiver_for


@dataclass(frozen=True)
class Violation:
    statement: str
    # The run up to the first event that no order explains.
    events: list[Event]
    expected: str

    @property
    def kind(self) -> str:
        """What shrinking must preserve."""
        last = self.events[-1]
        return f"{self.statement}, at {'a cut' if last.step.cut_sessions() else last.step.verb} {last.answer.reason}"

    def __str__(self) -> str:
        lines = [f"broken promise: {self.kind}"]
        for before, event in zip([None, *self.events], self.events):
            files = "" if before and before.stored == event.stored else show(event.stored)
            kept = f", kept {list(event.parts)}" if event.parts else ""
            lines.append(f"  {event.step!s:36} {event.answer}{kept}  {files}".rstrip())
        return "\n".join([*lines, f"  expected: {self.expected}"])


class Choices:
    """Walks through all combinations of choices, depth first."""

    def __init__(self) -> None:
        self.planned: list[int] = []
        self.made: list[tuple[int, int]] = []

    def choose(self, count: int) -> int:
        choice = self.planned.pop(0) if self.planned else 0
        self.made.append((choice, count))
        return choice

    def advance(self) -> bool:
        while self.made:
            choice, count = self.made.pop()
            if choice + 1 < count:
                self.planned = [earlier for earlier, _ in self.made] + [choice + 1]
                self.made = []
                return True
        return False


def judge(case: Case, events: list[Event], reference: Reference, scratch: Reference) -> Violation | None:
    """Returns a loss, or else the violation of the order that explains most events."""
    if violation := first_loss(case, events) or first_change_after_failure(events):
        return violation

    choices, violations = Choices(), []
    while violation := first_violation(events, Mirror(case, reference, scratch, choices.choose)):
        violations.append(violation)
        if not choices.advance():
            return max(violations, key=lambda one: len(one.events))
    return None


def first_loss(case: Case, events: list[Event]) -> Violation | None:
    losses = Losses(case)
    for count, event in enumerate(events, 1):
        if write := losses.apply(event):
            return Violation("no loss", events[:count], f"a file with {show(write.letter * write.size)}, or a refusal")
    return None


def first_change_after_failure(events: list[Event]) -> Violation | None:
    """A write or a size after a refused write would leave zeros in the place of the refused bytes."""
    failed = set()
    for count, event in enumerate(events, 1):
        step = event.step
        if event.answer.ok and step.handle in failed and step.verb in ["write", "ftruncate"]:
            return Violation("success (a change follows a refused write)", events[:count], "a refusal")
        if not event.answer.ok and step.verb == "write":
            failed.add(step.handle)
    return None


def first_violation(events: list[Event], mirror: Mirror) -> Violation | None:
    is_calm = False
    for count, event in enumerate(events, 1):
        step, run = event.step, events[:count]
        is_calm |= step.verb == "calm"
        is_waived = not (is_calm and step.handle) and waiver_for(event, mirror)
        if joins_versions(event, mirror):
            return Violation("success (two versions are joined)", run, "a refusal")
        if event.answer.ok and is_refused_resume(step, mirror):
            return Violation("success (the default mode resumes)", run, "a refusal")

        before = mirror.stored
        expected = mirror.apply(event)
        if event.stored != mirror.stored:
            return Violation("readers" if mirror.stored == before else "success", run, show(mirror.stored))

        if event.answer != expected and not is_waived:
            statement = "readers" if step.verb in QUESTIONS else "success"
            return Violation(statement if event.answer.ok else "progress", run, str(expected))
    return None


def joins_versions(event: Event, mirror: Mirror) -> bool:
    """Whether a resume goes on from other bytes than those of its user's unfinished upload."""
    step = event.step
    if step.verb != "write" or not event.answer.ok:
        return False

    upload = mirror.uploads[step.handle]
    is_first = upload.start is None and not upload.is_whole and len(upload.handles) == 1
    if not is_first or not (upload.has("append") or step.offset > 0):
        return False

    if upload.promised_size is not None and upload.promised_size != len(upload.beginning):
        return True

    is_still_guarded = upload.was_guarded and any(one.guards_name for one in upload.earlier)
    is_guarded = upload.promised_size is not None or is_still_guarded
    return (is_guarded or upload.follows_noted_cut) and upload.replaces and not upload.continues
