"""Makes a sequence from a seed: jobs of real clients and random requests, interleaved and cut."""

import itertools
import random

from steps import PORTAL, Case, Step, is_ftp

# The requests of real clients. `+` stands for some writes in a row, and `0+` for such writes from offset 0.
SFTP_WHOLE = {
    "sftp put, curl, PuTTY, JSch": "open write,creat,trunc; 0+; close",
    "sftp put -f": "open write,creat,trunc; 0+; fsync; close",
    "lftp put": "open write,creat,trunc; 0+; fchmod; close",
    "scp": "stat; open write,creat; 0+; ftruncate next; close",
}
SFTP_RESUME = {
    "sftp reput, curl 7 -C -": "stat; open write,creat,append; +; close",
    "lftp put -c, JSch's resume and append": "stat; open write,creat; +; close",
    "curl 8 -C -": "stat; open write; +; close",
    "PuTTY reput, FileZilla": "open write; fstat; +; close",
}
SFTP_LOGS = {
    "curl -a": "open write,creat,append; 0+; close",
    "a log on sshfs": "lstat; open write,creat,append; +; fsync; +; close",
}
# The flags stand for STOR (trunc), APPE (append), and REST with STOR (neither).
FTP_WHOLE = {"STOR": "open write,creat,trunc; 0+; close"}
FTP_RESUME = {"curl -C -": "stat; open write,creat,append; +; close", "lftp put -c": "stat; open write; +; close"}
FTP_LOGS = {"APPE": "open write,creat,append; 0+; close"}

NAMES = ["a", "b", "d/c"]


class Generator:
    def __init__(self, storage: str, seed: int) -> None:
        self.storage = storage
        self.random = random.Random(f"{storage} {seed}")
        self.handles = (f"h{number}" for number in itertools.count(1))
        self.favourite = self.random.choice(["a", "d/c"])
        self.sessions = self.random.choice(["AAAB", "AABBC", "AABBC", "ABCFFG"])
        # The larger unit crosses the blocks of encryption.
        self.unit_bytes = self.random.choice([1, 1, 1, 1, 9000])
        self.can_kill = self.chance(0.3)

    def case(self) -> Case:
        lines = ["A mkdir d"]
        for name in NAMES:
            if self.chance(0.5 if name == self.favourite else 0.2):
                lines += self.expand("A", name, "open write,creat,trunc; 0+; close")

        for _ in range(self.random.randint(1, 3)):
            lines += self.interleave([self.job() for _ in range(self.random.randint(1, 3))])

        last = self.random.choice(self.sessions)
        ending = ["A calm", *self.client(last, self.favourite, SFTP_WHOLE, FTP_WHOLE), f"{last} get {self.favourite}"]
        quota_bytes = self.random.randint(8, 30) * self.unit_bytes if self.chance(0.2) else 0
        if self.chance(0.3):
            download = self.expand(self.random.choice("BC"), self.favourite, "open read; read; close")
            lines = self.interleave([lines, download])
        if self.chance(0.6):
            lines += self.retries()
        if self.chance(0.4):
            lines = self.interleave([lines, self.selections()])
        return Case(self.storage, quota_bytes, tuple(map(Step.parse, lines + ending)), is_resumable=self.chance(0.5))

    def selections(self) -> list[str]:
        """The owner fetches the file in an archive, moves it to the other folder, or removes it."""
        name = self.favourite
        moved = {"a": "d/a", "d/c": "c"}[name]
        requests = [f"get {name}", f"rename {name} {moved}", f"rename {moved} {name}", f"remove {name}"]
        return [f"{PORTAL} {request}" for request in self.random.choices(requests, [4, 1, 1, 1], k=4)]

    def retries(self) -> list[str]:
        """An upload is cut just before its close. Its user resumes it, maybe beside other jobs."""
        first, second, third = self.random.choices(self.sessions.replace("C", ""), k=3)
        lines = [*self.client(first, self.favourite, SFTP_WHOLE, FTP_WHOLE)[:-1], self.cut(first, 0.85)]

        resume, rival = (self.client(session, self.favourite, SFTP_RESUME, FTP_RESUME) for session in [second, third])
        others = [job for job in [rival, self.job(), [self.path_request(third)]] if self.chance(0.4)]
        retry = self.interleave([resume, *others])

        if self.chance(0.3):
            lines = self.overtaken(first, lines)
        return lines + retry

    def overtaken(self, session: str, cut_upload: list[str]) -> list[str]:
        """Another user stores a file at the upload's name, before or after its cut. That file may be collected."""
        removal = f"C remove {self.favourite}"
        arrival = self.client("C", self.favourite, SFTP_WHOLE, FTP_WHOLE)
        if self.chance(0.4):
            arrival.append(removal)

        start = [removal] if self.chance(0.7) else []
        if self.chance(0.5):
            return start + cut_upload + arrival
        return [*start, *cut_upload[:-1], f"{session} pause", *arrival, cut_upload[-1]]

    def interleave(self, jobs: list[list[str]]) -> list[str]:
        turns = [job for job in jobs for _ in job]
        self.random.shuffle(turns)
        return [job.pop(0) for job in turns]

    def job(self) -> list[str]:
        session, name = self.random.choice(self.sessions), self.name()
        if self.chance(0.35):
            return [self.path_request(session) for _ in range(self.random.randint(1, 4))]

        if self.chance(0.35) and not is_ftp(session):
            lines = self.random_upload(session, name)
        else:
            kinds = [(SFTP_WHOLE, FTP_WHOLE), (SFTP_RESUME, FTP_RESUME), (SFTP_LOGS, FTP_LOGS)]
            lines = self.client(session, name, *self.random.choices(kinds, [3, 1, 2])[0])

        while self.chance(0.35):
            retry = self.random.choice(self.sessions)
            del lines[-self.random.randint(1, 3) :]
            lines.append(self.cut(session))
            if self.chance(0.3):
                break
            lines += self.client(retry, name, SFTP_RESUME, FTP_RESUME)
            session = retry
        return lines

    def cut(self, session: str, late_odds: float = 0.6) -> str:
        late = "late-" if self.chance(late_odds) else ""
        if self.can_kill and session in Step(session, "kill").cut_sessions():
            self.can_kill = False
            return f"{session} {late}kill"
        return f"{session} {late}cut"

    def client(self, session: str, name: str, sftp: dict[str, str], ftp: dict[str, str]) -> list[str]:
        patterns = ftp if is_ftp(session) else sftp
        return self.expand(session, name, self.random.choice(list(patterns.values())))

    def random_upload(self, session: str, name: str) -> list[str]:
        odds = {"read": 0.3, "write": 1, "creat": 0.8, "append": 0.2, "trunc": 0.3, "excl": 0.15}
        flags = [flag for flag, odd in odds.items() if self.chance(odd)]
        if "excl" in flags and "creat" not in flags:  # POSIX leaves this undefined.
            flags.remove("excl")

        requests = ["open " + ",".join(flags)]
        for _ in range(self.random.randint(0, 4)):
            writes = ["0+", "+", f"write {self.size()} {self.size()}", f"ftruncate {self.size()}", "ftruncate 0"]
            others = ["read" if "read" in flags else "fstat", "fstat", "fchmod", "fsync", "pause", "path", "path"]
            requests.append(self.random.choice(writes if self.chance(0.55) else others))
        return self.expand(session, name, "; ".join([*requests, "close"]))

    def expand(self, session: str, name: str, pattern: str) -> list[str]:
        handle, lines = next(self.handles), []
        for request in pattern.split("; "):
            verb, _, rest = request.partition(" ")
            match verb:
                case "+" | "0+":
                    offsets = [verb[:-1] or "next", "next"][: self.random.randint(1, 2)]
                    lines += [f"{session} write {handle} {offset} {self.size()}" for offset in offsets]
                case "open":
                    lines.append(f"{session} open {handle} {name} {rest}")
                case "stat" | "lstat":
                    lines.append(f"{session} {verb} {name}")
                case "path":
                    lines.append(self.path_request(session))
                case "pause":
                    lines.append(f"{session} pause")
                case _:
                    lines.append(f"{session} {verb} {handle} {rest}")
        return lines

    def path_request(self, session: str) -> str:
        name = self.name()
        requests = [f"stat {name}", f"get {name}", f"remove {name}"]
        if is_ftp(session):
            return f"{session} {self.random.choice(requests)}"

        pair = " ".join(self.random.sample([name, self.random.choice([one for one in NAMES if one != name])], 2))
        folder = "d" if "/" in name else "."
        requests += [f"lstat {name}", f"list {folder}", f"rename {pair}", f"posix-rename {pair}", "rmdir d"]
        rare = [f"chmod {name}", f"truncate {name} {self.size()}", f"mkdir {name}", f"rmdir {name}", "mkdir d"]
        if self.storage != "s3":
            rare += [f"link {pair}", self.random.choice(["symlink a b", "symlink b a"]), "rename d e"]
        return f"{session} {self.random.choice(2 * requests + rare)}"

    def name(self) -> str:
        return self.favourite if self.chance(0.85) else self.random.choice(NAMES)

    def size(self) -> int:
        return self.random.randint(1, 9) * self.unit_bytes

    def chance(self, odds: float) -> bool:
        return self.random.random() < odds
