"""Partners with the habits of real clients. Each knows only what the server has answered."""

import itertools
import random
import time
from dataclasses import dataclass

from support.ftp_cluster import FtpUser

# The automation's `--after`, in seconds.
WAIT = 2
SERIALS = itertools.count(1)


@dataclass
class Sent:
    """A file that the server has acknowledged under its final name. No other file has its content."""

    path: str
    content: bytes
    is_withdrawn: bool = False


class Partner(FtpUser):
    def __init__(self, cluster, store, scratch, **fields):
        super().__init__(cluster, store, **fields)
        self.scratch = scratch
        self.sent = []
        self.client().mkdir("in")
        self.leave()

    def content(self):
        return f"order {next(SERIALS)} of {self.name}\n".encode() * random.choice([1, 10, 5_000])

    def finished(self, path, content, **more):
        self.sent.append(Sent(path, content, **more))

    def sends_data_and_marker(self):
        """OpenSSH's `sftp` sends a large file, and then a small one that says that it is complete."""
        stem = f"in/d{next(SERIALS)}"
        files = {f"{stem}.csv": self.content() + bytes(2_000_000), f"{stem}.done": f"{stem} is done".encode()}

        script = []
        for at, (path, content) in enumerate(files.items()):
            (self.scratch / str(at)).write_bytes(content)
            script.append(f"put {self.scratch / str(at)} {path}")
            self.finished(path, content)
        self.cluster.sftp(self.name, "\n".join(script))

    def reuses_one_name(self):
        client = self.client()
        for _ in range(2):
            content = self.content()
            client.write("in/orders.csv", content)
            self.finished("in/orders.csv", content)

    def renames_over_the_old_file(self):
        """rclone uploads under a temporary name, and renames that over the old file."""
        client = self.client()
        for _ in range(2):
            content = self.content()
            client.write("in/stock.csv.102ef2f1.partial", content)
            client.posix_rename("in/stock.csv.102ef2f1.partial", "in/stock.csv")
            self.finished("in/stock.csv", content)

    def removes_the_old_file_first(self):
        """WinSCP uploads under a temporary name, removes the old file, and renames."""
        client = self.client()
        for _ in range(2):
            content = self.content()
            client.write("in/items.csv.filepart", content)
            try:
                client.remove("in/items.csv")
            except FileNotFoundError:
                pass
            client.rename("in/items.csv.filepart", "in/items.csv")
            self.finished("in/items.csv", content)

    def reserves_the_name_and_writes_slowly(self):
        """`touch` over sshfs, and then a program that writes for longer than the automation waits."""
        path = f"in/t{next(SERIALS)}.csv"
        content = self.content()
        client = self.client()
        client.write(path, b"")

        file = client.open(path, random.choice("wa"), 0)
        file.write(content[:5])
        time.sleep(WAIT + 1)
        file.write(content[5:])
        client.finish(file)
        self.finished(path, content)

    def stages_a_batch(self):
        folder = f"batch{next(SERIALS)}"
        staging = random.choice([f"in/.{folder}", f"in/{folder}.tmp"])
        files = {name: self.content() for name in ["z.csv", "m.csv", "a.done"]}

        client = self.client()
        client.mkdir(staging)
        for name, content in files.items():
            client.write(f"{staging}/{name}", content)
        client.rename(staging, f"in/{folder}")

        for name, content in files.items():
            self.finished(f"in/{folder}/{name}", content)

    def loses_the_connection(self):
        client = self.client()
        file = client.open(f"in/cut{next(SERIALS)}.csv", "w", 0)
        file.write(self.content())
        client.leave()

    def takes_a_file_back(self):
        path = f"in/wrong{next(SERIALS)}.csv"
        content = self.content()
        client = self.client()
        client.write(path, content)
        client.remove(path)
        self.finished(path, content, is_withdrawn=True)


HABITS = [
    Partner.sends_data_and_marker,
    Partner.reuses_one_name,
    Partner.renames_over_the_old_file,
    Partner.removes_the_old_file_first,
    Partner.reserves_the_name_and_writes_slowly,
    Partner.stages_a_batch,
    Partner.loses_the_connection,
    Partner.takes_a_file_back,
]
