"""Tests links: what their guests can reach, their uses, and how they end."""

import json
import os
import re
import threading

import pytest
from support.cluster import MIB
from support.portal import STRICT, cluster, hook, user, user_with  # noqa: F401
from support.portal_cluster import Browser, Client, response_of, sha256
from support.processes import soon
from support.proxy import answer
from support.servers import ok

# ruff: noqa: F811


@pytest.fixture
def owner(user):
    (user.home / "out/deeper").mkdir(parents=True)
    for name in ["private", "out/a", "out/b", "out/deeper/c"]:
        (user.home / name).write_text(name)
    (user.home / "out/leak").symlink_to("../private")
    return user.browser()


def links(user):
    return json.loads(user.cluster.cli("link", "list", user.name))


@pytest.mark.parametrize("kind", ["file", "drop"])
def test_twenty_guests_on_three_nodes_race_for_one_use(user, owner, aside, kind):
    link, start = owner.share("/out/a" if kind == "file" else "/out", kind, max_uses="1"), threading.Barrier(20)

    def race(number):
        guest = Client(user.cluster, number % 3)
        guest.get(link)
        start.wait()
        return guest.request("GET" if kind == "file" else "PUT", link + "/a", data=b"x" * (kind == "drop")).status_code

    statuses = sorted(it.result() for it in [aside(race, number) for number in range(20)])
    assert statuses[0] == (200 if kind == "file" else 201) and set(statuses[1:]) <= {404, 429}
    assert len(list(user.home.glob("out/a-*"))) == (kind == "drop")
    assert [(link["uses"], link["ended"]) for link in links(user)] == [(1, "its uses are spent")]


def test_a_guest_reaches_only_what_its_link_gives(user, owner):
    file, folder, drop = owner.share("/out/a", "file"), owner.share("/out", "folder"), owner.share("/out", "drop")
    guest = Client(user.cluster, node=1)
    assert (guest.get(file + "/a").text, guest.get(folder + "/b").text) == ("out/a", "out/b")
    assert sorted(entry["name"] for entry in guest.get(folder).json()) == ["a", "b"]
    refused = [
        guest.get(file + "/b"),
        guest.head(file + "/b"),
        guest.get(folder + "/leak"),
        guest.head(folder + "/leak"),
        guest.put(folder + "/new", data=b"x"),
        guest.delete(folder + "/a"),
        guest.get(drop + "/a"),
    ]
    assert [it.status_code for it in refused] == [403] * 7
    assert {guest.get(f"{folder}/{name}").status_code for name in ["deeper/c", "..%2Fprivate"]} == {400}
    assert {guest.get(page).status_code for page in ["/files/", "/receipts", "/links", "/account"]} == {401}
    assert not re.search(f"{user.name}|/out", Browser(user.cluster).get(drop).text)

    (user.home / "out").rename(user.home / "moved")
    (user.home / "out").symlink_to(".")
    assert [guest.get(folder + "/private").status_code, guest.put(drop + "/x", data=b"x").status_code] == [404, 404]


def test_a_link_to_a_file_gives_no_later_file_and_ended_links_look_alike(user, owner):
    replaced, spent, revoked = (owner.share(f"/out/{name}", "file", max_uses="1") for name in "abb")
    guest = Client(user.cluster)
    ok(user.basic().put("/files/out/a", data=b"later"))
    first = ok(guest.get(spent + "/b", headers={"range": "bytes=0-1"}))
    assert first.text + ok(guest.get(spent + "/b", headers={"range": "bytes=2-"})).text == "out/b"
    user.cluster.cli("link", "revoke", user.name, links(user)[-1]["id"])
    answers = [Client(user.cluster, 2).get(it) for it in [replaced + "/a", spent + "/b", revoked + "/b", "/link/x/b"]]
    assert {(it.status_code, it.text) for it in answers} == {(404, answers[-1].text)}
    assert [link["uses"] for link in links(user)] == [0, 1]
    assert "its file has changed" in owner.get("/links").text
    (user.home / "out/a").unlink()
    assert guest.get(replaced + "/a").text == answers[-1].text


def test_dropped_files_never_meet_and_obey_the_owners_rules(user_with, hook):
    user = user_with(quota_size=2 * MIB, filters={"file_patterns": [{"path": "/", "allowed_patterns": ["*.pdf"]}]})
    link, (first, second) = user.browser().share("/", "drop"), [Client(user.cluster, node) for node in [0, STRICT]]
    calls = []
    hook.usual = lambda request: calls.append(json.loads(request.body)) or answer(200)(request)
    names = [
        ok(guest.put(link + "/note.pdf", data=data)).json()["name"] for guest, data in [(first, b"1"), (second, b"2")]
    ]
    assert user.stored() == dict(zip(names, [b"1", b"2"], strict=True)) and re.fullmatch(r"note-\w{12}\.pdf", names[0])
    assert {call["link"] for call in calls} == {links(user)[0]["id"]}
    refused = [
        first.put(f"{link}/{name}", data=b"x" * size)
        for name, size in [("note.pdf", 1), ("a.exe", 1), ("b.pdf", MIB + 1)]
    ]
    assert [it.status_code for it in refused] == [412, 403, 413]
    ok(first.put(link + "/c.pdf", data=os.urandom(MIB)))
    assert first.put(link + "/d.pdf", data=os.urandom(MIB)).json() == {"error": "the link's owner has reached a limit"}
    assert links(user)[0]["uses"] == 3
    browser = Browser(user.cluster)
    assert sha256(b"form") in browser.post(link, files={"filenames": ("e.pdf", b"form")}).text


def test_a_password_guards_each_way_to_a_link(user, owner):
    link, browser = owner.share("/out", "folder", password="the word"), Browser(user.cluster)
    assert (
        "has a password" in browser.get(link + "/a").text
        and browser.post(link, data={"password": "x"}).status_code == 401
    )
    assert [
        Client(user.cluster).get(link + "/a", auth=auth).status_code for auth in [None, ("", "x"), ("", "the word")]
    ] == [401, 401, 200]
    ok(browser.post(link, data={"password": "the word"}))
    browser.node = 1
    assert browser.get(link + "/a").text == "out/a"
    (cookie,) = browser.cookies
    cookie.value = "x" + cookie.value
    assert "has a password" in browser.get(link).text


@pytest.mark.parametrize(
    "change", [["--disable"], ["--portal", "files"], ["--denied-ip", "127.0.0.0/8"], ["--home-dir"]]
)
def test_a_link_works_only_while_its_owner_could_do_the_same(user, owner, change):
    link, other = owner.share("/", "drop"), [user.home.with_name(user.name + "-other")] * (change == ["--home-dir"])
    ok(Client(user.cluster).put(link + "/a", data=b"x"))
    user.cluster.cli("user", "update", user.name, *change, *other)
    assert Client(user.cluster).put(link + "/b", data=b"x").status_code == 404
    user.cluster.cli(
        "user", "update", user.name, "--enable", "--portal", "all", "--denied-ip", "", "--home-dir", user.home
    )
    is_paused = change[0] in ["--disable", "--denied-ip"]
    assert Client(user.cluster).put(link + "/b", data=b"x").ok == is_paused == (links(user)[0]["ended"] == "")


@pytest.mark.parametrize("end", ["revocation", "owner"])
def test_a_revocation_or_the_owners_login_cuts_a_guest(user_with, end):
    user = user_with(max_sessions=1)
    owner = user.browser()
    link = owner.share("/", "drop")
    with user.cluster.connect(node=1) as guest:
        guest.sendall(f"PUT {link}/a HTTP/1.1\r\nhost: portal\r\ncontent-length: 2\r\n\r\nx".encode())
        soon(lambda: links(user)[0]["uses"] == 1)
        if end == "owner":
            user.client().listdir()
        else:
            ok(owner.submit("/links", id=links(user)[0]["id"]))
        with pytest.raises(OSError):
            guest.sendall(b"x")
            response_of(guest)
    assert user.stored() == {}
