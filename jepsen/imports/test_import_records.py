"""What `import sftpgo` does with deleted safe ranges, unknown fields and ceilings, and the warning at a reset."""

import socket
import subprocess

import paramiko
import pytest
from databases import Sqlite
from sftpgo_source import Sftpgo, mount
from support.cluster import PROGRAM, Client
from support.ftp_clients import PASSWORD
from support.ftp_cluster import PASSWORD_HASH, FtpCluster
from support.servers import ok

SAFE, BLOCK = 1, 2


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    yield from FtpCluster(tmp_path_factory.mktemp("records")).serve(nodes=1)


@pytest.fixture
def old(node, tmp_path):
    return Sftpgo(node, tmp_path)


@pytest.fixture(params=[None, Sqlite])
def database(request, tmp_path):
    yield from request.param(tmp_path).serve() if request.param else [None]


def entry(ipornet, mode):
    return {"type": 2, "ipornet": ipornet, "mode": mode, "protocols": 0}


def is_greeted(node, address):
    with socket.create_connection(("127.0.0.1", node.ports[0]), 10, (address, 0)) as connection:
        try:
            return connection.recv(4) == b"SSH-"
        except ConnectionResetError:
            return False


def safe_ranges(node, prefix):
    entries = [one for one in node.get("iplists/2") if one["mode"] == SAFE]
    return {one["ipornet"] for one in entries if one["ipornet"].startswith(prefix)}


def test_a_deleted_safe_range_is_removed_until_an_undo_or_its_return(node, old, database):
    old.database = database
    old.user("ann")
    exemption = entry("127.9.0.7/32", SAFE)
    old.dump["ip_lists"] = [entry("127.9.0.0/24", BLOCK), exemption]
    old.move_in()
    assert is_greeted(node, "127.9.0.7")

    old.dump["ip_lists"].remove(exemption)
    [verdict] = old.plan("--apply").values()
    assert verdict == "disable: no longer safe at the source, so it is removed from the safe list"
    assert not is_greeted(node, "127.9.0.7")
    assert old.plan() == {}

    old.undo()
    assert is_greeted(node, "127.9.0.7")
    old.plan("--apply")
    assert not is_greeted(node, "127.9.0.7")
    old.dump["ip_lists"].append(exemption)
    assert list(old.move_in().values()) == ["create: "]

    # The last entries go too, but a block stays.
    old.dump["ip_lists"] = []
    old.plan("--apply")
    assert not is_greeted(node, "127.9.0.7")
    assert "until you remove them: ip_list_entry:127.9.0.0/24" in old.plan_file.read_text()
    old.undo("--all")
    assert "127.9.0." not in node.cli("ban", "list")


def test_a_safe_range_stays_if_it_is_not_the_sources_or_the_lists_were_not_read(node, old, tmp_path):
    other = Sftpgo(node, tmp_path)
    other.user("ann")
    other.dump["ip_lists"] = [entry("192.0.2.0/30", SAFE)]
    other.move_in()
    node.cli("ban", "add", "192.0.2.4/30", "--safe")
    old.user("ann")
    old.dump["ip_lists"] = [entry(f"192.0.2.{first}/30", SAFE) for first in [0, 4, 9, 12, 16]]
    old.move_in()
    node.cli("ban", "add", "192.0.2.12/30", "--safe", "--description", "edited")
    everything = safe_ranges(node, "192.0.2.")
    assert len(everything) == 5

    for lists, words in [(None, []), ([], ["--without", "ip_lists"]), ([], ["--missing", "keep"])]:
        old.dump["ip_lists"] = lists
        plan = old.plan("--apply", *words)
        assert [verdict.startswith("conflict") and "stays safe" in verdict for verdict in plan.values()] == [True] * 3
        assert safe_ranges(node, "192.0.2.") == everything

    old.dump["ip_lists"] = [entry("192.0.2.16/30", BLOCK) | {"description": "too long" * 100}]
    assert "no longer safe" in old.plan("--apply")["ip_list_entry:192.0.2.12/30"]
    assert safe_ranges(node, "192.0.2.") == {"192.0.2.0/30", "192.0.2.4/30"}


def test_a_changed_held_field_refuses_a_list_entry_and_delays_no_revocation(node, old):
    ann = old.user("ann")
    old.user("other")
    old.dump["ip_lists"] = [entry("198.51.100.8/30", BLOCK)]
    old.move_in()
    node.cli("ban", "add", "198.51.100.8/30", "--description", "edited")

    old.dump["ip_lists"][0]["description"] = "changed"
    old.dump["users"][0]["status"] = 0
    assert old.plan("--apply")["ip_list_entry:198.51.100.8/30"].startswith("refused: description: held here")
    assert node.get(f"users/{ann}")["status"] == 0

    old.plan("--apply", "--overwrite", "ip_list_entry:198.51.100.8/30")
    assert old.plan() == {}


def test_an_unknown_field_refuses_its_record_and_suspends_an_imported_user(node, old):
    ann = old.user("ann", password=PASSWORD_HASH, id=7, last_login=1, comment=None)
    old.user("other")
    old.move_in()

    old.dump["users"][0] |= {"allowed_ip": ["192.0.2.1/32"], "public_keys": []}
    old.user("new", allowed_ip=["192.0.2.1/32"])
    group, folder = old.group("staff"), old.folder("files", read_only=True)
    group["permissions"] = {"/": ["list"]}
    old.user("member", group)
    old.user("reader", virtual_folders=[mount(folder, "/files")])
    old.add("roles", "tenant", quota=1)
    old.dump["ip_lists"].append(entry("198.51.100.0/24", SAFE) | {"until": 1})

    plan = old.plan("--apply")
    for name in ["new", "member", "reader", "role:tenant", "ip_list_entry:198.51.100.0/24"]:
        assert plan[name].startswith("refused") and "unknown field" in plan[name], plan[name]
    assert not node.get(f"users/{ann}").get("public_keys")
    with pytest.raises(paramiko.AuthenticationException):
        Client.log_in(node.ports[0], ann, password=PASSWORD)

    assert old.plan("--apply", "--harmless", "allowed_ip")["new"] == "create: "
    Client.log_in(node.ports[0], ann, password=PASSWORD).leave()


def test_a_role_of_flotillas_own_dump_has_its_ceilings(node, old):
    limits = {"total_quota_size": 1000, "total_sessions": 3, "total_transfer_size": 1 << 30}
    role = {"name": old.name, "may_grant_portal": ["files"]} | limits
    ok(node.rest("POST", "roles", role))
    old.dump = node.get("dumpdata?output-data=1&scopes=roles")
    old.dump["roles"] = [one for one in old.dump["roles"] if one["name"] == old.name]

    ok(node.rest("PUT", f"roles/{old.name}", role | {"total_sessions": 0}))
    old.plan()
    assert "keeps what was set here" in old.plan_file.read_text()

    ok(node.rest("DELETE", f"roles/{old.name}"))
    old.move_in()
    assert role.items() <= node.get(f"roles/{old.name}").items()


def test_a_reset_warns_that_the_password_is_held(node, old, tmp_path):
    imported, own = old.user("ann", password=PASSWORD_HASH), node.record(password=PASSWORD_HASH)
    old.move_in()
    ok(node.rest("POST", "users", own))
    (tmp_path / "password").write_text("a long new password")

    def warns(name):
        connection = ["--endpoint", node.admins[0], "--token-file", node.folder / "admin.token"]
        line = [PROGRAM, "user", "passwd", name, "--password-file", tmp_path / "password", *connection]
        return "is now held" in subprocess.run(line, capture_output=True, text=True, check=True).stderr

    assert [warns(imported), warns(own["username"])] == [True, False]
    record = node.get(f"users/{imported}")
    answer = ok(node.rest("PUT", f"users/{imported}", record | {"email": "a@example.org"})).text
    assert "email: this value is now held" in answer and "password" not in answer
