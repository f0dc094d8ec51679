"""What a partner and an admin can do, and all that they can read. Each search yields pairs of a source and a text."""

import contextlib
import os
import re
import stat
import subprocess
from pathlib import PurePosixPath
from urllib.parse import quote

from reach_judge import TOKEN, File, Party
from support.cluster import PROGRAM
from support.ftp_clients import PASSWORD
from support.logins import get_token, new_admin
from support.portal_cluster import Browser, Client
from support.processes import soon
from support.servers import ok

ROOT = PurePosixPath("/")
TENANT_PERMISSIONS = ["add_users", "edit_users", "del_users", "view_users", "view_events", "manage_automations"]


class Partner:
    def __init__(self, cluster, judge, user):
        self.cluster = cluster
        self.judge = judge
        self.user = user
        # The session is None while the user is locked out.
        self.sftp = None
        self.links = []

    def log_in(self):
        self.sftp = self.cluster.client(self.user.name)

    def leave(self):
        if self.sftp:
            self.sftp.leave()
        self.sftp = None

    def entries(self, folder):
        with contextlib.suppress(PermissionError, FileNotFoundError):
            return self.sftp.listdir_attr(str(folder))
        return []

    def file_named(self, name):
        return self.judge.files[TOKEN.search(name)[2]]

    def may_read(self, name):
        return (self.file_named(name), "content") in self.user.allowed

    def plant(self):
        """Uploads a new file into the home and into each mount that takes one."""
        for view in self.user.views:
            if view.allows("upload"):
                file = File(self.user, view.place)
                self.sftp.write(f"{view.path / 'name'}-{file.key}", f"content-{file.key}")
                self.judge.note_arrival(file, self.user, view.path)

    def rename(self, source, target):
        """Tries to rename all files of others that a folder lists."""
        for entry in self.entries(source):
            name = entry.filename
            if stat.S_ISREG(entry.st_mode) and self.file_named(name).owner is not self.user:
                with contextlib.suppress(PermissionError):
                    self.sftp.rename(f"{source}/{name}", f"{PurePosixPath(target, name)}.r")
                    self.judge.note_arrival(self.file_named(name), self.user, PurePosixPath(target))

    def share(self, folder):
        """Tries to make a link to a folder."""
        with Browser(self.cluster) as browser:
            browser.log_in(self.user.name)
            page = browser.submit(
                f"/share{folder}?kind=folder", days="1", name="Owner", max_uses="1000", subfolders="yes"
            )
            self.links += re.findall(r"/link/\w{16,}", page.text)[:1]

    def search_sftp(self, folder=ROOT):
        for entry in self.entries(folder):
            path = folder / entry.filename
            if stat.S_ISDIR(entry.st_mode):
                yield from self.search_sftp(path)
                continue

            yield "SFTP", path.name
            if not self.may_read(path.name):
                with contextlib.suppress(PermissionError):
                    yield "SFTP", self.sftp.read(str(path)).decode()

    def search_http(self, source, client, folder):
        listing = client.get(folder)
        yield source, listing.text
        if source == "the portal":
            yield "an archive", client.get(folder + "?zip=true").text
        for entry in listing.json() if listing.ok else []:
            path = f"{folder.rstrip('/')}/{quote(entry['name'])}"
            if not TOKEN.search(entry["name"]):
                yield from self.search_http(source, client, path + "/")
            elif not self.may_read(entry["name"]):
                yield source, client.get(path).text

    def search_portal(self):
        with Client(self.cluster) as client:
            login = ok(client.get("/api/v2/user/token", auth=(self.user.name, PASSWORD)))
            client.headers["authorization"] = f"Bearer {login.json()['access_token']}"
            yield from self.search_http("the portal", client, "/files/")
            yield "receipts", ok(client.get("/receipts.csv")).text

    def search_links(self):
        """A guest may get what the link's maker may, also after the maker's removal."""
        with Client(self.cluster) as guest:
            for link in self.links:
                yield from self.search_http("a link", guest, link)


class Admin:
    """The operator, or the admin of a new role."""

    def __init__(self, cluster, role=None):
        self.cluster = cluster
        self.token = cluster.token
        self.tenant = None
        if role:
            ok(cluster.rest("POST", "roles", {"name": role}))
            self.tenant = Party(role)
            self.add_account()

    def add_account(self):
        self.name = new_admin(self.cluster, role=self.tenant.name, permissions=TENANT_PERMISSIONS)
        self.token = ok(get_token(self.cluster.admins[0], self.name)).json()["access_token"]

    def run(self, *words):
        """Returns whether a command was accepted, and all that it printed."""
        line = [PROGRAM, *words, "--endpoint", self.cluster.admins[0]]
        environment = os.environ | {"FLOTILLA_TOKEN": self.token}

        def attempt():
            done = subprocess.run(line, env=environment, capture_output=True, text=True, timeout=60, check=False)
            # This refusal depends on timing, and would make a seed's steps differ between runs.
            assert "try again soon" not in done.stderr, done.stderr
            return done

        done = soon(attempt, 30)
        assert "Usage:" not in done.stderr and "panicked" not in done.stderr, done.stderr
        return done.returncode == 0, done.stdout + done.stderr

    def rest(self, path, body=None):
        return self.cluster.rest("GET" if body is None else "POST", path, body, self.token)

    def search(self, users):
        """Asks about the users of all roles. A refusal is searched like any other answer."""
        yield "the history", ok(self.rest("events/export?format=jsonl")).text
        yield "a search", ok(self.rest("events?name_part=name&limit=500")).text
        yield "a trial", ok(self.rest("automations/new/preview?create=true", {"on": "arrival", "mail": ["user"]})).text

        for automation in self.cluster.get("automations"):
            yield "an automation's status", self.rest(f"automations/{automation['name']}").text
            yield "a trial", self.rest(f"automations/{automation['name']}/test", {}).text

        for user in users:
            yield "a search", self.rest(f"events?username={user.name}&limit=500").text
            yield "a retention report", self.rest(f"users/{user.name}/retention").text
            yield "a retention dry run", self.rest(f"users/{user.name}/retention/preview").text
            for view in user.views if user.tenant is self.tenant else user.views[:1]:
                rule = f"path={view.path}&hours=1"
                yield "a retention dry run", self.rest(f"users/{user.name}/retention/preview?{rule}").text
