"""Tests the portal's file API: transfers, resuming, limits and bad input."""

import csv
import hashlib
import json
import os
import re
from base64 import b64encode
from pathlib import Path
from urllib.parse import quote

import pytest
from support.cluster import MIB, PROGRAM, RESUMABLE
from support.ftp_clients import PASSWORD
from support.portal import STRICT, cluster, hook, user, user_with  # noqa: F401
from support.portal_cluster import Client, response_of, sha256
from support.processes import TOOLS, CommandFailed, run, soon
from support.proxy import answer
from support.servers import ok

# ruff: noqa: F811
DATA = os.urandom(3 * MIB + 1)


def plan(client, name, size, tag="t"):
    return client.head(f"/files/{name}", headers={"upload-tag": tag, "upload-length": str(size)})


def test_the_manuals_steps_lead_to_a_first_upload(cluster, tmp_path):
    manual = (Path(__file__).parents[2] / "docs/portal.md").read_text()
    commands = re.findall(r"^(?:\$ |    (?=flotilla ))(.*)", manual, re.MULTILINE)
    script = "\n".join(commands).replace("http://127.0.0.1:8083", cluster.url())
    settings = {"FLOTILLA_ENDPOINT": cluster.admins[0], "FLOTILLA_TOKEN": cluster.token, "NO_PROXY": "*"}
    settings |= {"PATH": f"{Path(PROGRAM).parent}:{os.environ['PATH']}", "CURL_CA_BUNDLE": str(cluster.certificate)}
    assert sha256(b"item,count\n") in run("sh", "-ec", script, cwd=tmp_path, env=settings)


def test_curl_moves_files_through_all_nodes_and_the_history_has_them(user, tmp_path):
    (tmp_path / "a.bin").write_bytes(DATA)
    user.https("/files/in/", "-X", "PUT")
    proof = json.loads(user.https("/files/in/", "-T", tmp_path / "a.bin", node=1))
    assert (proof["size"], proof["sha256"]) == (len(DATA), sha256(DATA))
    user.https("/files/in/a.bin?rename=b.bin", "-X", "POST", node=2)
    (tmp_path / "b.bin").write_bytes(DATA[:1000])
    user.https("/files/in/b.bin", "-C", "-", "-o", tmp_path / "b.bin")
    assert (tmp_path / "b.bin").read_bytes() == DATA
    assert [(one["name"], one["size"]) for one in json.loads(user.https("/files/in/"))] == [("b.bin", len(DATA))]
    with pytest.raises(CommandFailed, match="not empty"):
        user.https("/files/in", "-X", "DELETE")
    for path in ["in/b.bin", "in"]:
        user.https(f"/files/{path}", "-X", "DELETE")
    user.await_logout()
    events = {one["kind"]: one for one in user.events() if one.get("protocol") == "HTTP"}
    assert events["upload"]["sha256"] == sha256(DATA) and events["download"]["reached_end"] == "true"
    assert {"mkdir", "rename", "delete", "rmdir", "session_opened"} <= set(events)
    user.assert_exact()


def test_the_client_for_sftpgo_works(user):
    script = """
import sys
from sftpgo_client import Client, PwdChange
from sftpgo_client.base.api.token import get_user_token
from sftpgo_client.base.api.user_ap_is import download_user_file
import httpx
url, name, password = sys.argv[1:]
client = Client(url, name, password)
client._set_token(get_user_token._build_response(response=httpx.get(url + "/user/token", auth=(name, password))).parsed)
bearer = client.get_headers()
# The package expects a list where SFTPGo answers with a message, so those calls are made by hand.
assert httpx.post(url + "/user/dirs?path=/a/b&mkdir_parents=true", headers=bearer).status_code == 201
assert httpx.post(url + "/user/files?path=/a", files={"filenames": ("one", b"1")}, headers=bearer).status_code == 201
times = {"x-sftpgo-mtime": "1000000000000", **bearer}
assert httpx.post(url + "/user/files/upload?path=/a/b/two", content=b"22", headers=times).status_code == 201
assert httpx.patch(url + "/user/files?path=/a/b/two&target=/a/two", headers=bearer).status_code == 200
assert httpx.delete(url + "/user/files?path=/a/one", headers=bearer).status_code == 200
assert httpx.delete(url + "/user/dirs?path=/a/b", headers=bearer).status_code == 200
(entry,) = client.get_user_dir_contents(path="/a")
assert (entry.name, entry.size, entry.last_modified.year) == ("two", 2, 2001), entry
assert download_user_file.sync_detailed(client=client, path="/a/two").content == b"22"
assert httpx.get(url + "/user/profile", headers=bearer).status_code == 501
client.change_user_password(json_body=PwdChange(password, "a new long password"))
assert httpx.get(url + "/user/dirs", headers=bearer).status_code == 401
"""
    environment, url = {"SSL_CERT_FILE": str(user.cluster.certificate)}, user.cluster.url() + "/api/v2"
    run(TOOLS / "sftpgo-client/bin/python", "-I", "-c", script, url, user.name, PASSWORD, env=environment)
    user.browser(password="a new long password")


def test_a_name_in_another_encoding_is_kept_in_a_path_and_refused_in_a_field(user, tmp_path):
    client, latin = user.basic(), os.fsdecode(b"M\xe4rz")
    assert client.put("/files/M%E4rz", data=b"a").status_code == 201
    token = "authorization: Bearer " + client.get("/api/v2/user/token").json()["access_token"]
    (tmp_path / "b").write_bytes(b"b")
    for path, *words in [
        ("/files/M%E4rz?rename=M%F6rz", "-X", "POST"),
        ("/api/v2/user/files/upload?path=M%F6rz", "-H", token, "-d", "b"),
        ("/api/v2/user/files", "-H", token, "-F", f"filenames=@{tmp_path}/b;filename={latin}"),
    ]:
        with pytest.raises(CommandFailed, match="UTF-8"):
            user.https(path, *words)
    assert user.stored() == {latin: b"a"}


def test_a_form_stores_each_file_under_its_name_or_says_where_it_stopped(user, tmp_path):
    token = "authorization: Bearer " + user.basic().get("/api/v2/user/token").json()["access_token"]
    for name in "12":
        (tmp_path / name).write_text(name)
    one, two = f"filenames=@{tmp_path}/1", f"filenames=@{tmp_path}/2"
    send = lambda *words: user.https("/api/v2/user/files", "-H", token, *words)
    send("-F", one + r";filename=2026\jan", "-F", two + r";filename=2027\jan")
    for second in [f"{two},{tmp_path}/1", f"{two};filename=1", f"{two};filename=a/1", f'{two};filename=a"b']:
        with pytest.raises(CommandFailed, match="the first 1 file arrived"):
            send("-F", one, "-F", second)
    with pytest.raises(CommandFailed, match="412"):
        send("-H", "if-none-match: *", "-F", f"{two};filename=1")
    assert user.stored() == {r"2026\jan": b"1", r"2027\jan": b"2", "1": b"1"}


@pytest.mark.parametrize(
    "condition", [{"if-match": '"other"'}, {"if-unmodified-since": "Sat, 01 Jan 2000 00:00:00 GMT"}]
)
def test_no_route_ignores_the_condition_of_a_change(user, condition):
    assert user.basic().put("/files/a", data=b"old").status_code == 201
    token = user.basic().get("/api/v2/user/token").json()["access_token"]
    with Client(user.cluster) as client:
        client.headers.update(condition | {"authorization": f"Bearer {token}"})
        answers = [
            client.put("/files/a", data=b"new"),
            client.post("/api/v2/user/files/upload?path=a", data=b"new"),
            client.post("/api/v2/user/files", files={"filenames": ("a", b"new")}),
            client.delete("/api/v2/user/files?path=a"),
        ]
    assert ([answer.status_code for answer in answers], user.stored()) == ([501] * 4, {"a": b"old"})


@pytest.mark.parametrize("path", ["../x", "a/%2e%2E/x", "a%2Fb", "a%00b", "."])
def test_a_path_that_is_no_list_of_names_is_refused(user, path):
    assert response_of(user.raw(f"PUT /files/{path}", "content-length: 1\r\n", b"x")).status == 400
    assert user.stored() == {}


@pytest.mark.parametrize("name", ["<img src=x>\"'.html", "a\r\nx: y.svg", "\u202egpj.pdf", "ü 漢%;.csv"])
def test_a_hostile_name_stays_text_and_a_file_is_never_shown(user, name):
    ok(user.basic().put("/files/" + quote(name), data=b"<script>alert(1)</script>"))
    browser = user.browser()
    page = browser.get("/browse/").text
    assert "<img" not in page and "\u202e" not in page and f"/files/{quote(name)}" in page
    headers = ok(browser.get("/files/" + quote(name))).headers
    assert re.fullmatch(
        r"""attachment; filename="[ !#-~]*"; filename\*=UTF-8''[\w.%~-]*""", headers["content-disposition"]
    )
    assert (headers["content-type"], headers["x-content-type-options"]) == ("application/octet-stream", "nosniff")
    assert "sandbox" in headers["content-security-policy"] and "x" not in headers


@pytest.mark.parametrize("node", [0, 1], ids=["staged", "in place"])
@pytest.mark.parametrize(
    ("headers", "body"),
    [
        ("content-length: 9\r\n", b"short"),
        ("transfer-encoding: chunked\r\n", b"5\r\nshort\r\n"),
        ("content-length: 5\r\ntransfer-encoding: chunked\r\n", b"short"),
        ("", b"short"),
        ("content-length: 5\r\ncontent-encoding: gzip\r\n", b"short"),
        ("content-length: 5\r\ncontent-range: bytes 0-4/9\r\n", b"short"),
        ("transfer-encoding: chunked\r\ncontent-range: bytes 0-8/9\r\n", b"5\r\nshort\r\n0\r\n\r\n"),
    ],
)
def test_a_body_that_is_not_known_to_be_whole_replaces_nothing(user, node, headers, body):
    ok(user.basic().put("/files/a", data=b"old"))
    with user.raw("PUT /files/a", headers, body, node) as line:
        soon(lambda: len(user.events("kind=session_opened")) == 2)
    assert line.fileno() == -1
    user.await_logout()
    assert user.stored() == {"a": b"old"}


def test_a_wrong_digest_discards_the_upload(user):
    client, digest = user.basic(), {"content-digest": f"sha-256=:{b64encode(hashlib.sha256(DATA).digest()).decode()}:"}
    assert client.put("/files/a", data=DATA[::-1], headers=digest | {"upload-tag": "t"}).status_code == 400
    assert user.stored() == {} and plan(client, "a", len(DATA)).headers["upload-offset"] == "0"
    assert client.put("/files/a", data=DATA, headers={"content-digest": "md5=:AA==:"}).status_code == 400
    assert client.put("/files/a", data=DATA, headers=digest).status_code == 201
    assert client.put("/files/a", data=b"new", headers={"if-none-match": "*"}).status_code == 412
    assert user.stored() == {"a": DATA}


@pytest.mark.parametrize("old", [{}, {"a": b"old"}], ids=["new", "replacing"])
def test_an_upload_resumes_on_another_node_only_with_its_tag_total_and_offset(cluster, user, old):
    client, total = user.basic(node=1), len(DATA)
    for name, content in old.items():
        ok(client.put(f"/files/{name}", data=content))
    with user.uploading("a", DATA, 2 * MIB):
        soon(lambda: cluster.get(f"uploads?username={user.name}") != [])
    soon(lambda: int(plan(client, "a", total).headers["upload-offset"]) > MIB)
    kept = int(plan(client, "a", total).headers["upload-offset"])
    assert [(one["name"], one["size"]) for one in client.get("/files/").json()] == [("a", 3)] * len(old)
    assert client.get("/files/a").content == b"old" if old else client.get("/files/a").status_code == 404

    def resume(offset, tag="t", data=DATA):
        headers = {"upload-tag": tag, "content-range": f"bytes {offset}-{len(data) - 1}/{len(data)}"}
        return client.put("/files/a", data=data[offset:], headers=headers)

    wrong = [resume(0), resume(kept - 1), resume(kept, tag="other"), resume(kept, data=DATA + b"x")]
    assert [(it.status_code, int(it.headers["upload-offset"])) for it in wrong] == [
        (409, kept),
        (409, kept),
        (409, 0),
        (409, 0),
    ]
    headers = f"upload-tag: t\r\ncontent-length: {total - kept}\r\ncontent-range: bytes {kept}-{total - 1}/{total}\r\n"
    with user.raw("PUT /files/a", headers + "expect: 100-continue\r\n") as first:
        assert b" 100 " in first.recv(100)
        assert resume(kept).status_code == 409
        first.sendall(DATA[kept:])
        assert response_of(first).status == 201
    assert client.get("/files/a").content == DATA
    user.await_logout()
    assert sha256(DATA) in user.browser().get("/receipts.csv").text


@pytest.mark.parametrize("old", [None, b"old"], ids=["new", "replacing"])
def test_the_parts_of_the_portal_and_of_sftp_leave_each_other_alone(cluster, user_with, old):
    user = user_with(filters=RESUMABLE)

    def kept():
        return len(cluster.get(f"uploads?username={user.name}"))

    if old:
        user.client().write("a", old)
    with user.uploading("a", DATA, 2 * MIB):
        soon(lambda: kept() == 1)
    soon(lambda: int(plan(user.basic(), "a", len(DATA)).headers["upload-offset"]) > MIB)

    client = user.client()
    if old:
        assert (client.stat("a").st_size, client.read("a")) == (3, old)
    else:
        pytest.raises(FileNotFoundError, client.stat, "a")

    file = client.open("a", "w", 0)
    file.write(b"kept?")
    soon(lambda: kept() == 2)
    user.leave()
    assert int(plan(user.basic(), "a", len(DATA)).headers["upload-offset"]) > MIB

    with user.uploading("a", DATA, MIB, tag="another"):
        client = user.client()
        soon(lambda: client.stat("a").st_size == 4)
        client.write("a", b" and resumed", "a")
    assert user.stored() == {"a": b"kept and resumed"}


def test_limits_refuse_before_the_body_with_their_own_status(user_with, hook):
    patterns = [{"path": "/", "denied_patterns": ["*.exe"]}]
    filters, permissions = {"max_upload_file_size": 2000, "file_patterns": patterns}, {"/": ["*"], "/ro": ["list"]}
    user = user_with(quota_size=1500, filters=filters, permissions=permissions)
    (user.home / "ro").mkdir()
    for name, size, status in [("a", 1600, 507), ("a", 2001, 413), ("a.exe", 1, 403), ("ro/a", 1, 403)]:
        refusal = response_of(user.raw(f"PUT /files/{name}", f"content-length: {size}\r\nexpect: 100-continue\r\n"))
        assert (refusal.status, plan(user.basic(), name, size).status_code) == (status, status)
        assert status != 507 or "no room for 1.6 KiB more. The limit is 1.5 KiB" in refusal.headers["flotilla-error"]
    assert user.basic().put("/files/a", data=iter([b"x" * 1000] * 2)).status_code == 507
    client = user.basic()
    ok(client.put("/files/b", data=b"x" * 1000))
    assert plan(client, "c", 1000).status_code == 507
    ok(client.delete("/files/b"))
    assert plan(client, "c", 1000).status_code == 204
    hook.once("", answer(403))
    assert user.basic(STRICT).put("/files/a", data=b"x").status_code == 403
    assert user.stored() == {}


def test_a_file_that_is_replaced_between_two_ranges_comes_whole(user):
    client = user.basic()
    ok(client.put("/files/a", data=b"old content"))
    first = client.get("/files/a", headers={"range": "bytes=0-3"})
    rest = {"range": "bytes=4-", "if-range": first.headers["etag"]}
    assert (first.status_code, first.content, client.get("/files/a", headers=rest).content) == (
        206,
        b"old ",
        b"content",
    )
    ok(client.put("/files/a", data=b"new CONTENT"))
    second = client.get("/files/a", headers=rest)
    assert (second.status_code, second.content) == (200, b"new CONTENT")
    assert client.get("/files/a", headers={"range": "bytes=11-"}).status_code == 416


def test_large_heads_and_forms_are_refused(user):
    assert user.basic().get("/files/", headers={"x": "x" * 33_000}).status_code == 431
    assert user.browser().post("/login", data={"username": "x" * 100_000}).status_code == 413


def test_one_limit_holds_for_all_protocols_and_an_idle_session_gives_way(user_with):
    user = user_with(max_sessions=1)
    browser = user.browser()
    sftp = user.client(node=1)
    refused = browser.get("/files/")
    assert refused.status_code == 429 and "1 of 1 sessions: on node2" in refused.headers["flotilla-error"]
    sftp.leave()
    with user.uploading("a", DATA, MIB):
        assert user.basic(node=1).get("/files/").status_code == 429
    client = user.basic(node=1)
    soon(lambda: client.get("/files/").ok)
    assert len({ok(client.put(f"/files/{n}", data=b"x")).headers["flotilla-session"] for n in range(50)}) == 1


def test_a_login_removes_no_later_version_of_what_its_earlier_session_has_downloaded(user_with):
    user = user_with(max_sessions=1)
    script = user.script()
    (user.home / "a").write_text("first")
    first_session = ok(script.get("/files/a")).headers["flotilla-session"]
    # This login takes the slot, and so ends the portal's session.
    user.client().leave()
    soon(lambda: user.sessions() == [])
    (user.home / "a").write_text("the later one")

    refused = script.delete("/files/a")

    assert (refused.status_code, "changed since" in refused.text) == (409, True)
    assert ok(script.get("/files/a")).headers["flotilla-session"] != first_session
    ok(script.delete("/files/a"))


def test_concurrent_transfers_of_one_session_all_end_under_its_bandwidth_limit(user_with, aside):
    user = user_with(download_bandwidth=1000)
    (user.home / "a").write_bytes(DATA[:MIB])
    token = {"authorization": "Bearer " + user.basic().get("/api/v2/user/token").json()["access_token"]}
    downloads = [aside(Client(user.cluster).get, "/files/a", headers=token, timeout=20) for _ in range(3)]
    assert {(it.result().content, it.result().headers["flotilla-session"]) for it in downloads} == {
        (DATA[:MIB], user.sessions()[0]["connection_id"])
    }


def test_a_revocation_resets_a_download_and_ends_an_upload(user):
    with open(user.home / "endless", "wb") as file:
        file.truncate(1 << 30)
    download = user.basic().get("/files/endless", stream=True)
    with user.uploading("a", DATA, MIB, node=1) as upload:
        user.cluster.cli("user", "update", user.name, "--portal", "")
        with pytest.raises(OSError):
            upload.sendall(DATA[MIB:])
            response_of(upload)
    with pytest.raises(OSError):
        sum(map(len, download.iter_content(MIB)))
    user.await_logout()
    assert os.listdir(user.home) == ["endless"]
    assert len(user.events("kind=download&status=failed")) == 1


def test_a_stalled_body_ends_and_publishes_nothing(user):
    with user.uploading("a", DATA, MIB, node=STRICT) as line:
        line.settimeout(60)
        assert response_of(line).status == 408
    assert user.stored() == {}


def test_receipts_cover_all_protocols_and_hide_what_the_user_cannot_see(user_with, tmp_path):
    user = user_with()
    user.client(node=STRICT).write("=by-sftp", DATA)
    user.client().write("plain", b"1")
    ok(user.basic().put("/files/secret.key", data=b"2"))
    user.await_logout()
    user.cluster.cli("user", "update", user.name, "--file-patterns", "/=!*.key:hide")
    browser = user.browser(node=1)
    rows = {row["path"]: row for row in csv.DictReader(browser.get("/receipts.csv").text.splitlines())}
    seen = {path: (row["protocol"], row["result"], row["sha256"]) for path, row in rows.items()}
    assert seen == {"/=by-sftp": ("SFTP", "Stored", sha256(DATA)), "/plain": ("SFTP", "Stored", "")}
    assert sha256(DATA) in browser.get("/receipts").text
    ok(user.cluster.rest("DELETE", f"users/{user.name}"))
    ok(user.cluster.rest("POST", "users", user.cluster.record(username=user.name, filters={"portal": ["files"]})))
    assert "by-sftp" not in user.browser().get("/receipts").text


def test_an_automation_moves_an_upload_and_a_mount_is_served(user_with, cluster):
    cluster.cli("folder", "add", "portal-inbox", "--mapped-path", cluster.files.folder / "portal-inbox")
    user = user_with(virtual_folders=[{"name": "portal-inbox", "virtual_path": "/box", "read_only": True}])
    cluster.cli(
        "automation", "add", "portal", "--on", "arrival", "--user", user.name, "--move-to", "folder:portal-inbox"
    )
    client = user.basic()
    ok(client.put("/files/a.csv", data=DATA))
    soon(lambda: client.get("/files/box/a.csv").content == DATA)
    assert [client.put("/files/box/b", data=b"x").status_code, client.delete("/files/box/a.csv").status_code] == [
        403,
        403,
    ]
    assert Client(cluster).get("/files/").status_code == 401
