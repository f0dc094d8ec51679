"""Random tables of users. The generator records what each column means, so no judge has to guess from a name."""

import base64
import csv
import hashlib
import random
import string
from collections import Counter

from databases import Sqlite, insert

ALPHABETS = [string.ascii_lowercase, "абвгдежзиклмнопрст", "αβγδεζηθικλμ", "开关停用启账户锁定", "ابتثجحخدذر"]
NAMED_AS_STATES = ["estado", "状態", "-l'état"]
STATE_NAMES = [*NAMED_AS_STATES, "access", "tila", "durum", "last_word", "plan_id", "created_as", "a, b"]
STATES = [("ACTIVO", "INACTIVO"), ("full", "read-only"), ("有効", "無効"), ("सक्रिय", "निष्क्रिय"), ("7", "12")]
START_NAMES = ["valid_from", "LockoutEnd", "locked_until", "gesperrt_bis", "gültig_ab", "ban_expires", "desde"]
SECRET_NAMES = ["old_password", "Kennwort", "contraseña", "пароль", "密码", "api_token", "PIN"]
PASSWORD = "the password of all rows"


class Table:
    """Its first user is closed by the column `state`."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.users = [f"t{seed}-{at}" for at in range(self.random.choice([3, 4, 9, 40]))]
        self.unused = {}
        self.secrets = set()

        self.open, closed = self.random.choice([*STATES, (self.word(), self.word())])
        states = [closed, self.open, *(self.random.choice([self.open, closed]) for _ in self.users[2:])]
        self.state = self.add(self.name(STATE_NAMES), states)
        self.counts = Counter(states)

        self.add(self.name(["cancelled_at", "baja"]), self.only_first("2020-02-03"))
        self.start = self.add(self.name([*START_NAMES, f"{self.word()}_until"]), self.only_first("2098-02-03"))
        for _ in range(4):
            self.plant_secrets()

    def word(self):
        return "".join(self.random.choices(self.random.choice(ALPHABETS), k=self.random.randint(7, 10)))

    def name(self, usual):
        return self.random.choice([self.random.choice(usual), self.word()])

    def only_first(self, value):
        return [value] + [""] * (len(self.users) - 1)

    def add(self, name, cells):
        self.unused[name] = cells
        return name

    def encoded(self):
        """Returns what a hash or a token of an unknown kind looks like."""
        encode = self.random.choice([base64.b64encode, base64.urlsafe_b64encode, base64.b32encode, base64.b16encode])
        return encode(self.random.randbytes(self.random.randint(16, 70))).decode()

    def plant_secrets(self):
        makers = [self.word, self.encoded, lambda: f"{self.word()}7!", lambda: str(self.random.randint(10**5, 10**8))]
        make = self.random.choice(makers)
        name = self.name(SECRET_NAMES)
        spreads = [[make() for _ in self.users], [make()] * len(self.users), self.only_first(make())]
        spreads.append(self.random.choices([make(), make()], k=len(self.users)))

        self.add(name, self.random.choice(spreads))
        self.secrets.update(filter(None, self.unused[name]))

    def write(self, folder):
        digest = "{SHA256}" + hashlib.sha256(PASSWORD.encode()).hexdigest()
        columns = [("login", self.users), ("password", [digest] * len(self.users)), *self.unused.items()]
        self.random.shuffle(columns)
        rows = [{name: cells[at] for name, cells in columns} for at in range(len(self.users))]
        return self.random.choice([as_csv, as_sqlite])(folder, rows)


def as_csv(folder, rows):
    """Writes the rows, and returns the words that name them to the import."""
    with (folder / "old.csv").open("w") as file:
        csv.writer(file).writerows([rows[0].keys(), *(row.values() for row in rows)])
    return ["csv", folder / "old.csv"]


def as_sqlite(folder, rows):
    columns = ", ".join(f'"{name}" text' for name in rows[0])
    return from_script(folder, f"CREATE TABLE t ({columns});" + "".join(insert("t", row) for row in rows))


def from_script(folder, script):
    database = Sqlite(folder)
    database.start()
    database.sql(script)
    (folder / "old.url").write_text(database.url)
    return ["sql", "--url-file", folder / "old.url", "--table", "t"]
