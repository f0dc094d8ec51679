"""Real databases for the import tests: a SQLite file, and PostgreSQL and MariaDB on loopback."""

import contextlib
import json
import os
import shutil
import signal
import sqlite3
import tempfile
from pathlib import Path

from support.processes import Processes, free_port, run, soon

NOBODY = 65534


def literal(value):
    if value is None:
        return "NULL"
    text = value if isinstance(value, str) else json.dumps(value)
    return "'" + text.replace("'", "''") + "'"


def insert(table, row):
    columns = ", ".join(f'"{name}"' for name in row)
    return f'INSERT INTO "{table}" ({columns}) VALUES ({", ".join(map(literal, row.values()))});'


class Sqlite(Processes):
    def start(self):
        self.url = f"sqlite:{self.folder}/old.db"

    def sql(self, script):
        with contextlib.closing(sqlite3.connect(self.folder / "old.db")) as connection:
            connection.executescript(f"BEGIN; {script}; COMMIT")


class Server(Processes):
    script = address = ""

    def start(self):
        # PostgreSQL does not run as root, and no other user can enter pytest's folders.
        self.data, self.port = Path(tempfile.mkdtemp()), free_port()
        self.url = self.address.format(self.port)
        if os.geteuid() == 0:
            os.chown(self.data, NOBODY, NOBODY)
        self.resume()

    def resume(self):
        user = f"setpriv --reuid {NOBODY} --regid {NOBODY} --clear-groups".split() if os.geteuid() == 0 else []
        self.spawn("server", *user, "sh", "-ec", f"cd {self.data}; {self.script}", PORT=str(self.port))
        soon(lambda: self.sql("SELECT 1"))

    def halt(self):
        self.running["server"].send_signal(signal.SIGQUIT)
        self.running.pop("server").wait()

    def stop(self):
        if self.running:
            self.halt()
        shutil.rmtree(self.data)

    def sql(self, script):
        raise NotImplementedError


class Postgres(Server):
    address = "postgres://old@127.0.0.1:{}/postgres"
    script = """PATH=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1):$PATH
        [ -d data ] || initdb -D data -U old -A trust -E UTF8 --locale C --no-sync
        exec postgres -D data -h 127.0.0.1 -p $PORT -k '' -F"""

    def sql(self, script):
        run("psql", "-qX", "-v", "ON_ERROR_STOP=1", self.url, "-c", script)


class MariaDb(Server):
    address = "mysql://old@127.0.0.1:{}/old"
    script = """mkdir -p data; echo 'CREATE DATABASE IF NOT EXISTS old CHARACTER SET utf8mb4;' >first.sql
        exec /usr/sbin/mariadbd --no-defaults --datadir=$PWD/data --tmpdir=$PWD --innodb-log-file-size=4M \
            --bind-address=127.0.0.1 --port=$PORT --socket=$PWD/socket --skip-grant-tables --init-file=$PWD/first.sql"""

    def sql(self, script):
        client = f"mariadb --no-defaults -h 127.0.0.1 -P {self.port} --default-character-set=utf8mb4 old"
        run(*client.split(), input=f"SET sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES'; {script}")
