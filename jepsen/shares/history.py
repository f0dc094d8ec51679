"""Records what actors do in one home, and gives it to the checker."""

import hashlib
import time
import uuid

from actors import Lost, Refused
from checker import Operation, Outcome, check_files
from machines import BED, each
from support.processes import soon

FILE_BYTES = 8192


def perform(actor, verb, name, target=None):
    argument = target
    rest = [target] if target else []
    if verb == "upload":
        data = uuid.uuid4().hex.encode() * (FILE_BYTES // 32)
        argument = hashlib.md5(data).hexdigest()
        rest = [data]

    start = time.time()
    outcome = Outcome.ACKNOWLEDGED
    note = type(actor).__name__
    try:
        getattr(actor, verb)(name, *rest)
    except (Refused, Lost) as error:
        outcome = Outcome.REFUSED if isinstance(error, Refused) else Outcome.UNKNOWN
        note += f": {error}"
    return Operation(verb, name, argument, start, time.time(), outcome, note)


def race(*steps):
    """Performs steps side by side. A step is a delay in seconds, followed by the arguments of `perform`."""

    def later(step):
        time.sleep(step[0])
        return perform(*step[1:])

    return each(steps, later)


def acknowledged(rounds):
    return [one for operations in rounds for one in operations if one.outcome is Outcome.ACKNOWLEDGED]


def assert_explained(server, user, rounds, seconds=10):
    """Asserts that the server's own disk holds the right files. Clients and nodes get `seconds` to tidy up."""

    def check():
        violations = check_files(rounds, server.digests(f"/files/{user}"))
        assert not violations, f"broken promise P5 in the home of {user}: " + "\n".join(violations)

    (BED / f"history-{user}.log").write_text("\n\n".join("\n".join(map(str, one)) for one in rounds))
    soon(check, seconds)
