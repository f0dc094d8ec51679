"""A foreign table does not fail open: unused columns, dates, hashes, salts, and SFTPGo's web access."""

import base64
import csv
import hashlib
import itertools
import json
import os
import re
import shlex
import subprocess
import uuid
from pathlib import Path

import pytest
from databases import MariaDb, Sqlite
from foreign_tables import NAMED_AS_STATES, PASSWORD, Table, as_csv, from_script
from sftpgo_source import Sftpgo
from support.cluster import PROGRAM
from support.cluster import Client as SftpClient
from support.ftp_clients import PASSWORD as SFTPGO_PASSWORD
from support.portal_cluster import Browser, Client, PortalCluster
from support.processes import soon

SEEDS = range(int(os.environ.get("FLOTILLA_SEEDS", "10")))
VECTORS = Path(__file__).parents[2] / "node/auth/tests/it/foreign.tsv"
# With the portal, a login takes one request.
PORTAL = ["--set", 'filters={"portal":["files"]}']


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    yield from PortalCluster(tmp_path_factory.mktemp("tables")).serve(nodes=1)


@pytest.fixture
def plan(cluster, tmp_path):
    """Runs `flotilla import` as a script does, and checks its exit code."""
    options = ["--source", uuid.uuid4().hex, "--endpoint", cluster.admins[0]]
    options += ["--token-file", cluster.folder / "admin.token"]

    def plan(*words, code=0, **streams):
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE} | streams
        done = subprocess.run([PROGRAM, "import", *words, *options], cwd=tmp_path, text=True, check=False, **streams)
        assert done.returncode == code, done.stderr
        return done

    return plan


def logs_in(cluster, name, password):
    with Client(cluster) as client:
        status = client.get("/files/", auth=(name, password)).status_code
    assert status in (200, 401, 403)
    return status == 200


def offered(option, text):
    return [word for offer in re.findall(f"`({option}.*?)`", text) for word in shlex.split(offer)]


@pytest.mark.parametrize("options", [[], ["--field", "username=login"], ["--field", "password=pw"]])
def test_an_error_does_not_show_the_first_row_of_a_file_without_a_header(plan, tmp_path, options):
    (tmp_path / "old.csv").write_text("ann,Secret-1\nbob,Secret-2\n")

    done = plan("csv", "old.csv", *options, code=1)

    assert "Secret" not in done.stdout + done.stderr
    assert "add a header" in done.stderr


@pytest.mark.parametrize(("column", "field", "cells"), [("active", "status", "10"), ("is_deleted", "deleted", "01")])
def test_a_lost_column_opens_no_account_until_its_loss_is_accepted(cluster, plan, tmp_path, column, field, cells):
    ann, bob = (f"{name}-{field}" for name in ["ann", "bob"])
    words = ["csv", "old.csv", "--apply", "--password-format=clear", *PORTAL]
    table = tmp_path / "old.csv"
    table.write_text(f"login,password,{column}\n{ann},Secret-1,{cells[0]}\n{bob},Secret-1,{cells[1]}\n")
    plan(*words)

    table.write_text(f"login,password\n{ann},Secret-2\n{bob},Secret-1\n")
    for _ in range(2):
        assert f"--without {field}" in plan(*words, code=4).stderr
    assert logs_in(cluster, ann, "Secret-2")
    assert not logs_in(cluster, bob, "Secret-1")

    plan(*words, "--without", field)
    plan(*words)
    assert logs_in(cluster, bob, "Secret-1")


# Each field has its column with a cell, and then a column that would be guessed in its place, with another cell.
RIVALS = {
    "status": ("enabled", "0", "active", "1"),
    "disabled": ("locked", "1", "blocked", "0"),
    "expiration_date": ("expires", "2020-01-01", "valid_until", "2098-01-01"),
    "allowed_ip": ("allowed_ips", "192.0.2.0/24", "ip_address", "127.0.0.1"),
    "password": ("passwd", "Secret-1", "pw", "Secret-2"),
    "home_dir": ("home", "/old/{}-own", "folder", "/old/{}-other"),
    "max_sessions": ("max_connections", "1", "max_login_number", "9"),
}


@pytest.mark.parametrize("field", RIVALS)
@pytest.mark.parametrize("is_named", [False, True])
def test_no_other_column_takes_the_place_of_a_lost_one(cluster, plan, tmp_path, field, is_named):
    name = f"{field}-{int(is_named)}"
    column, cell, rival, other_cell = (text.format(name) for text in RIVALS[field])
    is_open = {"status": "1", "disabled": "0"}.get(field, "")
    rows = [{"login": name, column: cell, rival: other_cell}]
    rows += [{"login": name + end, column: is_open, rival: is_open} for end in ["-stays", "-goes"]]

    options = ["--apply", "--password-format=clear", f"--harmless={rival}", f"--home=/old={cluster.files.folder}"]
    options += [f"--field={field}={column}"] if is_named else []
    plan(*as_csv(tmp_path, rows), *options)
    before = cluster.get(f"users/{name}")

    words = [*as_csv(tmp_path, [{"login": row["login"], rival: row[rival]} for row in rows[:2]]), *options]
    for _ in range(2):
        assert f'column "{column}"' in plan(*words, code=4).stderr
    assert cluster.get(f"users/{name}") == before
    assert [cluster.get(f"users/{name}{end}")["status"] for end in ["-stays", "-goes"]] == [1, 0]

    plan(*(word for word in words if word != f"--field={field}={column}"), f"--field={field}={rival}")
    assert cluster.get(f"users/{name}") != before


def test_a_repeated_field_does_not_hide_a_lost_column(cluster, plan, tmp_path):
    options = ["--apply", "--field=status=enabled", "--field=status=paid"]
    plan(*as_csv(tmp_path, [{"login": "twice", "enabled": "0", "paid": "1"}]), *options)
    words = as_csv(tmp_path, [{"login": "twice", "paid": "1"}])
    assert '"enabled"' in plan(*words, *options, code=4).stderr
    assert cluster.get("users/twice")["status"] == 0

    # The last round has now read only the second column.
    plan(*words, "--apply", "--field=status=paid")
    assert '"enabled"' in plan(*words, *options, code=1).stderr


def test_a_lost_allow_list_stays_in_force_beside_an_empty_deny_list(cluster, plan, tmp_path):
    words = ["csv", "old.csv", "--apply", "--password-format=clear", *PORTAL]
    table = tmp_path / "old.csv"
    table.write_text("login,password,allowed_ip,denied_ip\nremote,Secret-1,192.0.2.0/24,\n")
    plan(*words)

    table.write_text("login,password,denied_ip\nremote,Secret-2,\n")

    assert "--without allowed_ip" in plan(*words, code=4).stderr
    assert not logs_in(cluster, "remote", "Secret-2")


def test_a_creation_date_that_is_no_number_gets_a_note(plan, tmp_path):
    (tmp_path / "old.csv").write_text("login,made\ndated,2026-01-01\n")

    assert "a reused name is not noticed" in plan("csv", "old.csv", "--field=created_at=made").stdout


def test_a_start_date_and_a_lockout_both_disable(plan, tmp_path):
    (tmp_path / "old.csv").write_text("login,valid_from,LockoutEnd\nearly,2100-01-01,\nlocked,,2100-01-01\nfree,,\n")

    done = plan("csv", "old.csv", "--field=disabled_until=valid_from", "--field=disabled_until=LockoutEnd")

    assert "1 enabled, 2 disabled" in done.stdout


def test_the_advice_about_a_second_status_column_opens_no_account(cluster, plan, tmp_path):
    def table(*columns, closed):
        rows = [{"login": name, "password": PASSWORD} for name in ["both", "Status", "FtpEnabled"]]
        cells = [{column: int(row["login"] not in [column, closed]) for column in columns} for row in rows]
        return as_csv(tmp_path, [row | more for row, more in zip(rows, cells, strict=True)])

    def admitted():
        return [name for name in ["both", "Status", "FtpEnabled"] if logs_in(cluster, name, PASSWORD)]

    words = [*table("Status", "FtpEnabled", closed=None), *PORTAL, "--password-format=clear", "--apply"]
    answer = offered("--field", plan(*words, code=4).stderr)
    assert answer == ["--field", "status=Status", "--field", "status=FtpEnabled"]
    plan(*words, *answer)
    assert admitted() == ["both"]

    # One column goes on closing accounts while the other is lost.
    table("Status", closed="both")
    assert 'column "FtpEnabled"' in plan(*words, *answer, code=4).stderr
    assert admitted() == []


@pytest.mark.parametrize(
    ("column", "fields"),
    [("IsInactive", "disabled deleted"), ("ftp_allowed", "status"), ("not_enabled", "status disabled deleted")],
)
def test_a_flag_is_offered_only_the_fields_that_keep_its_meaning(plan, tmp_path, column, fields):
    words = as_csv(tmp_path, [{"login": "flagged", column: "1"}])

    assert offered("--field", plan(*words, code=4).stderr)[1::2] == [f"{field}={column}" for field in fields.split()]


def test_a_session_begins_in_pure_ftpds_start_folder_also_after_an_earlier_round(cluster, plan, tmp_path):
    rows = [{"User": "starter", "Password": PASSWORD, "Dir": "/ftp/starter/./in"}]
    words = [*as_csv(tmp_path, rows), "--password-format=clear", f"--home=/ftp={cluster.files.folder}", "--apply"]
    plan(*words, "--without=filters.start_directory")
    assert not cluster.get("users/starter")["filters"].get("start_directory")

    plan(*words[:-1], "--plan", tmp_path / "wider.plan")
    cluster.cli("import", "apply", tmp_path / "wider.plan")
    client = SftpClient.log_in(cluster.ports[0], "starter", password=PASSWORD)
    client.write("order.csv", b"1")
    client.leave()

    assert (cluster.files.folder / "starter/in/order.csv").exists()


@pytest.mark.parametrize(("column", "other"), [("ipaccess", "127.0.0.1"), ("allowed_ips", "*")])
def test_an_empty_list_of_addresses_is_named_until_its_meaning_is_given(cluster, plan, tmp_path, column, other):
    cells = {f"{column}-empty": "", f"{column}-open": other}
    rows = [{"login": name, "password": PASSWORD, column: cell} for name, cell in cells.items()]
    words = [*as_csv(tmp_path, rows), *PORTAL, "--password-format=clear", "--apply"]
    warning = plan(*words).stderr
    assert f"is empty for {column}-empty, who" in warning

    nobody, everybody = (shlex.split(answer) for answer in re.findall("`(.*?)`", warning))
    for answer, admitted in [(nobody, [False, True]), (everybody, [True, True])]:
        assert "warning" not in plan(*words, *answer).stderr
        assert [logs_in(cluster, name, PASSWORD) for name in cells] == admitted


def test_a_plan_names_what_will_fail_for_a_working_partner(plan, tmp_path):
    users = [{"username": name, "status": 1, "permissions": {"/": ["*"]}} for name in ["Acme", "lower"]]
    (tmp_path / "dump.json").write_text(json.dumps({"users": users, "version": 17}))

    said = plan("sftpgo", "dump.json").stdout

    assert "sftp.rename_replaces" in said and "as MySQL does: Acme. " in said


@pytest.fixture
def mariadb(tmp_path):
    yield from MariaDb(tmp_path).serve()


def test_proftpds_usual_table_warns_only_of_its_des_hashes(cluster, plan, tmp_path, mariadb):
    def stored(name):
        users = cluster.get("dumpdata?output-data=1")["users"]
        return next(user["password"] for user in users if user["username"] == name)

    mariadb.sql("""CREATE TABLE ftpuser (id serial, userid text, passwd text, shell text DEFAULT '/sbin/nologin',
            count int DEFAULT 3, accessed datetime DEFAULT NOW(), modified datetime DEFAULT NOW());
        INSERT INTO ftpuser (userid, passwd)
        VALUES ('des-short', ENCRYPT('kestrel')), ('des-long', ENCRYPT('kestrel over'))""")
    (tmp_path / "old.url").write_text(mariadb.url)
    words = ["sql", "--url-file=old.url", "--preset=proftpd", *PORTAL, "--apply"]
    refused = plan(*words, code=4)
    assert "--password-format des" in refused.stdout and "warning" not in refused.stderr

    words.append("--password-format=des")
    assert "warning: only the first eight characters" in plan(*words).stderr
    assert logs_in(cluster, "des-long", "kestrel oevr") and not logs_in(cluster, "des-long", "kestrel")
    assert logs_in(cluster, "des-short", "kestrel")
    soon(lambda: stored("des-short").startswith("$argon2id$"), 20)

    # The typo has not become the password.
    assert stored("des-long").startswith("{CRYPT}")
    assert logs_in(cluster, "des-long", "kestrel over")
    assert "2 unchanged" in plan(*words).stdout


@pytest.mark.parametrize("seed", SEEDS)
def test_no_column_is_dropped_in_silence_and_no_secret_is_shown(cluster, plan, tmp_path, seed):
    table = Table(seed)
    words = table.write(tmp_path)
    stopped = plan(*words, code=4).stderr
    assert f"expiration_date={table.start}" not in stopped

    answers = offered("--without", stopped)
    text = plan(*words, *answers, code=4)
    for column in table.unused:
        assert column in answers or column in text.stderr
    if table.state in NAMED_AS_STATES and table.state not in answers:
        assert all(f'"{value}" ({count})' in text.stderr for value, count in table.counts.items())

    answers += offered("--harmless", text.stderr)
    done = plan(*words, *answers)
    data = plan(*words, *answers, "-o", "json").stdout
    said = [stopped, text.stderr, done.stdout, done.stderr, data, plan(*words, "--suggest").stdout]
    said.append(next(tmp_path.glob("*.plan")).read_text())
    assert [secret for secret in table.secrets if re.search(rf"\b{re.escape(secret)}", " ".join(said))] == []

    (tmp_path / "map").write_text(f'fields.status = {{ column = "{table.state}", yes = ["{table.open}"] }}')
    assert "warning" not in plan(*words, *answers, *PORTAL, "--map", "map", "--apply").stderr
    assert [logs_in(cluster, name, PASSWORD) for name in table.users[:2]] == [False, True]


def test_a_name_that_suggests_a_secret_hides_words_and_dates(plan, tmp_path):
    rows = [
        {
            "login": f"s{at}",
            "password": "",
            "ftppass": word,
            "pwd2": word,
            "secret_answer": "12.03.1980",
            "estado": word,
        }
        for at, word in enumerate(["Sommer", "Sommer", "Tiger"])
    ]
    assert re.findall(r'(\w+): "', plan(*as_csv(tmp_path, rows), code=4).stderr) == ["estado"]


def test_no_hash_of_an_unknown_kind_becomes_a_password_in_silence(plan, tmp_path):
    table = Table(0)
    shapes = ["%s", "v2:%s", "{X9}%s", "1000|%s|ab", "0x%s"] * len(SEEDS)
    rows = [{"login": f"h{at}", "password": shape % table.encoded()} for at, shape in enumerate(shapes)]
    words = [*as_csv(tmp_path, rows), "-o", "json"]
    assert "no hash;" not in plan(*words, code=4).stdout

    done = plan(*words, "--password-format", "clear", "--skip-refused")
    taken = json.loads(done.stdout)["passwords"]["clear text"]["users"]
    assert f"{taken} of the clear passwords may be hashes" in done.stderr
    assert not any(row["password"] in done.stdout + done.stderr for row in rows)


def test_a_long_password_is_refused_by_its_length(plan, tmp_path):
    rows = [{"login": "long", "password": "{bcrypt}" * 1100}]
    assert "longer than 8192 bytes" in plan(*as_csv(tmp_path, rows), code=4).stdout


def test_a_column_without_a_name_stops_a_plan_by_its_number(plan, tmp_path):
    (tmp_path / "old.csv").write_text("login,estado,baja,\nana,ACTIVO,\neva,INACTIVO,2020-01-01,n\n")

    stopped = plan("csv", "old.csv", code=4).stderr

    assert all(part in stopped for part in ['"INACTIVO" (1)', "#4", "baja"])
    plan("csv", "old.csv", *offered("--harmless", stopped))


def test_a_terminal_is_asked_once(cluster, plan, tmp_path):
    (tmp_path / "old.csv").write_text("login,password,ipaccess\nana,tIPfkZoSFpA/w,*\neva,,\n")
    for answer, code in [(b"\n", 1), (b"y\n", 0)]:
        keyboard, terminal = os.openpty()
        os.write(keyboard, answer)
        plan("csv", "old.csv", "--apply", "--password-format=des", code=code, stdin=terminal, stderr=terminal)
        os.write(terminal, b"END\n")
        with open(keyboard) as lines:
            screen = "".join(itertools.takewhile(lambda line: "END" not in line, lines))
        os.close(terminal)

        assert screen.count("[y/N]") == 1
        assert all(part in screen for part in ["is empty for eva", "DES hash"]), screen
        assert cluster.rest("GET", "users/eva").ok == (code == 0)


@pytest.mark.parametrize(
    ("column", "open_ones"),
    [("valid_from", ["never", "past"]), ("LockoutEnd", ["never", "past"]), ("valid_to", ["never", "future", "last"])],
)
def test_the_offered_field_keeps_the_meaning_of_a_date(cluster, plan, tmp_path, column, open_ones):
    dates = {"never": "", "past": "2020-01-01", "future": "2098-01-01", "last": "9999-12-31 23:59:59.9999999 +00:00"}
    rows = [{"login": column + name, "password": PASSWORD, column: date} for name, date in dates.items()]
    words = [*as_csv(tmp_path, rows), *PORTAL, "--password-format", "clear", "--apply"]
    plan(*words, *offered("--field", plan(*words, code=4).stderr))
    assert [name for name in dates if logs_in(cluster, column + name, PASSWORD)] == open_ones


def test_the_answer_about_a_column_does_not_drop_the_field_of_its_name(plan, tmp_path):
    words = [*as_csv(tmp_path, [{"login": "ida", "status": "gold", "frei": "n"}]), "--field", "status=frei"]
    answer = offered("--(?:without|harmless)", plan(*words, code=4).stderr)
    assert "0 enabled, 1 disabled" in plan(*words, *answer).stdout


def test_a_foreign_hash_admits_its_password_and_not_itself(cluster, plan, tmp_path):
    vectors = list(csv.DictReader(VECTORS.read_text().splitlines(), delimiter="\t"))
    vectors += [{"name": name, "password": PASSWORD, "hash": f"{{{name}}}{PASSWORD}"} for name in ["noop", "PLAIN"]]
    words = as_csv(tmp_path, [{"login": one["name"], "password": one["hash"]} for one in vectors])
    plan(*words, *PORTAL, "--password-format", "clear", "--skip-refused", "--apply")
    assert [one["name"] for one in vectors if logs_in(cluster, one["name"], one["hash"])] == []
    assert [one["name"] for one in vectors if not logs_in(cluster, one["name"], one["password"])] == []


def test_guacamoles_first_user_logs_in(cluster, plan, tmp_path):
    # Guacamole's 002-create-admin-user.sql has these values.
    digest = "CA458A7D494E3BE824F5E1E175A1556C0F8EEF2C2D7DF3633BEC4A29C4411960"
    salt = "FE24ADC5E11E2B25288D1704ABE67A79E342ECC26064CE69C5B3177795A82264"
    script = f"""CREATE TABLE t (name text, password_hash blob, password_salt blob);
        INSERT INTO t VALUES ('raw', x'{digest}', x'{salt}'), ('exported', '\\x{digest}', '\\x{salt.lower()}'),
        ('unsalted', x'{hashlib.sha256(b"guacadmin").hexdigest()}', NULL)"""
    words = [*from_script(tmp_path, script), *PORTAL, "--password-format", "sha256", "--skip-refused"]
    assert "--salt-order" in plan(*words, code=4).stderr

    plan(*words, "--salt-order", "guacamole", "--apply")
    assert all(logs_in(cluster, name, "guacadmin") for name in ["raw", "exported", "unsalted"])


@pytest.mark.parametrize("order", ["salt-password", "password-salt"])
def test_a_salt_in_another_column_counts_also_in_a_refused_row(cluster, plan, tmp_path, order):
    functions = ["md5", "sha1", "sha256", "sha512"]
    rows = []
    for function, salt in itertools.product(functions, [b"Zq7", b"$\xff\0 "]):
        parts = {"salt": salt, "password": PASSWORD.encode()}
        digest = hashlib.new(function, b"".join(parts[part] for part in order.split("-"))).hexdigest()
        rows.append({"login": f"{order}{len(rows)}", "pw": digest, "sal": base64.b64encode(salt).decode(), "uid": ""})
    options = [*PORTAL, "--password-format", ",".join(functions), "--salt-order", order, "--skip-refused", "--apply"]
    options += ["--field", "password_salt=sal", "--unit", "password_salt=base64"]
    plan(*as_csv(tmp_path, rows), *options)

    rows[0]["uid"] = "no number"
    plan(*as_csv(tmp_path, rows), *options)
    for row in rows:
        assert [logs_in(cluster, row["login"], typed) for typed in [row["pw"], PASSWORD]] == [False, True], row


@pytest.mark.parametrize("has_database", [False, True])
def test_sftpgos_web_access_is_named_and_never_widened(cluster, tmp_path, has_database):
    old = Sftpgo(cluster, tmp_path)
    if has_database:
        old.database = Sqlite(tmp_path)
        old.database.start()
        old.database.sql("CREATE TABLE x_shares (share_id text); INSERT INTO x_shares VALUES ('secret-id')")
    else:
        old.dump["shares"] = [{"id": "secret-id"}]
    free = old.user("free")
    private = old.user("private", old.group("private", filters={"web_client": ["shares-disabled"]}))
    denials = [{"denied_protocols": ["HTTP"]}, {"denied_login_methods": ["password"]}]
    for at, filters in enumerate([*denials, {"web_client": ["write-disabled"]}]):
        old.user(f"own{at}", filters=filters)
        old.user(f"member{at}", old.group(f"g{at}", filters=filters))

    def admitted(*words):
        old.plan(*words)
        old.apply()
        return [one["username"] for one in old.dump["users"] if logs_in(cluster, one["username"], SFTPGO_PASSWORD)]

    def may_share(name):
        with Browser(cluster) as browser:
            assert browser.log_in(name).ok
            return browser.get("/share/?kind=drop").ok

    assert admitted() == []
    said = old.plan_file.read_text()
    assert "--web-access" in said and "shares are not imported" in said and "secret-id" not in said

    assert admitted("--web-access") == [free, private]
    assert [may_share(free), may_share(private)] == [True, False]
    assert admitted("--web-access", "--without", "filters.web_client") == []

    old.dump["ip_lists"].append({"type": 1, "ipornet": "198.51.100.0/29", "mode": 1, "protocols": 8})
    assert admitted("--web-access") == []
