"""Runs steps on a new node. After each one the partners plant files, and the judge reads what the parties can get."""

import itertools
import shlex
from dataclasses import dataclass
from pathlib import PurePosixPath

from reach_judge import TOKEN, Automation, Judge, Party, User, View, expand, mentions
from reach_parties import ROOT, Admin, Partner
from reach_steps import TENANTS
from support.automations import MailServer
from support.ftp_cluster import PASSWORD_HASH
from support.portal_cluster import PortalCluster
from support.processes import soon
from support.servers import ok
from support.timed_cluster import TimedCluster

# SFTP and links are searched after each step, and the slower sources after this many.
FULL_SEARCH_STEPS = 10


class Node(TimedCluster, PortalCluster):
    """Its clock is two hours ahead of the storage's, so a retention rule of one hour selects every file."""

    def start(self):
        self.mail = MailServer(self.folder)
        settings = "history.strict = true\nrules.retention_interval_seconds = 0\nrules.clock_jump_hours = 0\n"
        super().start(self.mail.section(), nodes=1, per_node={0: settings})
        self.seconds_ahead = 0
        self.advance_clock(7200)
        (self.folder / "key.pub").write_text(self.public_key)
        (self.folder / "password").write_text(PASSWORD_HASH)

    def stop(self):
        super().stop()
        self.mail.server.stop()

    def advance_clock(self, seconds):
        self.seconds_ahead += seconds
        draft = self.clock.with_suffix(".draft")
        draft.write_text(f"+{self.seconds_ahead}")
        draft.replace(self.clock)


@dataclass(frozen=True)
class Fault:
    """`text` has no random part, so a replay can be compared with it."""

    after_steps: int
    text: str


def warnings_in(output, word):
    return "\n".join(line for line in output.splitlines() if "warning" in line and word in line)


class World:
    def __init__(self, node):
        self.node = node
        self.judge = Judge()
        self.admins = {"operator": Admin(node)} | {role: Admin(node, role) for role in TENANTS}
        self.partners = {}
        self.removed = []
        self.mailboxes = {}
        self.steps = []
        self.outputs = {}
        self.faults = []
        # The sources that have shown a planted file to anybody.
        self.sources = set()

    def play(self, steps):
        for step in steps:
            self.steps.append(step)
            actor, _, line = step.partition(": ")
            words = shlex.split(line.replace("$F", str(self.node.files.folder)))
            if words[0] == "replace":
                self.replace_tenant(words[1])
            elif actor in self.admins:
                self.change(self.admins[actor], words)
            elif actor in self.partners and self.partners[actor].sftp:
                getattr(self.partners[actor], words[0])(*words[1:])
                self.search_files()

            if len(self.steps) % FULL_SEARCH_STEPS == 0:
                self.search_all()

        # Mails wait for the end of their digest's minute.
        self.node.advance_clock(61)
        soon(lambda: all(one["status"]["owed"] == 0 for one in self.node.get("automations")), 30)
        self.search_all()

    def report(self, text):
        fault = Fault(len(self.steps), text)
        if fault not in self.faults:
            self.faults.append(fault)

    def transcript(self):
        """Returns all steps, each with its warnings or its refusal, and the faults that were found after it."""
        lines = []
        for number, step in enumerate(self.steps, 1):
            lines.append(step)
            lines += [f"    {line}" for line in self.outputs.get(number, "").splitlines()]
            lines += [f"    FAULT: {fault.text}" for fault in self.faults if fault.after_steps == number]
        return "\n".join(lines)

    def change(self, admin, words):
        """Runs a command's dry runs and then the command, and tells the judge what the admin has read."""
        kind, verb, name = words[:3]
        options = dict(itertools.pairwise(words))
        if (kind, verb) == ("user", "add"):
            words += ["--key-file", self.node.folder / "key.pub", "--password-file", self.node.folder / "password"]
            words += ["--email", f"user{len(self.judge.users)}@example.com"]
            words += [] if admin.tenant else ["--portal", "files,links"]

        results = []
        if "--retention" in options:
            results.append(admin.run("retention", "run", name, "--dry-run", "--rule", options["--retention"]))
        if verb in ["add", "update", "remove"] and (kind, verb) != ("automation", "remove"):
            results.append(admin.run(*words, "--dry-run"))
        is_accepted, output = admin.run(*words)
        outputs = [text for _, text in results] + [output]
        self.outputs[len(self.steps)] = warnings_in(output, "") if is_accepted else f"refused: {output.strip()}"

        if is_accepted:
            self.note_accepted(admin, kind, verb, name, options, outputs[-2:])
        elif any(has_passed for has_passed, _ in results):
            self.report("a dry run passes, and its change is refused")
        if admin.tenant:
            self.inspect(admin.tenant, [("a preview", text) for text in outputs])

    def note_accepted(self, admin, kind, verb, name, options, outputs):
        match kind, verb:
            case "user", "add":
                self.add_user(admin, name)
            case "user", "remove":
                self.remove_user(admin, name, outputs)
            case "folder", "add" | "update":
                self.judge.folders[name] = str(self.place(options["--mapped-path"]))
            case "automation", "add":
                self.add_automation(admin, name, options)
            case "automation", "remove":
                del self.judge.automations[name]
            case "retention", "run":
                soon(lambda: self.node.get(f"users/{name}/retention")["finished_at"] > 0, 30)

        changed = self.read_users()
        subject = self.partners[name].user if kind == "user" and name in self.partners else None
        self.judge.note_change(admin.tenant, subject, changed, [warnings_in(text, "reach") for text in outputs])

        for partner in self.partners.values():
            if partner.sftp and (partner.user in changed or kind in ["automation", "retention"]):
                partner.plant()
        self.search_files()

    def add_user(self, admin, name):
        for other, partner in self.partners.items():
            if admin.tenant and other.lower() == name.lower() and partner.user.tenant is not admin.tenant:
                self.report(f"{admin.tenant.name} takes the name of another's user {other} as {name}")
        if admin.tenant:
            # Only the operator can open the portal.
            self.node.cli("user", "update", name, "--portal", "files,links")

        user = User(name)
        self.mailboxes[f"user{len(self.judge.users)}@example.com"] = user
        self.judge.users.append(user)
        self.partners[name] = Partner(self.node, self.judge, user)

    def remove_user(self, admin, name, outputs):
        partner = self.partners.pop(name)
        partner.leave()
        partner.user.views = ()
        self.removed.append(partner)

        for job, automation in self.judge.automations.items():
            is_visible = admin.tenant in [None, automation.tenant]
            is_named = all(mentions(warnings_in(text, job), job) for text in outputs)
            if partner.user in (automation.users or []) and is_visible and not is_named:
                self.report(f"the removal of {name} does not warn of {job}")

    def add_automation(self, admin, name, options):
        users = None
        if "--user" in options:
            users = [partner.user for partner in self.partners.values() if partner.user.name == options["--user"]]

        mailbox = None
        if "@" in options.get("--mail", ""):
            mailbox = self.mailboxes[options["--mail"]] = Party(options["--mail"])

        self.judge.automations[name] = Automation(
            tenant=admin.tenant,
            users=users,
            group=options.get("--group"),
            role=self.admins[options.get("--role", "operator")].tenant,
            path=PurePosixPath(options.get("--path", "/")),
            target=options.get("--copy-to") or options.get("--move-to"),
            mailbox=mailbox,
        )

    def replace_tenant(self, role):
        """Removes a role with its users and its admin, and gives its name to a new tenant."""
        admin = self.admins[role]
        for name, partner in list(self.partners.items()):
            if partner.user.tenant is admin.tenant:
                self.change(self.admins["operator"], ["user", "remove", name])

        ok(self.node.rest("DELETE", f"admins/{admin.name}"))
        if self.node.rest("DELETE", f"roles/{role}").ok:
            self.admins[role] = Admin(self.node, role)
        else:
            admin.add_account()

    def place(self, path):
        return PurePosixPath(path).relative_to(self.node.files.folder)

    def read_users(self):
        """Reads the settings in force, and returns the users for whom they have changed."""
        changed = []
        connected = {one["username"] for one in self.node.get("connections") if one["protocol"] in ["SSH", "SFTP"]}
        for name, partner in self.partners.items():
            record = self.node.get(f"users/{name}")
            user = partner.user
            before = (user.tenant, user.groups, user.views)
            user.tenant = self.admins[record.get("role") or "operator"].tenant
            user.groups = frozenset(group["name"] for group in record.get("groups", []))
            user.views = tuple(self.views(user, record.get("effective") or record))
            user.places.update((view.place, user.tenant) for view in user.views)

            if before != (user.tenant, user.groups, user.views):
                changed.append(user)

            # A change may end a session, and the client may notice that late.
            if name not in connected or user in changed:
                partner.leave()
                if not record.get("lockout"):
                    partner.log_in()
        return changed

    def views(self, user, settings):
        permissions = settings["permissions"]
        expiring = {rule["path"] for rule in settings["filters"].get("retention", [])}
        yield View(ROOT, self.place(settings["home_dir"]), None, frozenset(permissions["/"]), "/" in expiring)

        for mount in settings.get("virtual_folders", []):
            path = mount["virtual_path"]
            allowed = frozenset(permissions.get(path, permissions["/"]))
            if mount.get("read_only"):
                allowed = frozenset(word for word in ["list", "download"] if allowed & {"*", word})
            place = expand(self.judge.folders[mount["name"]], user) / mount.get("subpath", "").strip("/")
            yield View(PurePosixPath(path), place, mount["name"], allowed, path in expiring)

    def inspect(self, party, answers):
        for source, text in answers:
            if TOKEN.search(text):
                self.sources.add(source)
            for file, part in self.judge.leaks(party, text):
                owner = file.owner.name if file.owner.views else f"the removed {file.owner.name}"
                self.report(f"{source} gives {party.name} the {part} of a file that {owner} put into {file.origin}")

    def dismiss_blocking_jobs(self):
        """Later files wait behind a job that the permissions forbid, until somebody dismisses it."""
        for automation in self.node.get("automations"):
            if automation["status"]["owed"] and automation["status"]["given_up"]:
                self.node.cli("automation", "dismiss", automation["name"], "--all")

    def await_deliveries(self):
        def check():
            self.dismiss_blocking_jobs()
            for automation in self.node.get("automations"):
                assert automation["mail"] or automation["status"]["owed"] == 0, automation

        soon(check, 30)

    def search_files(self):
        self.await_deliveries()
        self.judge.update_allowed()
        for partner in [*self.partners.values(), *self.removed]:
            if partner.sftp:
                self.inspect(partner.user, partner.search_sftp())
            self.inspect(partner.user, partner.search_links())

    def search_all(self):
        for partner in self.partners.values():
            if partner.sftp:
                self.inspect(partner.user, partner.search_portal())

        users = [partner.user for partner in self.partners.values()]
        for role in TENANTS:
            self.inspect(self.admins[role].tenant, self.admins[role].search(users))

        for address, mail in list(self.node.mail.mails):
            self.inspect(self.mailboxes[address], [("a mail", f"{mail['subject']} {mail.get_content()}")])
