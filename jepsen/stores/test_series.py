"""Tests series of consecutive transfers: the requests that a session saves, and the changes it must still detect."""
import re
import time

import pytest

from support.cluster import Cluster, User
from support.processes import soon
from support.proxy import answer
from support.servers import ok

NAMES = "abcdef"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """A cluster with a long series gap, so that a slow machine does not end a series."""
    yield from Cluster(tmp_path_factory.mktemp("series")).serve("series_gap_ms = 60000")


def asked(user, pattern):
    return [line for line, _ in user.proxy.seen if re.search(pattern, line)]


def with_files(user):
    user.store.put(user.place, "read at the first login", b"x")
    for name in NAMES:
        user.store.put(user.place, "in/" + name, name.encode())
    return user


def download(sftp, names):
    assert sftp.listdir("in") == list(NAMES)
    for name in names:
        assert sftp.read("in/" + name) == name.encode()


def with_c_fetched(user):
    """Returns a client that has downloaded `a` and `b`. The node has the store's answer for `c`, or is about to."""
    sftp, answered = user.client(), []
    with_files(user)  # after the login, since the scan of a root with files would end the series
    user.proxy.once(r"^GET \S*/c$", lambda request: answered.append(request.forward()) or answered[0])
    download(sftp, "ab")
    soon(lambda: bool(answered))
    return sftp


def second_session(user):
    """Opens a session through another node. The first node knows of it when this returns."""
    sftp = user.client(1)
    ok(user.cluster.rest("GET", "connections"))
    return sftp


def test_downloads_in_a_listings_order_are_fetched_ahead_and_once(s3, user_on):
    user = user_on(s3)
    sftp = with_c_fetched(user)
    assert [sftp.read("in/" + name) for name in "cdef"] == [b"c", b"d", b"e", b"f"]
    assert sorted(line[-1] for line in asked(user, r"/in/\w$")) == list(NAMES)


def test_nothing_is_fetched_ahead_out_of_order_between_removals_or_beside_another_session(s3, user_on):
    user = with_files(user_on(s3))
    download(sftp := user.client(), "aceb")
    sftp.remove("in/b")
    sftp.read("in/c")
    second_session(user)
    for name in "de":
        sftp.read("in/" + name)
    sftp.stat("in/a")
    assert [line[-1] for line in asked(user, r"^GET \S*/in/\w$")] == list("acebcde")


def test_a_failure_ahead_is_not_the_clients(s3, user_on):
    user = user_on(s3)
    sftp = user.client()
    user.proxy.once(r"^GET \S*/c$", answer(400, "InvalidRequest"))
    with_files(user)
    download(sftp, NAMES)


def test_the_sessions_own_change_is_seen(s3, user_on):
    sftp = with_c_fetched(user_on(s3))
    sftp.write("in/c", b"new")
    assert sftp.read("in/c") == b"new"


@pytest.mark.parametrize("stays", [True, False])
def test_another_sessions_change_is_seen(s3, user_on, stays):
    user = user_on(s3)
    sftp = with_c_fetched(user)
    second_session(user).remove("in/c")
    if not stays:
        user.clients.pop().leave()
        soon(lambda: [one["username"] for one in user.cluster.rest("GET", "connections").json()].count(user.name) == 1)
    pytest.raises(FileNotFoundError, sftp.read, "in/c")


def test_another_programs_change_is_seen_after_the_gap(s3, cluster_with):
    sftp = with_c_fetched(user := User(cluster_with("series_gap_ms = 3000", 1), s3))
    s3.put(user.place, "in/c", b"new")
    time.sleep(3)  # the gap
    assert sftp.read("in/c") == b"new"


@pytest.mark.parametrize("settings", ["series_gap_ms = 0", "series_gap_ms = 60000\n[actions]\nexecute_on = ['pre-download']\nhook = '/bin/true'"])
def test_a_gap_of_0_and_a_hook_before_downloads_fetch_nothing_ahead(s3, cluster_with, settings):
    user = with_files(User(cluster_with(settings, 1), s3))
    download(user.client(), "abc")
    user.clients[0].stat("in/a")
    assert len(asked(user, r"^GET \S*/in/\w$")) == 3


def fill(sftp):
    for name in NAMES:
        sftp.write("in/" + name, b"x")
    return sftp


def assert_refused_at_open(sftp, name):
    pytest.raises(OSError, sftp.open, name, "w").match("folder|directory")


def test_a_small_upload_in_a_series_looks_only_at_its_folder(s3, user_on):
    user = user_on(s3, permissions={"/": ["upload"]}, quota_files=8)
    sftp = fill(user.client())
    user.proxy.seen.clear()
    sftp.write("in/new", b"x")
    assert asked(user, "") == [f"HEAD /bucket/{user.place}/in", f"PUT /bucket/{user.place}/in/new"]
    sftp.write("in/last", b"x")
    pytest.raises(OSError, sftp.open, "in/more", "w").match("quota")
    user.assert_exact()


def test_names_that_were_there_or_were_uploaded_are_refused_at_open(store, user_on):
    user = user_on(store, permissions={"/": ["upload"]})
    for name in ["in/old", "in/folder/f"]:
        store.put(user.place, name, b"old")
    sftp = fill(user.client())
    assert_refused_at_open(sftp, "in/folder")
    for name in ["in/old", "in/a", "in/f"]:
        pytest.raises(PermissionError, sftp.open, name, "w")


def test_folders_that_a_session_makes_meanwhile_are_refused_at_open(s3, user_on):
    user = user_on(s3)
    sftp = user.client()
    sftp.mkdir("elsewhere")
    deep = sftp.open("in/implied/f", "w")
    ways = {"implied": lambda: sftp.finish(deep), "made": lambda: sftp.mkdir("in/made"), "moved": lambda: sftp.rename("elsewhere", "in/moved"),
            "theirs": lambda: second_session(user).mkdir("in/theirs")}
    for name, make in ways.items():
        fill(sftp)
        make()
        assert_refused_at_open(sftp, "in/" + name)


def test_a_file_that_another_program_stores_meanwhile_is_replaced_only_with_the_right(s3, user_on):
    user = user_on(s3, permissions={"/": ["upload"]})
    sftp = fill(user.client())
    s3.put(user.place, "in/theirs", b"theirs")
    pytest.raises(PermissionError, sftp.write, "in/theirs", b"x")
    assert user.files()["in/theirs"] == 6


def test_a_folder_of_more_than_a_page_is_asked_name_by_name(s3, user_on):
    user = user_on(s3)
    for name in [*map(str, range(1000)), "z/f"]:
        s3.put(user.place, "in/" + name, b"")
    assert_refused_at_open(fill(user.client()), "in/z")
