"""An SFTPGo installation as a dump or as tables, and the commands that import it."""

import base64
import hashlib
import hmac
import json
import random
import uuid

from databases import insert
from nacl.secret import SecretBox

MOUNT = "folder_id int, virtual_path text, quota_size bigint, quota_files int, subpath text, sort_order int"
# The columns of schema 35 that the tests fill.
TABLES = {
    "roles": "name text, description text",
    "folders": "name text, path text, filesystem text",
    "groups": "name text, user_settings text",
    "ip_lists": "type int, ipornet text, mode int, protocols int, deleted_at bigint",
    "users": "username text, status int, password text, public_keys text, home_dir text, permissions text, "
    "quota_size bigint, total_data_transfer int, filters text, filesystem text, created_at bigint, role_id int",
    "events_rules": 'name text, status int, "trigger" int, conditions text',
    "events_actions": "name text, type int, options text",
    "rules_actions_mapping": 'rule_id int, action_id int, "order" int, options text',
    "users_groups_mapping": "user_id int, group_id int, group_type int, sort_order int",
    "users_folders_mapping": f"user_id int, {MOUNT}",
    "groups_folders_mapping": f"group_id int, {MOUNT}",
}


def secretbox(text, master_key=b""):
    """Encrypts a secret as SFTPGo's local key service does."""
    seed, data = random.randbytes(32), b"owner"
    extracted = hmac.digest(seed, master_key or hashlib.sha256(seed + data + seed).digest(), "sha256")
    payload = base64.b64encode(SecretBox(hmac.digest(extracted, data + b"\1", "sha256")).encrypt(text.encode()))
    parts = {"payload": payload.decode(), "key": seed.hex(), "additional_data": data.decode()}
    return parts | {"status": "Secretbox", "mode": int(bool(master_key))}


def mount(folder, path, size=0, **more):
    return {"name": folder["name"], "virtual_path": path, "quota_size": size, "quota_files": min(size, 0)} | more


class Sftpgo:
    def __init__(self, cluster, folder):
        self.cluster, self.work, self.name = cluster, folder, "s" + uuid.uuid4().hex[:8]
        self.files, self.plan_file = cluster.files.folder / self.name, folder / "old.plan"
        self.dump = {"users": [], "groups": [], "folders": [], "roles": [], "ip_lists": [], "event_rules": []}
        self.database = None

    def add(self, section, name, **fields):
        self.dump[section].append({"name": f"{self.name}-{name}"} | fields)
        return self.dump[section][-1]

    def folder(self, name, path=None, **fields):
        return self.add("folders", name, mapped_path=path or f"/old/folders/{name}", **fields)

    def group(self, name, *mounts, **settings):
        return self.add("groups", name, user_settings=settings, virtual_folders=mounts)

    def user(self, name, *groups, **fields):
        """Adds a user whose first group is the primary one, and returns its name."""
        memberships = [{"name": group["name"], "type": 2 if at else 1} for at, group in enumerate(groups)]
        own = {"username": f"{self.name}-{name}", "status": 1, "home_dir": f"/old/homes/{name}", "groups": memberships}
        self.dump["users"].append(self.cluster.record(**own | fields))
        return own["username"]

    def event_rule(self, name, trigger, conditions, *actions):
        named = [{"name": f"{name}-{at}", "order": at + 1} | action for at, action in enumerate(actions)]
        return self.add("event_rules", name, status=1, trigger=trigger, conditions=conditions, actions=named)

    def rows(self):
        ids = {one["name"]: at for listed in self.dump.values() for at, one in enumerate(listed) if "name" in one}
        for table, records in self.dump.items():
            for at, record in enumerate(records):
                for action in record.get("actions", []):
                    own = {"id": 10 * at + action["order"], "rule_id": at, "action_id": 10 * at + action["order"]}
                    yield "events_actions", action | own
                    yield "rules_actions_mapping", action | own | {"options": action.get("relation_options", {})}
                yield (
                    table.replace("event_", "events_"),
                    record | {"id": at, "path": record.get("mapped_path"), "role_id": ids.get(record.get("role"))},
                )
                for field, kind in [("groups", "group"), ("virtual_folders", "folder")]:
                    for order, link in enumerate(record.get(field, [])):
                        ends = {f"{table[:-1]}_id": at, f"{kind}_id": ids[link["name"]], "group_type": link.get("type")}
                        yield f"{table}_{kind}s_mapping", link | ends | {"id": -order, "sort_order": order}

    def write(self):
        """Writes the dump or the tables, and returns the words that name them."""
        file = self.work / "source"
        file.write_text(self.database.url if self.database else json.dumps(self.dump))
        if not self.database:
            return ["sftpgo", file]
        script = [f"DROP TABLE IF EXISTS x_{name}; CREATE TABLE x_{name} (id int, {TABLES[name]});" for name in TABLES]
        for table, row in self.rows():
            columns = ["id"] + [column.split()[0].strip('"') for column in TABLES[table].split(",")]
            script.append(insert(f"x_{table}", {name: row.get(name) for name in columns}))
        self.database.sql("".join(script))
        return ["sql", "--url-file", file, "--preset", "sftpgo", "--table", "x_users"]

    def plan(self, *words):
        """Returns "VERDICT: REASON" by short name, for all that is not unchanged."""
        options = ["--source", self.name, "--plan", self.plan_file, "--home", f"/old={self.files}", "--skip-refused"]
        rows = json.loads(self.cluster.cli("import", *self.write(), *options, *words))["rows"]
        rows = [row for row in rows if row["verdict"] != "unchanged"]
        return {row["username"].replace(f"{self.name}-", ""): f"{row['verdict']}: {row['reason']}" for row in rows}

    def apply(self):
        self.cluster.cli("import", "apply", self.plan_file)

    def move_in(self, *words):
        plan = self.plan("--apply", *words)
        assert all(verdict.startswith(("create", "change")) for verdict in plan.values()), plan
        assert self.plan(*words) == {}
        return plan

    def undo(self, *words):
        self.cluster.cli("import", "undo", self.name, *words)

    def stored(self):
        """Returns the names of the source's records that the cluster has."""
        records = [(kind, one) for kind in ["users", "groups", "folders", "roles"] for one in self.dump[kind]]
        paths = [f"{kind}/{one.get('name') or one['username']}" for kind, one in records]
        return [path for path in paths if self.cluster.rest("GET", path).ok]
