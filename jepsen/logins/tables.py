"""A node that follows one of the manual's LDAP recipes, and the tables that a test imports into it."""

import csv
import json
import subprocess
from pathlib import Path

import paramiko
from ldap_recipes import RecipeNode
from support.cluster import PROGRAM, Client
from support.ftp_clients import PASSWORD


class TableNode(RecipeNode):
    def command(self, *words: object, code: int = 0, token: str | None = None) -> str:
        """Returns all that a command prints, and checks its exit code."""
        variables = {"FLOTILLA_ENDPOINT": self.admins[0], "FLOTILLA_TOKEN": token or self.token}
        line = [str(word) for word in [PROGRAM, *words]]
        done = subprocess.run(line, capture_output=True, text=True, cwd=self.folder, env=variables, check=False)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def imports(self, source: str, rows: list[dict[str, object]], *options: object, code: int = 0) -> str:
        """Imports the rows as a CSV file. Lists and objects become JSON."""
        columns = list(dict.fromkeys(column for row in rows for column in row))
        with open(self.folder / f"{source}.csv", "w", newline="") as file:
            table = csv.DictWriter(file, columns)
            table.writeheader()
            for row in rows:
                table.writerow({key: json.dumps(it) if isinstance(it, dict | list) else it for key, it in row.items()})

        fields = [f"--field={column}={column}" for column in columns]
        return self.command("import", "csv", f"{source}.csv", *fields, *options, code=code)

    def show(self, name: str) -> dict:
        return json.loads(self.cli("user", "show", name))

    def groups(self, name: str) -> list[str]:
        return sorted(group["name"] for group in self.show(name)["groups"])

    def home(self, name: str, *files: str) -> Path:
        home = self.files.folder / "ftp" / name
        home.mkdir(parents=True)
        for file in files:
            (home / file).touch()
        return home

    def listing(self, name: str, password: str = PASSWORD) -> list[str]:
        return Client.log_in(self.ports[0], name, password=password).listdir()

    def admits_key(self, name: str, file: Path | None = None) -> bool:
        try:
            Client.log_in(self.ports[0], name, pkey=paramiko.PKey.from_path(file or self.key)).leave()
        except paramiko.AuthenticationException:
            return False
        return True


def line_of(printed: str, name: str) -> str:
    """Returns the line of a printed table that has this name as one of its first two cells."""
    return next(line for line in printed.splitlines() if name in line.split()[:2])
