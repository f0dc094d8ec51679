"""Partners with the habits of real clients. Each knows only what the server has answered."""

import itertools
import random
import time
from dataclasses import dataclass

import upload_habits
from support.ftp_cluster import FtpUser

# The automation's `--after`, in seconds.
WAIT = 2
SERIALS = itertools.count(1)
# Partners send this again and again, so that no content tells the files apart.
STANDING_ORDER = b"the same as ever\n" * 100


@dataclass
class Sent:
    """A file that the server has acknowledged under its final name."""

    path: str
    content: bytes
    is_withdrawn: bool = False


class Partner(FtpUser):
    def __init__(self, cluster, store, scratch, **fields):
        super().__init__(cluster, store, **fields)
        self.scratch = scratch
        self.sent = []
        # The names that a busy machine has left empty for longer than `WAIT`. Such an empty file may arrive too.
        self.left_empty = []
        self.client().mkdir("in")
        self.leave()

    def content(self):
        if random.random() < 0.3:
            return STANDING_ORDER
        return f"order {next(SERIALS)} of {self.name}\n".encode() * random.choice([1, 10, 5_000])

    def send(self, habit, path, content):
        habit(self, path, content)
        self.sent.append(Sent(path, content))

    def send_versions(self, habit, path):
        for _ in range(2):
            self.send(habit, path, self.content())

    def put_all(self, folders, files):
        """Sends files in one session of OpenSSH's `sftp`."""
        script = [f"mkdir {folder}" for folder in folders]
        for at, (path, content) in enumerate(files.items()):
            (self.scratch / str(at)).write_bytes(content)
            script.append(f"put {self.scratch / str(at)} {path}")
            self.sent.append(Sent(path, content))
        self.cluster.sftp(self.name, "\n".join(script))

    def sends_data_and_marker(self):
        stem = f"in/d{next(SERIALS)}"
        self.put_all([], {f"{stem}.csv": self.content() + bytes(2_000_000), f"{stem}.done": b"done"})

    def sends_a_folder_and_marker(self):
        top = f"in/tree{next(SERIALS)}"
        folders = [top, f"{top}/deep"]
        files = {f"{random.choice(folders)}/f{at}.csv": self.content() for at in range(6)}
        self.put_all(folders, files | {f"{top}.done": b""})

    def stages_a_batch(self):
        folder = f"batch{next(SERIALS)}"
        staging = random.choice([f"in/.{folder}", f"in/{folder}.tmp"])
        files = {name: self.content() for name in ["z.csv", "data/y.csv", "data/m.csv"]} | {"_SUCCESS": b""}

        client = self.client()
        client.mkdir(staging)
        client.mkdir(f"{staging}/data")
        for name, content in files.items():
            client.write(f"{staging}/{name}", content)
        client.rename(staging, f"in/{folder}")

        self.sent += [Sent(f"in/{folder}/{name}", content) for name, content in files.items()]

    def reuses_one_name(self):
        self.send_versions(random.choice([upload_habits.writes, upload_habits.syncs_and_closes]), "in/orders.csv")

    def renames_over_the_old_file(self):
        self.send_versions(upload_habits.renames_over_the_old_file, "in/stock.csv")

    def removes_the_old_file_first(self):
        self.send_versions(upload_habits.removes_the_old_file_first, "in/items.csv")

    def sends_as_spring_integration(self):
        self.send_versions(upload_habits.sends_as_spring_integration, "in/spring.csv")

    def reserves_the_name_and_writes_slowly(self):
        path, content = f"in/t{next(SERIALS)}.csv", self.content()
        began = time.monotonic()

        def pause():
            if time.monotonic() - began > WAIT:
                self.left_empty.append(path)
            time.sleep(WAIT + 1)

        upload_habits.reserves_the_name(self, path, content, pause)
        self.sent.append(Sent(path, content))

    def loses_the_connection(self):
        upload_habits.is_cut(self, f"in/cut{next(SERIALS)}.csv", self.content())

    def syncs_and_loses_the_connection(self):
        upload_habits.syncs_and_is_cut(self, f"in/half{next(SERIALS)}.csv", self.content())

    def takes_a_file_back(self):
        path, content = f"in/wrong{next(SERIALS)}.csv", self.content()
        client = self.client()
        client.write(path, content)
        client.remove(path)
        self.sent.append(Sent(path, content, is_withdrawn=True))


HABITS = [
    Partner.sends_data_and_marker,
    Partner.sends_a_folder_and_marker,
    Partner.stages_a_batch,
    Partner.reuses_one_name,
    Partner.renames_over_the_old_file,
    Partner.removes_the_old_file_first,
    Partner.sends_as_spring_integration,
    Partner.reserves_the_name_and_writes_slowly,
    Partner.loses_the_connection,
    Partner.syncs_and_loses_the_connection,
    Partner.takes_a_file_back,
]
