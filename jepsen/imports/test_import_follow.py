"""Accounts that follow a SQL view: `import --every`, and `import lookup` for new rows."""

import json
import os

import pytest
from databases import MariaDb, Postgres, Sqlite, insert
from support.cluster import PROGRAM, Client
from support.ftp_clients import PASSWORD, refused
from support.ftp_cluster import PASSWORD_HASH, FtpCluster
from support.processes import CommandFailed, run, soon

VIEW = """CREATE TABLE people (login varchar(99), password text, enabled boolean, quota_mb int, expires date);
    CREATE VIEW sftp AS SELECT * FROM people"""


def person(name, **fields):
    return insert("people", {"login": name, "password": PASSWORD_HASH, "enabled": 1} | fields)


@pytest.fixture
def database(request, tmp_path):
    for server in getattr(request, "param", Postgres)(tmp_path).serve():
        server.sql(VIEW)
        (tmp_path / "url").write_text(server.url)
        server.options = ["--url-file", str(tmp_path / "url"), "--table", "sftp", "--password-format", "clear"]
        yield server


class Follower(FtpCluster):
    def import_once(self, database):
        self.cli("import", "sql", *database.options, "--source=crm", "--apply", "--plan", self.folder / "crm.plan")

    def follow(self, database):
        connection = ["--endpoint", self.admins[0], "--token-file", self.folder / "admin.token"]
        self.spawn(
            "import", PROGRAM, "import", "sql", *database.options, *connection, "--source=crm", "--apply", "--every=1s"
        )

    def await_line(self, text):
        soon(lambda: text in (self.folder / "import.log").read_text(), 30)

    def await_round(self):
        before = (self.folder / "crm.plan").stat().st_mtime_ns
        soon(lambda: (self.folder / "crm.plan").stat().st_mtime_ns != before, 30)

    def log_in(self, name):
        return Client.log_in(self.ports[0], name, password=PASSWORD)


@pytest.fixture
def node(database, tmp_path_factory):
    folder = tmp_path_factory.mktemp("follower")
    section = f"""[[directory]]\nname = 'crm'\nkind = 'pre-login'\nhook = '{PROGRAM}'\nnew_users_only = true
        args = {["import", "lookup", *database.options]}\nhome_below = '{folder}/files'\n"""
    yield from Follower(folder).serve(section, nodes=1)


@pytest.mark.parametrize("database", [Sqlite, Postgres, MariaDb], indirect=True)
def test_a_lookup_finds_exactly_the_named_row(database):
    def look_up(name, *options):
        user = {"SFTPGO_LOGIND_USER": json.dumps({"id": 0, "username": name})}
        return run(PROGRAM, "import", "lookup", *database.options, *options, env=os.environ | user)

    database.sql(person("zoë o'hara", quota_mb=3, expires="2100-01-01", enabled=0) + person("twin") * 2)
    found = json.loads(look_up("zoë o'hara"))
    assert (found["status"], found["quota_size"], found["password"]) == (0, 3 << 20, PASSWORD_HASH)
    assert found["expiration_date"] > 4_102_444_800_000
    assert {look_up(name) for name in ["ZOË O'HARA", "%", "' OR ''='", "\\'; DROP VIEW sftp; --"]} == {""}
    with pytest.raises(CommandFailed, match="several rows"):
        look_up("twin")

    database.sql("DROP VIEW sftp; ALTER TABLE people ADD vigente int DEFAULT 1")
    database.sql("CREATE VIEW sftp AS SELECT * FROM people")
    with pytest.raises(CommandFailed, match="name it in --harmless"):
        look_up("zoë o'hara")
    assert json.loads(look_up("zoë o'hara", "--harmless=vigente")) == found
    database.sql(person("closed", vigente=0))
    with pytest.raises(CommandFailed, match="looks like a status"):
        look_up("closed")


@pytest.mark.parametrize("database", [Sqlite], indirect=True)
def test_a_lookup_admits_nobody_while_a_column_of_the_last_round_is_lost(database, node):
    def show(columns):
        database.sql(f"DROP VIEW sftp; CREATE VIEW sftp AS SELECT login, password, {columns} FROM people")

    database.sql("ALTER TABLE people ADD deleted int DEFAULT 0;" + person("ann") + person("gone", deleted=1))
    show("enabled, deleted, quota_mb")
    node.import_once(database)
    database.sql(person("new"))

    for columns in ["enabled, quota_mb", "enabled, 0 AS is_deleted, quota_mb", "enabled, deleted"]:
        show(columns)
        for name in ["gone", "new"]:
            refused("^[45]", node.listeners[0]["required"].log_in, name)

    show("enabled, deleted, quota_mb")
    assert node.log_in("new").listdir() == []


def test_users_follow_a_view_and_outlast_its_faults(database, node):
    database.sql(person("ann") + person("bob", password=PASSWORD + "!") + person("brief") + person("idle"))
    ann, brief = node.log_in("ann"), node.log_in("brief")
    bob = Client.log_in(node.ports[0], "bob", password=PASSWORD + "!")
    database.sql("DELETE FROM people WHERE login = 'brief';" + person("bad/name"))
    node.follow(database)
    node.await_line("1 users created, 3 changed")
    node.await_line("not imported: bad")
    soon(lambda: not brief.sock.transport.is_active(), 10)
    assert ann.listdir() == bob.listdir() == []

    runs = node.cli("import", "list")
    node.await_round()
    node.await_round()
    assert node.cli("import", "list") == runs

    database.halt()
    node.await_line("no connection to the database")
    assert json.loads(node.cli("import", "list"))[0]["phase"] == "failed"
    soon(lambda: node.metric("flotilla_imports_failing") == 1, 30)
    node.listeners[0]["required"].log_in("idle").leave()
    refused("^4", node.listeners[0]["required"].log_in, "stranger")
    database.resume()
    database.sql("UPDATE people SET enabled = false WHERE login = 'bob'")
    soon(lambda: not bob.sock.transport.is_active(), 30)

    soon(lambda: node.metric("flotilla_imports_failing") == 0, 30)

    database.sql("DELETE FROM people")
    node.await_line("are missing from it")
    assert ann.listdir() == node.log_in("idle").listdir() == []

    # A lookup cannot see what has stopped the round, such as an emptied table.
    soon(lambda: node.metric("flotilla_imports_failing") == 1, 30)
    database.sql(person("late"))
    refused("^[45]", node.listeners[0]["required"].log_in, "late")
