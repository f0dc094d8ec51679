"""Teams of clients that race for the same names through the balancer, round after round."""

import random
import threading

from actors import Office, OpenSsh, Paramiko
from balancer import BALANCER
from checker import Outcome
from history import FILE_BYTES, perform, race
from support.processes import soon

VERBS = ["upload", "rename", "posix_rename", "remove"]
QUOTA_FILES = 6
QUOTA_BYTES = 4 * FILE_BYTES + 100
# The balancer picks the node with the fewest connections. Logins in a row therefore spread a team over all nodes.
LOGINS = threading.Lock()


class Team:
    """Three clients of one user."""

    kinds = (OpenSsh, Paramiko, OpenSsh)
    # How long a round takes, in short rounds.
    round_length = 1

    def __init__(self, bed, *options):
        self.server = bed.server
        self.user = bed.add_user(*options)
        self.random = random.Random(random.random())
        self.rounds = []
        self.clients = []
        self.must_log_in = True
        self.must_stop = False

    def work(self):
        try:
            while not self.must_stop:
                if self.must_log_in:
                    self.log_in()
                self.random.shuffle(self.clients)
                self.rounds.append(self.play(f"r{len(self.rounds)}"))
                if any(one.outcome is Outcome.UNKNOWN for one in self.rounds[-1]):
                    self.must_log_in = True
        finally:
            self.leave()

    def log_in(self):
        self.must_log_in = False
        with LOGINS:
            self.leave()
            for kind in self.kinds:
                soon(BALANCER.has_a_node, 400)
                self.clients.append(soon(lambda kind=kind: kind(self.user, BALANCER.address), 400))

    def leave(self):
        while self.clients:
            self.clients.pop().close()

    def steps(self, name, targets, spread):
        """Returns a random step for each client. They start within `spread` seconds."""
        steps = []
        for client, target in zip(self.clients, targets, strict=True):
            verb = self.random.choices(VERBS, [3, 3, 2, 1])[0]
            delay = 0 if verb == "upload" else self.random.uniform(0, spread)
            steps.append((delay, client, verb, name, target if "rename" in verb else None))
        return steps


class OfficeTeam(Team):
    """The back office delivers a third of the files, and tries to collect another third."""

    def __init__(self, bed):
        super().__init__(bed)
        self.office = Office(bed.server, self.user)

    def play(self, name):
        turn = len(self.rounds) % 3
        first = perform(self.office if turn == 0 else self.clients[0], "upload", name)
        spread = min(first.end - first.start, 2)

        steps = self.steps(name, [f"{name}-{suffix}" for suffix in "aab"], spread)
        if turn == 1:
            steps.append((self.random.uniform(0, spread), self.office, "posix_rename", name, f"{name}-collected"))
        return [first, *race(*steps)]


class QuotaTeam(Team):
    """The home stays nearly full, so the nodes compete for its last room."""

    kinds = (Paramiko, OpenSsh, Paramiko)
    round_length = 3

    def __init__(self, bed):
        super().__init__(bed, "--quota-size", f"{QUOTA_BYTES}B", "--quota-files", QUOTA_FILES)
        self.samples = [{}]

    def play(self, name):
        # Only this team's clients change the home, so it is at rest for each sample.
        for old in sorted(filter(lambda old: old.startswith("r"), self.samples[-1]), key=round_of)[:-2]:
            self.rounds[round_of(old)].append(perform(self.clients[0], "remove", old))

        names = [name, f"{name}-a", f"{name}-b"]
        operations = race(*[(0, client, "upload", own) for client, own in zip(self.clients, names, strict=True)])
        self.sample()
        operations += race(*self.steps(name, [f"{name}-{suffix}" for suffix in "abc"], 0.5))
        self.sample()
        return operations

    def sample(self):
        self.samples.append(self.server.sizes(f"/files/{self.user}"))


def round_of(name):
    return int(name[1:].split("-")[0])
