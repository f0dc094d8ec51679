"""Nodes that join with the secret, and a first node that must not create a second cluster."""

import json
import os
import re
import secrets
import shutil
import socket
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest
import requests
from support.cluster import NO_CLOUD, PROGRAM
from support.logins import PASSWORD, Console
from support.processes import CommandFailed, Processes, free_port, run, soon
from support.servers import ok

REPOSITORY = Path(__file__).parents[2]
NAMES = ["one", "two", "three"]
MINIO = pytest.param("minio", marks=pytest.mark.long)


class Machines(Processes):
    """Three machines with one prefix of a bucket, and one file each for the secret and the names."""

    def __init__(self, folder, store):
        super().__init__(folder)
        self.store = store
        self.place = store.place()
        self.peers = {name: f"127.0.0.1:{free_port()}" for name in NAMES}
        self.admins = {name: f"127.0.0.1:{free_port()}" for name in NAMES}
        self.secret = secrets.token_hex(32)

        self.write_private("join.secret", self.secret)
        (folder / "names").write_text("\n".join(NAMES))
        for name in NAMES:
            self.configure(name)

    def write_private(self, file, text):
        (self.folder / file).touch(0o600)
        (self.folder / file).write_text(text)

    def configure(self, name, secret="join.secret", contacts=None, bucket="bucket", keys=None, called=None):
        keys = keys or {"access_key": self.store.key, "access_secret": {"payload": self.store.secret}}
        self.write_private(f"{name}.s3", keys["access_secret"]["payload"])
        s3 = f'bucket = "{bucket}", endpoint = "{self.store.url}", access_key = "{keys["access_key"]}"'
        (self.folder / f"{name}.toml").write_text(f"""
            node = {{ name = "{called or name}", data = "{self.folder / name}" }}
            peers.listen = "{self.peers[name]}"
            admin.listen = "{self.admins[name]}"
            sftp.listen = [{{ address = "127.0.0.1:{free_port()}" }}]
            log.level = "debug"
            [join]
            secret_file = "{self.folder / secret}"
            names_file = "{self.folder / "names"}"
            contacts = {json.dumps(list(self.peers.values()) if contacts is None else contacts)}
            [[storage]]
            name = "bucket"
            path = "/bucket"
            key_prefix = "{self.place}"
            secret_file = "{self.folder / name}.s3"
            s3 = {{ {s3} }}""")

    def attempt(self, name, *words):
        """Returns whether the command has succeeded, and its messages."""
        command = [PROGRAM, *words, "--config", self.folder / f"{name}.toml"]
        done = subprocess.run(command, capture_output=True, text=True, env=NO_CLOUD, check=False)
        assert (self.folder / name / "identity").exists() == (done.returncode == 0), done.stderr
        return done.returncode == 0, done.stderr

    def init(self, name):
        return self.attempt(name, "init", "--if-new")

    def join(self, name, seconds=60):
        return self.attempt(name, "join", "--with-secret", "--timeout", str(seconds))

    def refusal(self, name):
        has_joined, said = self.join(name, seconds=1)
        assert not has_joined
        return said

    def boot(self, name):
        self.spawn(name, PROGRAM, "serve", "--config", f"{name}.toml", **NO_CLOUD)

    def serve_ready(self, name):
        self.boot(name)
        soon(lambda: ok(requests.get(f"http://{self.admins[name]}/readyz")))

    def cli(self, name, *words):
        return run(PROGRAM, *words, "-o", "json", "--endpoint", f"unix:{self.folder / name}/admin.sock")

    def status(self, name="one"):
        return json.loads(self.cli(name, "cluster", "status"))

    def lose(self, name):
        self.kill(name)
        shutil.rmtree(self.folder / name)


@pytest.fixture
def machines(tmp_path, request):
    machines = Machines(tmp_path, request.getfixturevalue(getattr(request, "param", "s3")))
    yield machines
    machines.stop()


@pytest.fixture
def founded(machines):
    assert machines.init("one")[0]
    machines.serve_ready("one")
    soon(lambda: machines.status()["feature_level"] >= 16)
    return machines


def grow_to_three(founded):
    for name in ["two", "three"]:
        assert founded.join(name)[0]
        founded.serve_ready(name)

    soon(lambda: sorted(node["role"] for node in founded.status()["nodes"]) == ["leader", "voter", "voter"])


def test_two_nodes_join_and_only_the_history_tells_of_the_secret(founded):
    grow_to_three(founded)
    history = founded.cli("three", "events", "--limit", "1000")
    assert all(f"join of {name} with the secret from 127.0.0.1" in history for name in ["two", "three"])

    founded.stop()
    stored = [file for file in founded.folder.rglob("*") if file.is_file() and file.name != "join.secret"]
    for spelling in [founded.secret.encode(), bytes.fromhex(founded.secret)]:
        assert not [file for file in stored if spelling in file.read_bytes()]


def test_a_member_reads_the_secret_and_the_names_at_each_join(founded):
    founded.write_private("new.secret", secrets.token_hex(32))
    founded.configure("two", secret="new.secret")
    assert "has another join secret" in founded.refusal("two")

    shutil.copy(founded.folder / "new.secret", founded.folder / "join.secret")
    (founded.folder / "names").write_text("one\n")
    assert "no line with only the name two" in founded.refusal("two")

    (founded.folder / "names").write_bytes("one\r\n two \r\n".encode("utf-16"))
    assert founded.join("two")[0]


def test_a_members_name_is_free_only_after_its_removal(founded):
    assert founded.join("two")[0]
    founded.serve_ready("two")
    founded.lose("two")
    founded.configure("three", called="one")

    assert "node 1 has the name one already" in founded.refusal("three")
    assert "flotilla cluster remove 2" in founded.refusal("two")
    assert len(founded.status()["nodes"]) == 2

    endpoints = f"http://{founded.admins['two']},http://{founded.admins['one']}"
    token = founded.folder / "one/admin.token"
    run(PROGRAM, "cluster", "remove", 2, "--keep-join-secret", "--endpoint", endpoints, "--token-file", token)
    assert "as node 3" in founded.join("two")[1]


def test_the_secret_of_a_removed_node_admits_nobody_until_it_is_changed(founded):
    assert founded.join("two")[0]
    shutil.rmtree(founded.folder / "two")
    founded.cli("one", "cluster", "remove", 2)

    for name in ["two", "three"]:
        assert "a removed node knows this join secret" in founded.refusal(name)
    assert "the join secret admits no node" in str(founded.status()["notes"])

    # A repeated removal spares the next secret, and a new cluster key does not lose the list.
    founded.write_private("join.secret", secrets.token_hex(32))
    founded.cli("one", "cluster", "remove", 2)
    assert "as node 3" in founded.join("two")[1]
    assert "join secret" not in str(founded.status()["notes"])

    founded.write_private("join.secret", founded.secret)
    assert "a removed node knows this join secret" in founded.refusal("three")


@pytest.mark.parametrize("secret_of_one", ["another", "none"])
def test_a_removal_retires_the_secrets_of_all_members(founded, secret_of_one):
    grow_to_three(founded)

    founded.kill("one")
    founded.write_private("other.secret", secrets.token_hex(32))
    founded.configure("one", secret="other.secret")
    if secret_of_one == "none":
        file = founded.folder / "one.toml"
        file.write_text(re.sub(r"\[join\].*?(?=\[\[storage)", "", file.read_text(), flags=re.DOTALL))
    founded.serve_ready("one")

    founded.lose("three")
    soon(lambda: founded.cli("one", "cluster", "remove", 3))

    founded.configure("three", contacts=[founded.peers["two"]])
    assert "a removed node knows this join secret" in founded.refusal("three")


def test_a_repeated_removal_retires_a_secret_that_was_kept(founded):
    assert founded.join("two")[0]
    shutil.rmtree(founded.folder / "two")

    founded.cli("one", "cluster", "remove", 2, "--keep-join-secret")
    founded.cli("one", "cluster", "remove", 2)

    assert "a removed node knows this join secret" in founded.refusal("two")


def test_a_recovery_keeps_the_secret_only_when_it_is_told_to(founded):
    grow_to_three(founded)
    for name in NAMES:
        founded.kill(name)
    recover = [PROGRAM, "cluster", "recover", "--others-are-lost", "--config", founded.folder / "one.toml"]

    pytest.raises(CommandFailed, run, *recover).match("--keep-join-secret")
    run(*recover, "--keep-join-secret")


def test_the_status_and_the_console_name_an_unlisted_member(founded):
    assert founded.join("two")[0]
    founded.write_private("password", PASSWORD)
    founded.cli("one", "admin", "add", "ann", "--permission", "*", "--password-file", founded.folder / "password")
    console = Console(SimpleNamespace(admins=[f"http://{founded.admins['one']}"]), "ann")
    console.log_in()
    assert "join.names_file" not in console.page("cluster")

    (founded.folder / "names").write_text("one\n")

    for shown in [str(founded.status()["notes"]), console.page("cluster")]:
        assert "2 (two) is beyond" in shown


def test_a_running_learner_is_removed_although_its_endpoint_comes_first(founded):
    assert founded.join("two")[0]
    founded.serve_ready("two")

    endpoints = f"http://{founded.admins['two']},http://{founded.admins['one']}"
    run(PROGRAM, "cluster", "remove", 2, "--endpoint", endpoints, "--token-file", founded.folder / "one/admin.token")

    soon(lambda: [node["name"] for node in founded.status()["nodes"]] == ["one"])


def test_an_interrupted_join_continues_under_the_same_id(founded):
    # A file in this place makes the last step fail, after the cluster has admitted the machine.
    (founded.folder / "two").mkdir()
    (founded.folder / "two/identity.new").touch()
    assert "the cluster has admitted this machine" in founded.join("two")[1]

    (founded.folder / "two/identity.new").unlink()
    assert "as node 2" in founded.join("two")[1]
    founded.serve_ready("two")


def test_a_first_node_that_has_lost_its_data_creates_no_second_cluster(founded):
    assert "a node answers at" in founded.init("two")[1]

    founded.lose("one")

    said = founded.init("one")[1]
    assert "has the marker of cluster" in said and "backup restore" in said
    assert "backup restore" in founded.refusal("two")

    founded.store.s3.delete_object(Bucket="bucket", Key=f"{founded.place}/.flotilla/marker")
    assert founded.init("one")[0]


@pytest.mark.parametrize("machines", [MINIO], indirect=True)
def test_a_storage_that_does_not_answer_is_not_an_empty_one(machines):
    elsewhere = {"Effect": "Allow", "Action": ["s3:*"], "Resource": ["arn:aws:s3:::another/*"]}
    wrong_key = {"access_key": "nobody", "access_secret": {"payload": "wrong"}}

    for settings in [{"bucket": "missing"}, {"keys": machines.store.keys_with([elsewhere])}, {"keys": wrong_key}]:
        machines.configure("one", **settings)
        assert "cannot tell whether storage bucket has a marker" in machines.init("one")[1], settings


@pytest.mark.parametrize("machines", [MINIO], indirect=True)
def test_nobody_is_admitted_before_the_marker_is_written(machines):
    read = {"Effect": "Allow", "Action": ["s3:GetObject", "s3:ListBucket"], "Resource": ["arn:aws:s3:::*"]}
    machines.configure("one", keys=machines.store.keys_with([read]))
    assert machines.init("one")[0]
    machines.boot("one")

    soon(lambda: "its marker cannot be written" in machines.refusal("two"))
    assert len(machines.status()["nodes"]) == 1

    machines.kill("one")
    machines.configure("one")
    machines.boot("one")
    assert machines.join("two")[0]


@pytest.mark.parametrize("machines", ["s3", MINIO], indirect=True)
def test_of_two_first_nodes_that_cannot_see_each_other_only_one_admits(machines):
    for name in ["one", "two"]:
        machines.configure(name, contacts=[])
        assert machines.init(name)[0]
    for name in ["one", "two"]:
        machines.boot(name)

    def losers():
        return [name for name in ["one", "two"] if "names another cluster" in str(machines.status(name)["notes"])]

    soon(lambda: len(losers()) == 1)
    machines.configure("three", contacts=[machines.peers[losers()[0]]])
    soon(lambda: "names another cluster" in machines.refusal("three"))

    machines.configure("three")
    assert machines.join("three")[0]
    machines.serve_ready("three")


def test_the_manuals_line_creates_the_cluster_once_a_contact_is_out_of_doubt(machines, aside):
    line = re.search(r"^timeout .*init --if-new.*", (REPOSITORY / "docs/cluster.md").read_text(), re.MULTILINE)[0]
    line = re.sub(r"flotilla (\w+)", rf"{PROGRAM} \1 --config {machines.folder}/one.toml", line)

    with socket.create_server(("127.0.0.1", int(machines.peers["three"].split(":")[1]))) as stranger:
        created = aside(run, "sh", "-c", line, env=NO_CLOUD | {"PATH": os.environ["PATH"]})
        connection, _ = stranger.accept()
        connection.recv(1)
        connection.sendall(b"neither a node nor a refusal")
    created.result()
    connection.close()

    machines.serve_ready("one")


def test_a_container_follows_the_join_section_of_its_file(founded):
    environment = {"FLOTILLA_PROGRAM": PROGRAM, "FLOTILLA_CONFIG": "two.toml", "FLOTILLA_FIRST": "1"}
    environment["FLOTILLA_NODE__DATA"] = str(founded.folder / "two")

    founded.spawn("two", "sh", REPOSITORY / "deploy/docker/entrypoint.sh", **NO_CLOUD, **environment)

    soon(lambda: ok(requests.get(f"http://{founded.admins['two']}/readyz")))
    assert [node["name"] for node in founded.status()["nodes"]] == ["one", "two"]


def test_a_short_secret_is_refused(machines):
    machines.write_private("join.secret", secrets.token_hex(16))

    assert "fewer than 32 random bytes" in machines.refusal("two")
