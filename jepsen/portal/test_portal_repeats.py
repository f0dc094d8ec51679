"""Tests that a guest's repeated file arrives once, although a job has taken the first one away."""

import base64
import hashlib
import json
import shutil
import threading

from support.portal import STRICT, cluster, hook, user, user_with  # noqa: F401
from support.portal_cluster import Browser, Client, sha256
from support.processes import soon
from support.proxy import answer
from support.servers import ok

# ruff: noqa: F811


def digest(data):
    return {"repr-digest": f"sha-256=:{base64.b64encode(hashlib.sha256(data).digest()).decode()}:"}


def ask(guest, address, data):
    """Asks as the page does before an upload."""
    return guest.head(address, headers={"upload-tag": "t", "upload-length": str(len(data))} | digest(data))


def uses(user):
    return json.loads(user.cluster.cli("link", "list", user.name))[0]["uses"]


def collect(user):
    """Empties the home, and returns the contents of its files."""
    found = sorted(user.stored().values())
    for path in user.home.iterdir():
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink()
    return found


def test_a_repeat_through_another_node_stores_nothing_and_spends_nothing(user):
    link = user.browser().share("/", "drop", max_uses="2")
    guest = Browser(user.cluster)
    first = ok(guest.put(link + "/a", data=b"one")).json()
    assert collect(user) == [b"one"]

    guest.node = 1
    assert ok(guest.put(link + "/a", data=b"one")).json() == first
    assert sha256(b"one") in ok(guest.post(link, files={"filenames": ("a", b"one")})).text
    assert (collect(user), uses(user)) == ([], 1)

    ok(guest.put(link + "/a", data=b"two"))
    assert (collect(user), uses(user)) == ([b"two"], 2)


def test_a_return_to_an_earlier_content_arrives(user):
    link = user.browser().share("/", "drop")
    guest = Client(user.cluster)

    for data in [b"one", b"two", b"one"]:
        ok(guest.put(link + "/a", data=data, headers=digest(data)))
        assert collect(user) == [data]


def test_a_digest_finds_a_repeat_on_a_spent_link_but_hides_no_other_content(user):
    link = user.browser().share("/", "drop", subfolders="yes", max_uses="1")
    guest = Client(user.cluster)
    ok(guest.put(link + "/d/empty/"))
    first = ok(guest.put(link + "/d/a", data=b"one")).json()
    collect(user)

    guest.node = 2
    ok(guest.put(link + "/d/empty/"))
    assert guest.put(link + "/d/a", data=b"one", headers=digest(b"one")).json() == first
    assert guest.put(link + "/d/a", data=b"two", headers=digest(b"one")).status_code == 400
    assert guest.put(link + "/d/a", data=b"two", headers=digest(b"two")).status_code == 404
    assert guest.put(link + "/d/other/").status_code == 404
    assert list(user.home.iterdir()) == []


def test_a_guest_learns_nothing_of_another_guests_files(user):
    link = user.browser().share("/", "drop", max_uses="2")
    first = Client(user.cluster)
    second = Client(user.cluster)
    ok(first.put(link + "/a", data=b"one"))
    ok(second.get(link))

    def told(guest):
        return [ok(ask(guest, link + "/a", data)).headers.get("upload-sent") for data in [b"one", b"two"]]

    assert (told(first), told(second)) == (["stored", "other"], [None, None])
    ok(second.put(link + "/a", data=b"one", headers=digest(b"one")))
    assert collect(user) == [b"one", b"one"]


def test_a_file_that_a_hook_still_reviews_is_neither_stored_nor_taken_again(user, hook, aside):
    link = user.browser().share("/", "drop", max_uses="2")
    guest = Client(user.cluster, STRICT)
    ok(guest.get(link))
    other_tab = Client(user.cluster)
    other_tab.cookies.update(guest.cookies)
    is_reviewed = threading.Event()
    may_answer = threading.Event()

    def review(request):
        if b'"upload"' in request.body:
            is_reviewed.set()
            may_answer.wait(60)
        return answer(200)(request)

    hook.usual = review
    upload = aside(lambda: guest.put(link + "/a", data=b"one"))
    assert is_reviewed.wait(60)
    try:
        assert soon(lambda: ask(other_tab, link + "/a", b"one").headers.get("upload-sent")) == "unconfirmed"
        assert other_tab.put(link + "/a", data=b"one").status_code == 409
    finally:
        may_answer.set()

    ok(upload.result())
    assert (collect(user), uses(user)) == ([b"one"], 1)
