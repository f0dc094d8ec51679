"""A cluster in which release 0.3.0 has let logins undo what a table said. Its backup is `mixed-0.3.0.backup`.

To make that file anew, run this in `jepsen/` with that release:

    FLOTILLA_BIN=PROGRAM TOOLS=TOOLS PYTHONPATH=. TOOLS/pytest/bin/python logins/mixed_release.py
"""

import re
import shutil
import tempfile
from pathlib import Path

from mixed_sources import Row, serving
from support.cluster import PROGRAM
from support.logins import get_token, new_admin
from support.processes import run
from support.servers import ok

BACKUP = Path(__file__).with_name("mixed-0.3.0.backup")
ADMIN = "operator"
# The table at the time of the backup.
ROWS = {
    "reopened": Row(is_open=False),
    "dropped": None,
    "stripped": Row(gives=frozenset(["table-group"])),
    "created": Row(gives=frozenset(["table-rule"])),
    "unharmed": Row(gives=frozenset(["table-rule"])),
}


def add_people(site):
    for name in ROWS:
        site.add_person(name)
        site.ldap.set_member(name, "staff", True)


def write_rows(site, rows):
    for name, row in rows.items():
        site.write_row(name, row)


def save(site):
    add_people(site)
    new_admin(site, username=ADMIN)
    for rows in [ROWS | {"reopened": Row(), "dropped": Row(), "created": Row(is_refused=True)}, ROWS]:
        write_rows(site, rows)
        site.run_round()
        found = {name: site.log_in(name) for name in ROWS}

    assert found == {name: set() for name in ROWS} | {"unharmed": {"table-rule"}}, "this program has not the faults"
    BACKUP.unlink(missing_ok=True)
    site.cli("backup", "save", BACKUP)


def restore(site):
    """Replaces the site's cluster by the saved one, and gives the sources what they said then."""
    add_people(site)
    write_rows(site, ROWS)

    config = site.folder / "node1/flotilla.toml"
    config.write_text(re.sub("cluster_id = .*\n", "", config.read_text()))
    with site.paused(0):
        shutil.rmtree(site.folder / "node1/data")
        for marker in site.folder.glob("*/.flotilla/marker"):
            marker.unlink()
        run(PROGRAM, "backup", "restore", BACKUP, "--config", config, "--force")
        site.restart(0)

    site.token = ok(get_token(site.admins[0], ADMIN)).json()["access_token"]
    (site.folder / "admin.token").write_text(site.token)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder, serving(Path(folder)) as site:
        save(site)
