"""Decides whether the stored files follow from what the clients were told.

Each upload has its own content. A round is a few operations on names that no other round uses. It is right if some
order of its operations leaves exactly the stored files. So each acknowledged file exists once, unless an operation has
replaced or removed it.
"""

import enum
from dataclasses import dataclass


class Outcome(enum.Enum):
    ACKNOWLEDGED = "took effect between its start and its end"
    REFUSED = "had no effect"
    UNKNOWN = "took effect at any time after its start, or never"


@dataclass(frozen=True)
class Operation:
    verb: str
    name: str
    # The digest of an upload, or the target of a rename.
    argument: str | None
    start: float
    end: float
    outcome: Outcome
    note: str = ""

    def names(self):
        return {self.name, self.argument} if "rename" in self.verb else {self.name}

    def __str__(self):
        what = f"{self.verb} {self.name} {self.argument or ''}"
        return f"{self.start:.2f} to {self.end:.2f}: {what} {self.outcome.name} {self.note}"


def apply(operation, files):
    """Returns the files after an operation, or None if it cannot succeed."""
    if operation.verb == "upload":
        return files | {operation.name: operation.argument}
    if operation.name not in files:
        return None
    if operation.verb == "rename" and operation.argument in files:
        return None

    after = dict(files)
    content = after.pop(operation.name)
    if operation.verb != "remove":
        after[operation.argument] = content
    return after


def can_reach(files, operations, stored):
    owed = [operation for operation in operations if operation.outcome is Outcome.ACKNOWLEDGED]
    if not owed and files == stored:
        return True

    for operation in operations:
        if operation.outcome is Outcome.REFUSED or any(other.end < operation.start for other in owed):
            continue
        after = apply(operation, files)
        rest = [other for other in operations if other is not operation]
        if after is not None and can_reach(after, rest, stored):
            return True
    return False


def check_files(rounds, stored):
    """Returns the violations. `stored` maps each name on the server to the digest of its content."""
    violations = []
    unclaimed = dict(stored)
    for operations in rounds:
        names = {name for operation in operations for name in operation.names()}
        found = {name: unclaimed.pop(name) for name in names if name in unclaimed}
        if not can_reach({}, operations, found):
            violations.append("\n  ".join([f"no order of these operations leaves {found}", *map(str, operations)]))

    return violations + [f"no client made {name}" for name in unclaimed]


def check_quota(samples, max_bytes, max_files):
    """Returns the violations. Each sample maps the names on the server to their sizes."""
    over = [sizes for sizes in samples if sum(sizes.values()) > max_bytes or len(sizes) > max_files]
    return [f"{sum(sizes.values())} bytes in {len(sizes)} files exceed the quota" for sizes in over]
