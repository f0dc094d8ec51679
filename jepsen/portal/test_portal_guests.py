"""Tests what a guest meets in a day's work: folders, broken transfers, and links that cannot work."""

import contextlib
import json
import os
import re

import pytest
from support.cluster import MIB
from support.portal import STRICT, cluster, hook, user, user_with  # noqa: F401
from support.portal_cluster import Browser, Client, response_of
from support.processes import soon
from support.proxy import answer
from support.servers import ok

# ruff: noqa: F811
LARGE = os.urandom(32 * MIB)


def links(user):
    return json.loads(user.cluster.cli("link", "list", user.name))


def get_from(cluster, source, path):
    with cluster.connect(source=source) as line:
        line.sendall(f"GET {path} HTTP/1.1\r\nhost: portal\r\n\r\n".encode())
        return response_of(line).status


def begin_upload(user, path, node=0, headers=""):
    line = user.cluster.connect(node)
    line.sendall(f"PUT {path} HTTP/1.1\r\nhost: portal\r\ncontent-length: 2\r\n{headers}\r\nx".encode())
    soon(lambda: links(user)[0]["uses"] == 1)
    return line


def test_a_guest_sends_folders_only_where_the_link_takes_them(user):
    owner, first, second = user.browser(), Client(user.cluster), Client(user.cluster, node=1)
    flat, deep = owner.share("/", "drop", max_uses="1"), owner.share("/", "drop", subfolders="yes", max_uses="2")

    assert [first.put(flat + path).status_code for path in ["/scans/?parents=true", "/scans/a"]] == [400, 400]
    assert (list(user.home.iterdir()), links(user)[0]["uses"]) == ([], 0)

    ok(first.put(deep + "/scans/empty/?parents=true"))
    for guest in [first, second]:
        ok(guest.put(deep + "/scans/2026/a.pdf", data=b"x"))
    found = [re.sub(r"-\w{12}", "-MARK", str(path.relative_to(user.home))) for path in user.home.glob("*/*")]
    assert sorted(found) == ["scans-MARK/2026", "scans-MARK/2026", "scans-MARK/empty"]


def test_a_link_takes_ten_folders_for_each_use(user):
    link, guest = user.browser().share("/", "drop", subfolders="yes", max_uses="1"), Client(user.cluster)
    assert (guest.put(link + "/e/large", data=bytes(MIB + 1)).status_code, list(user.home.iterdir())) == (413, [])

    refusal = guest.put(link + "/d" * 11 + "/")
    assert (refusal.status_code, len(list(user.home.rglob("*")))) == (403, 10)


def test_a_link_with_subfolders_reaches_no_mount_and_nothing_beside_it(user_with, cluster):
    cluster.cli("folder", "add", "portal-prices", "--mapped-path", cluster.files.folder / "portal-prices")
    user = user_with(
        permissions={"/": ["*"], "/out/closed": ["list"]},
        virtual_folders=[{"name": "portal-prices", "virtual_path": "/out/prices"}],
    )
    for name in ["out/sub/a", "out/closed/a", "outside/a"]:
        (user.home / name).parent.mkdir(parents=True)
        (user.home / name).write_text(name)
    (user.home / "out/sub/leak").symlink_to("../../outside")
    ok(user.basic().put("/files/out/prices/a", data=b"x"))

    link, guest = user.browser().share("/out", "folder", subfolders="yes"), Client(cluster)
    assert sorted(entry["name"] for entry in guest.get(link).json()) == ["closed", "sub"]
    assert [entry["name"] for entry in guest.get(link + "/sub/").json()] == ["a"]
    assert guest.get(link + "/sub/a").text == "out/sub/a"
    paths = ["prices/", "prices/a", "closed/a", "sub/leak/", "sub/leak/a"]
    assert [guest.get(f"{link}/{path}").status_code for path in paths] == [403] * 5


@pytest.mark.parametrize("how", ["removal", "rename above", "other program"])
def test_a_folders_link_ends_with_that_folder(user, how):
    (user.home / "top/out").mkdir(parents=True)
    owner, client = user.browser(), user.basic()
    give, take = owner.share("/top/out", "folder"), owner.share("/top/out", "drop")

    match how:
        case "removal":
            user.client().rmdir("top/out")
        case "rename above":
            ok(client.post("/files/top?rename=old"))
        case "other program":
            (user.home / "top/out").rename(user.home / "old")
    ok(client.put("/files/top/out/?parents=true"))

    guest = Client(user.cluster)
    assert [guest.get(give).status_code, guest.put(take + "/a", data=b"x").status_code] == [404, 404]
    assert Browser(user.cluster).get(take).status_code == 404
    assert owner.get("/links").text.count("its folder was removed") == 2


@pytest.mark.parametrize("fault", ["break", "digest", "hook"])
def test_an_upload_that_stores_nothing_gives_its_use_back(user, hook, fault):
    link, guest = user.browser().share("/", "drop", max_uses="1"), Client(user.cluster, STRICT)

    match fault:
        case "break":
            with begin_upload(user, link + "/a"):
                assert guest.put(link + "/a", data=b"xy").status_code == 429
        case "digest":
            assert guest.put(link + "/a", data=b"xy", headers={"content-md5": "0" * 32}).status_code == 400
        case "hook":
            hook.usual = lambda request: answer(403 if b'"upload"' in request.body else 200)(request)
            assert guest.put(link + "/a", data=b"xy").status_code == 403
            hook.usual = answer(200)

    soon(lambda: ok(guest.put(link + "/a", data=b"xy")))
    assert guest.put(link + "/b", data=b"xy").status_code == 404
    assert list(user.stored().values()) == [b"xy"]


def test_guests_who_lose_the_race_for_the_last_use_are_asked_to_try_again(user):
    link = user.browser().share("/", "drop", max_uses="1")
    head = f"PUT {link}/a HTTP/1.1\r\nhost: portal\r\ncontent-length: 2\r\nexpect: 100-continue\r\n\r\n"

    with contextlib.ExitStack() as stack:
        lines = [stack.enter_context(user.cluster.connect(node)) for node in range(3)]
        for line in lines:
            line.sendall(head.encode())
        assert sorted(int(line.recv(99).split()[1]) for line in lines) == [100, 429, 429]


def test_a_guest_who_reloads_during_the_only_upload_gets_the_page_again(user):
    link, guest = user.browser().share("/", "drop", max_uses="1"), Browser(user.cluster)
    ok(guest.get(link))
    (cookie,) = guest.cookies

    with begin_upload(user, link + "/a", headers=f"cookie: {cookie.name}={cookie.value}\r\n"):
        assert 'id="upload"' in guest.get(link).text


@pytest.mark.long
def test_an_upload_whose_node_dies_gives_its_use_back(user):
    link = user.browser().share("/", "drop", max_uses="1")
    with begin_upload(user, link + "/a", node=1):
        user.cluster.restart(1)

    soon(lambda: ok(Client(user.cluster).put(link + "/a", data=b"xy")))
    assert links(user)[0]["uses"] == 1


@pytest.mark.parametrize("has_cookies", [True, False])
def test_a_guest_finishes_a_broken_download_with_the_last_use(user, has_cookies):
    (user.home / "large").write_bytes(LARGE)
    (user.home / "other").write_text("x")
    link, guest = user.browser().share("/", "folder", max_uses="1"), Browser(user.cluster)
    if has_cookies:
        ok(guest.get(link))

    with guest.get(link + "/large", stream=True) as broken:
        part = broken.raw.read(MIB)
        assert Client(user.cluster).get(link + "/large").status_code == 404
    assert get_from(user.cluster, "127.0.0.9", link + "/large") == 404

    if has_cookies:
        page = guest.get(link).text
        assert "large" in page and "other" not in page
    else:
        guest = Client(user.cluster, node=1)
    assert guest.get(link + "/other").status_code == 404
    assert part + soon(lambda: ok(guest.get(link + "/large", headers={"range": f"bytes={MIB}-"}))).content == LARGE
    assert Client(user.cluster).get(link + "/large").status_code == 404


def test_a_guest_keeps_the_claim_of_a_cookie_that_came_with_the_broken_download(user):
    (user.home / "large").write_bytes(LARGE)
    link, guest = user.browser().share("/large", "file", max_uses="1"), Browser(user.cluster)
    guest.get(link + "/large", stream=True).close()
    soon(lambda: ok(Client(user.cluster).head(link + "/large")))

    ok(guest.get(link))
    assert guest.get(link + "/large", headers={"range": "bytes=-9"}).content == LARGE[-9:]
    assert Client(user.cluster).get(link + "/large").status_code == 404


def test_a_link_is_made_and_shown_by_what_its_guests_can_do(user):
    (user.home / "real/sub").mkdir(parents=True)
    (user.home / "current").symlink_to("real")
    (user.home / "a").write_text("content")
    share = {"scope": 1, "paths": ["/current/sub"]}
    assert "follow no symlink" in user.script().post("/api/v2/user/shares", json=share).text

    link = user.browser().share("/a", "file")
    user.cluster.cli("user", "update", user.name, "--permission", "/=download")
    assert f"{link}/a" in Browser(user.cluster).get(link).text


def test_guests_keep_the_owners_addresses_until_an_admin_frees_new_links(user_with, cluster):
    user = user_with(filters={"allowed_ip": ["127.0.0.1/32"]})
    owner = user.browser()
    assert "only from the owner's addresses: 127.0.0.1/32" in owner.get("/share/?kind=folder").text
    old = owner.share("/", "folder")

    cluster.cli("user", "update", user.name, "--portal", "all,guests-anywhere")
    new = owner.share("/", "folder")
    assert [get_from(cluster, "127.0.0.9", link) for link in [old, new]] == [404, 200]
    assert [len(link["restrictions"]) for link in links(user)] == [1, 0]
    assert owner.get("/links").text.count("only from the owner's addresses") == 1

    cluster.cli("user", "update", user.name, "--portal", "all")
    assert [get_from(cluster, source, new) for source in ["127.0.0.9", "127.0.0.1"]] == [404, 200]


def test_a_link_says_to_its_owner_why_it_does_not_work(user_with):
    user = user_with(quota_files=1)
    owner = user.browser()
    owner.share("/", "folder")
    owner.share("/", "drop")
    ok(user.basic().put("/files/a", data=b"x"))
    user.cluster.cli("user", "update", user.name, "--permission", "/=list,upload")

    assert [link["ended"] for link in links(user)] == ["its owner may not download there now", ""]
    owner = user.browser()
    assert "may not download" in owner.get("/links").text
    soon(lambda: "your space is full" in owner.get("/links").text)


def test_a_script_makes_lists_and_ends_links_and_an_admin_lists_all(user):
    (user.home / "a").write_text("content")
    script, route = user.script(), "/api/v2/user/shares"
    share = {"name": "For <Ann>", "scope": 1, "paths": ["/a"], "max_tokens": 2}

    unserved = [{"scope": 3}, {"paths": ["/a", "/b"]}, {"allow_from": ["192.0.2.0/24"]}, {"expires_at": 4 * 10**12}]
    refused = [script.post(route, json=share | more) for more in [*unserved, {"pasword": "x"}, {"paths": [""]}]]
    assert ([it.status_code for it in refused], links(user)) == ([400] * 6, [])

    made = ok(script.post(route, json=share)).json()
    path = made["url"].removeprefix(user.cluster.url()) + "/a"
    assert Client(user.cluster).get(path).text == "content"
    assert [(it["id"], it["name"], it["used_tokens"]) for it in script.get(route).json()] == [
        (made["id"], "For <Ann>", 1)
    ]
    assert "For &lt;Ann&gt;" in user.browser().get("/links").text

    everyones = json.loads(user.cluster.cli("link", "list"))
    assert (user.name, "For <Ann>") in [(link["username"], link["label"]) for link in everyones]
    assert [script.delete(f"{route}/{made['id']}").status_code for _ in range(2)] == [200, 404]
    assert Client(user.cluster).get(path).status_code == 404


def test_a_relative_path_that_can_mean_two_files_is_refused(user_with):
    user = user_with(filters={"start_directory": "/sub"})
    script = user.script()
    ok(script.post("/api/v2/user/files/upload?path=x.csv&mkdir_parents=true", data=b"meant"))
    (user.home / "x.csv").write_text("other")

    def share(path):
        return script.post("/api/v2/user/shares", json={"scope": 1, "paths": [path]})

    for refusal in [share("x.csv"), script.post("/api/v2/user/streamzip", json=["x.csv"])]:
        assert (refusal.status_code, "/sub/x.csv or /x.csv" in refusal.text) == (400, True)
    assert [share(path).json()["paths"] for path in ["sub/x.csv", "/x.csv"]] == [["/sub/x.csv"], ["/x.csv"]]
