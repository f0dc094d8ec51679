"""The work in progress that each procedure meets, and what has become of it.

It is judged only by the clients' exit codes and by the stored bytes.
"""

import json
import os
import random
import signal
import subprocess

from support.processes import CommandFailed, run, soon

PASSWORD = "a-long-password"
OLD, NEW = random.Random(1).randbytes(100_000), random.Random(2).randbytes(1_000_000)
BYTES_A_SECOND = 300_000
# The step of each automation. Each has a folder of its name in the partner's home, and in the virtual folder `inbox`.
WAITING = {"orders": "--move-to", "reports": "--copy-to"}
PROMPT = {"receipts": "--copy-to"}
AUTOMATIONS = WAITING | PROMPT
SAFE = "one version, whole"


def contents(folder):
    return sorted(file.read_text() for file in folder.rglob("*") if file.is_file())


class Work:
    def __init__(self, site, storage, after_seconds):
        """Makes the users, the automations and a link through the first machine. The test sets `storage` anew."""
        self.site, self.storage, self.admin = site, storage, site.machines[0]
        self.sent = {name: [] for name in AUTOMATIONS}
        (site.folder / "old").write_bytes(OLD)
        (site.folder / "new").write_bytes(NEW)

        site.operate("ssh-keygen -q -t ed25519 -N '' -f partner.key")
        self.admin.write("/root/partner.key.pub", (site.folder / "partner.key.pub").read_text())
        user = "--key-file partner.key.pub --password-file - --portal all --quota-size 1GiB --upload-mode resumable"
        self.admin.run(f"flotilla user add partner {user} --retention /in=1h --retention /tmp=1h", PASSWORD)
        self.admin.run("flotilla folder add inbox --mapped-path /srv/flotilla/inbox")

        for name, step in AUTOMATIONS.items():
            when = f"--on arrival --user partner --path /{name} --after {after_seconds if name in WAITING else 1}s"
            self.admin.run(f"flotilla automation add {name} {when} {step} folder:inbox/{name}")

    def begin(self, address, port):
        """Stores the files that are there before the procedure."""
        self.move_partners(address, port)
        folders = [f"mkdir {name}" for name in ["in", "tmp", *AUTOMATIONS]]
        soon(lambda: self.sftp("pwd"))
        self.sftp(*folders, "put old by-openssh", "put old by-lftp", self.put("linked.txt"), self.put("private.txt"))
        self.send("receipts", "first.csv")

        token = json.loads(self.https("/api/v2/user/token", "-u", f"partner:{PASSWORD}").stdout)["access_token"]
        share = json.dumps({"scope": 1, "paths": ["/linked.txt"]})
        made = self.https("/api/v2/user/shares", "-H", f"Authorization: Bearer {token}", "-d", share)
        self.link = "/link/" + json.loads(made.stdout)["url"].split("/link/")[1].split("/")[0] + "/linked.txt"
        assert self.follow_link() == "serves its file"
        self.await_prompt_jobs()

    # ---- The clients

    def move_partners(self, address, port):
        """Partners keep the host key that they saw first, at any address."""
        folder = self.site.folder
        lines = [f"HostName {address}", f"Port {port}", "User partner", f"IdentityFile {folder}/partner.key"]
        lines += ["IdentitiesOnly yes", "BatchMode yes", "HostKeyAlias flotilla", "StrictHostKeyChecking accept-new"]
        (folder / "ssh_config").write_text("\n".join([*lines, f"UserKnownHostsFile {folder}/known_hosts\n"]))

    def sftp(self, *commands):
        return run("sftp", "-F", "ssh_config", "-b", "-", "flotilla", input="\n".join(commands), cwd=self.site.folder)

    def put(self, path, content=None):
        """Returns the command that uploads a text. By default the text is its path."""
        content = content or path
        local = self.site.folder / content.replace("/", "-").replace(" ", "-")
        local.write_text(content)
        return f"put {local} {path}"

    def https(self, path, *options):
        curl = ["curl", "-sS", "--fail", "--noproxy", "*", "--cacert", self.site.folder / "portal.pem", *options]
        url = f"https://{self.admin.address}:8443{path}"
        return subprocess.run([*curl, url], env=self.site.environment, capture_output=True, check=False)

    # ---- Replacements

    def start_replacements(self):
        """Lets two clients replace a file each, and freezes them once they have sent more than the old file has."""
        (self.site.folder / "batch").write_text("put new by-openssh\n")
        slowly = ["-l", BYTES_A_SECOND * 8 // 1024, "-R", "1"]
        self.site.spawn("openssh", "sftp", "-F", "ssh_config", *slowly, "-b", "batch", "flotilla")
        self.freeze_at_part("openssh", 1)

        settings = "set sftp:connect-program 'ssh -F ssh_config'; set net:reconnect-interval-base 1"
        settings += f"; set net:max-retries 5; set net:limit-rate {BYTES_A_SECOND}; set net:limit-max {BYTES_A_SECOND}"
        self.site.spawn("lftp", "lftp", "--norc", "-c", f"{settings}; open sftp://flotilla; put new -o by-lftp")
        self.freeze_at_part("lftp", 2)

    def freeze_at_part(self, client, count):
        def parts():
            return run("find", self.storage / ".flotilla", "-type", "f", "-size", f"+{len(OLD)}c").splitlines()

        soon(lambda: len(parts()) >= count, 30)
        # Its `ssh` goes on, and so keeps the connection alive.
        os.kill(self.site.running[client].pid, signal.SIGSTOP)

    def resume_replacements(self):
        """lftp reconnects by itself. OpenSSH fails, and its user runs `reput`."""
        for client in ["openssh", "lftp"]:
            os.kill(self.site.running[client].pid, signal.SIGCONT)
        assert self.site.running["openssh"].wait(90) != 0, "the procedure has not cut the replacement"

        (self.site.folder / "batch").write_text("reput new by-openssh\n")
        self.site.spawn("openssh", "sftp", "-F", "ssh_config", "-b", "batch", "flotilla")
        return {client: self.replacement_by(client) for client in ["openssh", "lftp"]}

    def replacement_by(self, client):
        code = self.site.running[client].wait(90)
        file = self.storage / f"partner/by-{client}"
        if code != 0 and file.read_bytes() == OLD:
            # The refusal is safe, but the partner must have a way on.
            self.sftp(f"put new {file.name}")
            return SAFE if file.read_bytes() == NEW else "a whole upload has stored other bytes"

        stored = file.read_bytes()
        if code == 0 and stored == NEW:
            return SAFE

        known = {OLD: "the old version", NEW: "the new version", OLD + NEW[len(OLD) :]: "a join of both versions"}
        return f"exit code {code}, and {known.get(stored, 'other bytes')}"

    # ---- Jobs

    def send(self, automation, *names):
        commands = []
        for name in names:
            self.sent[automation].append(f"{automation} {len(self.sent[automation]) + 1}")
            commands.append(self.put(f"{automation}/{name}", self.sent[automation][-1]))
        self.sftp(*commands)

    def queue_jobs(self):
        """Sends two versions of one file for each automation that waits."""
        for name in WAITING:
            self.send(name, "daily.csv", "daily.csv")
        soon(lambda: self.waiting_jobs() == 4)

    def waiting_jobs(self):
        return sum(automation["status"]["owed"] for automation in self.admin.ask("automation list"))

    def delivered(self):
        return {name: contents(self.storage / "inbox" / name) for name in AUTOMATIONS}

    def has_delivered(self, path):
        return (self.storage / f"inbox{path}").exists()

    def await_prompt_jobs(self):
        soon(lambda: self.delivered()["receipts"] == self.sent["receipts"])

    def check_that_jobs_wait(self):
        if any(self.delivered()[name] for name in WAITING):
            raise TimeoutError("the jobs were due before the procedure met them")

    def await_jobs(self):
        soon(lambda: self.waiting_jobs() == 0)
        return self.delivered()

    def run_automations(self):
        try:
            self.admin.run("\n".join(f"flotilla automation run {name}" for name in AUTOMATIONS))
        except CommandFailed as failure:
            return str(failure)

        return self.await_jobs()

    # ---- The link

    def follow_link(self):
        done = self.https(self.link)
        if done.returncode == 0:
            return "serves its file" if done.stdout == b"linked.txt" else f"serves {done.stdout}"

        is_refused = done.returncode == 22 and b"error: 4" in done.stderr
        return "has ended" if is_refused else done.stderr.decode()

    # ---- Retention

    def exempt_contracts(self):
        self.admin.run("flotilla user update partner --retention /in=keep --retention /tmp=1h")

    def change_retention(self):
        """Exempts `/in`, and then stores a file there."""
        self.exempt_contracts()
        # A run that has begun may still have the old rules.
        self.add_scrap()
        self.await_retention()
        self.sftp(self.put("in/contract"))

    def add_scrap(self):
        self.sftp(self.put("tmp/scrap"))

    def retained(self):
        return contents(self.storage / "partner/in") + contents(self.storage / "partner/tmp")

    def await_retention(self):
        """Waits for a scheduled run, and returns what it has left."""
        soon(lambda: "tmp/scrap" not in self.retained())
        return self.retained()
