"""The files and the two users of one sequence. Stored files are read without a node."""

# mypy: disable-error-code="import-not-found, import-untyped"
from pathlib import PurePath
from typing import Any

from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from reference import read_tree
from steps import Case, Tree, user_of
from support.cluster import PASSPHRASE
from support.servers import ok

SEALED_BLOCK_BYTES = 65536 + 16


class Home:
    def __init__(self, cluster: Any, bucket: Any, case: Case) -> None:
        self.cluster, self.bucket, self.case = cluster, bucket, case
        self.place = cluster.files.place()
        self.folder = (cluster.vault if case.storage == "vault" else cluster.files).folder / self.place
        self.root = "/shared" if case.storage == "mount" else ""
        self.records: dict[str, dict[str, Any]] = {}
        self.users: dict[str, str] = {}
        self.objects: dict[str, bytes] = {}

        quota = {"quota_size": case.quota_bytes}
        if case.storage == "mount":
            self.create("folders", self.place, {"name": self.place, "mapped_path": str(self.folder)} | quota)

        filters: dict[str, Any] = {"portal": ["files"]}
        if case.is_resumable:
            filters["upload_mode"] = "resumable"

        for user in sorted({user_of(step.session) for step in case.steps}):
            if case.storage == "mount":
                mount = {"name": self.place, "virtual_path": self.root}
                record = cluster.record(home_dir=f"{self.folder}-{user}", virtual_folders=[mount])
            elif case.storage == "s3":
                record = cluster.record(filesystem=bucket.filesystem(self.place, bucket.url), **quota)
            else:
                record = cluster.record(home_dir=str(self.folder), **quota)
            self.users[user] = record["username"]
            self.create("users", record["username"], record | {"filters": filters})

    def create(self, kind: str, name: str, record: dict[str, Any]) -> None:
        ok(self.cluster.rest("POST", kind, record))
        self.records[f"{kind}/{name}"] = record

    def raise_quota(self) -> None:
        for path, record in self.records.items():
            if record.get("quota_size"):
                ok(self.cluster.rest("PUT", path, record | {"quota_size": 1 << 30}))

    def stored(self) -> Tree:
        if self.case.storage == "s3":
            return self.stored_objects()

        tree = read_tree(self.folder)
        if self.case.storage == "vault":
            return {name: decrypt(value) if isinstance(value, bytes) else value for name, value in tree.items()}
        return tree

    def stored_objects(self) -> Tree:
        tree: Tree = {}
        for entry in self.bucket.s3.list_objects_v2(Bucket="bucket", Prefix=self.place + "/").get("Contents", []):
            name = entry["Key"].removeprefix(self.place + "/")
            if not name or ".flotilla" in name:
                continue

            tree |= {str(parent): "folder" for parent in PurePath(name + "x").parents[:-1]}
            if name.endswith("/"):
                continue

            if entry["ETag"] not in self.objects:
                body = self.bucket.s3.get_object(Bucket="bucket", Key=entry["Key"])["Body"]
                self.objects[entry["ETag"]] = body.read()
            tree[name] = self.objects[entry["ETag"]]
        return tree


def decrypt(file: bytes) -> bytes:
    """Follows "The format" in docs/encryption.md."""
    magic, salt, blocks = file[:8], file[8:40], file[40:]
    cipher = AESGCM(HKDF(SHA256(), 32, salt, magic).derive(PASSPHRASE.encode()))

    content = b""
    for number, start in enumerate(range(0, len(blocks), SEALED_BLOCK_BYTES)):
        end = start + SEALED_BLOCK_BYTES
        content += cipher.decrypt(number.to_bytes(11) + bytes([end >= len(blocks)]), blocks[start:end], None)
    return content
