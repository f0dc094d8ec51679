"""Tests the ZIP archives of guests: their content, the link's limits, and their history."""

import io
import json
import time
import zipfile

import pytest
import requests
from support.cluster import MIB
from support.portal import cluster, hook, user, user_with  # noqa: F401
from support.portal_cluster import Browser, Client
from support.processes import run, soon
from support.servers import ok

# ruff: noqa: F811
ZIP = "/?zip=true"
FILES = {"a.csv": b"a", "ü b.csv": b"", "sub/c": b"c"}
LARGE = {"a": b"a", "b": bytes(32 * MIB), "c": b"c"}


def share(user, files, **fields):
    """Shares a folder whose name no guest may learn."""
    for name, content in files.items():
        (user.home / "private" / name).parent.mkdir(parents=True, exist_ok=True)
        (user.home / "private" / name).write_bytes(content)
    return user.browser().share("/private", "folder", **{"subfolders": "yes"} | fields)


def link_of(user):
    return json.loads(user.cluster.cli("link", "list", user.name))[-1]


def unpack(answer):
    with zipfile.ZipFile(io.BytesIO(ok(answer).content)) as archive:
        return {name: archive.read(name) for name in archive.namelist() if not name.endswith("/")}


def test_a_guest_gets_a_folder_and_each_file_is_in_the_history_and_the_receipts(user, tmp_path):
    link, guest = share(user, FILES), Browser(user.cluster, node=1)
    assert f'href="{link}{ZIP}"' in guest.get(link).text
    assert f'href="{link}/sub{ZIP}"' in guest.get(link + "/sub/").text

    answer = guest.get(link + ZIP)
    assert unpack(answer) == FILES
    assert 'filename="files.zip"' in answer.headers["content-disposition"]
    (tmp_path / "a.zip").write_bytes(answer.content)
    assert "No errors" in run("unzip", "-t", tmp_path / "a.zip")

    made = link_of(user)
    soon(lambda: len(user.events("kind=download")) == 3)
    assert {(event["kind"], event["link"]) for event in user.events("kind=download")} == {("download", made["id"])}
    receipts = user.script().get("/receipts.csv").text.splitlines()
    assert [sum(f"/private/{name}" in row and made["id"] in row for row in receipts) for name in FILES] == [1, 1, 1]
    assert unpack(guest.get(link + "/sub" + ZIP)) == {"c": b"c"}


def test_an_archive_holds_only_what_the_link_gives(user_with, cluster):
    cluster.cli("folder", "add", "archive-prices", "--mapped-path", cluster.files.folder / "archive-prices")
    user = user_with(
        filters={"file_patterns": [{"path": "/", "denied_patterns": ["*.key"], "deny_policy": 1}]},
        virtual_folders=[{"name": "archive-prices", "virtual_path": "/private/prices"}],
    )
    deep = share(user, FILES | {"sub/hidden.key": b"x"}, max_uses="")
    flat = share(user, {}, subfolders="")
    (user.home / "beside").write_text("x")
    (user.home / "private/file").symlink_to("../beside")
    (user.home / "private/folder").symlink_to("..")
    ok(user.basic().put("/files/private/prices/a", data=b"x"))

    guest = Client(cluster)
    assert unpack(guest.get(deep + ZIP)) == FILES
    assert set(unpack(guest.get(flat + ZIP))) == {"a.csv", "ü b.csv"}
    assert [guest.get(f"{deep}/{name}{ZIP}").status_code for name in ["prices", "folder"]] == [403, 403]

    file, drop = user.browser().share("/beside", "file"), user.browser().share("/private", "drop")
    others = [f"{flat}/sub{ZIP}", f"{deep}/..%2F{ZIP}", f"{deep}{ZIP}&name=a.csv", file + ZIP, drop + ZIP]
    assert [guest.get(path).status_code for path in others] == [400] * 5


@pytest.mark.parametrize(
    ("fields", "status", "start"),
    [
        ({"permissions": {"/": ["*"], "/private/sub": ["list"]}}, 403, "/sub/c: "),
        ({"permissions": {"/": ["*"], "/private/sub": ["download"]}}, 403, "/sub: "),
        ({"filters": {"file_patterns": [{"path": "/", "denied_patterns": ["c"]}]}}, 403, "/sub/c: "),
        ({"download_data_transfer": 1}, 507, "the link's owner has reached a limit"),
    ],
)
def test_an_archive_that_the_owner_could_not_fetch_spends_nothing(user_with, fields, status, start):
    user = user_with(**fields)
    answer = Client(user.cluster).get(share(user, FILES | {"large": bytes(2 * MIB)}) + ZIP)

    assert (answer.status_code, link_of(user)["uses"]) == (status, 0)
    assert answer.json()["error"].startswith(start) and "private" not in answer.text


def test_an_archive_needs_the_password_and_ends_with_the_link(user):
    link = share(user, FILES, password="the word")
    assert [Client(user.cluster).get(link + ZIP, auth=auth).status_code for auth in [None, ("", "x")]] == [401, 401]
    assert unpack(Client(user.cluster).get(link + ZIP, auth=("", "the word"))) == FILES

    brief = {"scope": 1, "paths": ["/private"]}
    made = user.script().post("/api/v2/user/shares", json=brief | {"expires_at": int(time.time() * 1000) + 3_000})
    link = ok(made).json()["url"].removeprefix(user.cluster.url())
    soon(lambda: Client(user.cluster).get(link + ZIP).status_code == 404)


def test_each_file_spends_one_use_of_a_visit_whichever_way_it_goes(user):
    link, guest, other = share(user, FILES, max_uses="5"), Client(user.cluster), Client(user.cluster, node=1)
    ok(guest.head(link + ZIP))
    ok(guest.get(link + "/a.csv"))
    assert link_of(user)["uses"] == 1

    assert unpack(guest.get(link + ZIP)) == unpack(guest.get(link + ZIP)) == FILES
    ok(guest.get(link + "/sub/c"))
    assert link_of(user)["uses"] == 3

    refusal = other.get(link + ZIP)
    assert (refusal.status_code, link_of(user)["uses"]) == (403, 3)
    assert "too few downloads" in refusal.text
    (event,) = soon(lambda: user.cluster.get(f"events?username={user.name}&kind=link_refused")["events"] or False)
    assert event["object_name"] == link_of(user)["id"] and "too few uses" in event["details"]["reason"]

    (user.home / "private/a.csv").write_text("newer")
    assert unpack(guest.get(link + ZIP))["a.csv"] == b"newer"
    assert link_of(user)["uses"] == 4


def test_guests_on_three_nodes_race_for_one_archive(user, aside):
    link = share(user, FILES, max_uses="5")
    races = [aside(Client(user.cluster, node).get, link + ZIP) for node in range(3)]

    assert sorted(race.result().status_code for race in races) == [200, 403, 403]
    assert link_of(user)["uses"] == 3


@pytest.mark.parametrize("has_cookies", [True, False])
def test_a_guest_repeats_a_broken_archive_with_the_last_uses(user, has_cookies):
    link, guest = share(user, LARGE, max_uses="3"), Client(user.cluster)
    if has_cookies:
        ok(guest.get(link))

    with guest.get(link + ZIP, stream=True) as broken:
        broken.raw.read(MIB)
        assert Client(user.cluster).get(link + ZIP).status_code == 404
    soon(lambda: len(user.events("kind=download")) == 2)
    assert {event["kind"] for event in user.events("kind=download")} == {"download_failed"}

    if not has_cookies:
        guest = Client(user.cluster, node=1)
    assert unpack(soon(lambda: ok(guest.get(link + ZIP)))) == LARGE
    assert guest.get(link + "/c").content == b"c"
    assert (Client(user.cluster).get(link + ZIP).status_code, link_of(user)["uses"]) == (404, 3)


def test_a_revocation_breaks_a_running_archive(user):
    link, received = share(user, LARGE), io.BytesIO()

    with Client(user.cluster, node=1).get(link + ZIP, stream=True) as answer:
        user.cluster.cli("link", "revoke", user.name, link_of(user)["id"])
        with pytest.raises(requests.RequestException):
            received.writelines(answer.iter_content(MIB))

    assert not zipfile.is_zipfile(received)
    user.await_logout()
    assert "download" not in [event["kind"] for event in user.events("kind=download")]


def test_only_a_link_without_a_limit_gives_over_500_files_at_once(user):
    files = {f"sub/{number}": b"" for number in range(501)}
    assert Client(user.cluster).get(share(user, files, max_uses="600") + ZIP).status_code == 413

    assert unpack(Client(user.cluster).get(share(user, {}, max_uses="") + ZIP)) == files
    assert link_of(user)["uses"] == 501


def test_a_browser_can_fetch_the_first_of_70_files_again_until_the_link_ends(user):
    link = share(user, {f"{number:02}": b"x" for number in range(70)}, max_uses="70", days="7")
    guest = Browser(user.cluster)
    ok(guest.get(link + "/00"))
    ok(guest.get(link + ZIP))

    assert guest.get(link + "/00").content == b"x"
    (cookie,) = guest.cookies
    assert cookie.expires > time.time() + 6.9 * 86_400
