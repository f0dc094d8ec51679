"""Tests the work on many files at once: ZIP archives, moves, removals and the order of a folder."""

import html
import io
import os
import random
import re
import zipfile
from base64 import urlsafe_b64encode
from pathlib import Path

import pytest
import requests
from support.cluster import MIB
from support.portal import cluster, hook, user, user_with  # noqa: F401
from support.portal_cluster import hidden_fields
from support.processes import run, soon
from support.servers import ok

# ruff: noqa: F811
FILES = {"in/a.csv": b"a", "in/ü b.csv": b"", "in/tree/c": os.urandom(MIB), "in/tree/deep/d": b"d", "other": b"o"}


def fill(user):
    for name, content in FILES.items():
        (user.home / name).parent.mkdir(parents=True, exist_ok=True)
        (user.home / name).write_bytes(content)
    return user.browser()


def stored(user):
    return {str(file.relative_to(user.home)) for file in user.home.rglob("*") if file.is_file()}


def select(browser, action, *names):
    entries = [urlsafe_b64encode(name.encode()).decode().rstrip("=") for name in names]
    return browser.submit("/browse/in", "/browse/in?do=selected", entry=entries, **{"with": action})


def confirm(browser, question, **fields):
    return browser.post("/browse/in?do=selected", data=[*hidden_fields(question.text), *fields.items()])


def unpack(answer):
    with zipfile.ZipFile(io.BytesIO(ok(answer).content)) as archive:
        return {name: archive.read(name) for name in archive.namelist()}


def downloads(user):
    user.await_logout()
    events = user.cluster.get(f"events?username={user.name}&kind=download")["events"]
    return sorted((event["kind"], event["object_name"]) for event in events)


def test_an_archive_holds_the_selection_and_each_file_is_in_the_history(user, tmp_path):
    browser = fill(user)
    answer = select(browser, "zip", "ü b.csv", "tree")

    folders = {"tree/": b"", "tree/deep/": b""}
    assert unpack(answer) == {"ü b.csv": b"", "tree/c": FILES["in/tree/c"], "tree/deep/d": b"d"} | folders
    (tmp_path / "a.zip").write_bytes(answer.content)
    assert "No errors" in run("unzip", "-t", tmp_path / "a.zip")

    soon(lambda: len(user.events("kind=download")) == 3)
    assert {event["kind"] for event in user.events("kind=download")} == {"download"}


def test_a_script_gets_an_archive_by_both_routes(user):
    fill(user)
    script = user.script()

    assert unpack(script.get("/files/in/tree/deep/?zip=true")) == {"d": b"d"}
    assert unpack(script.get("/files/in/?zip=true&name=a.csv")) == {"a.csv": b"a"}
    paths = ["/other", "in/tree/deep", "in/tree/deep/d"]
    assert set(unpack(script.post("/api/v2/user/streamzip", json=paths))) == {
        "other",
        "in/tree/deep/",
        "in/tree/deep/d",
    }


@pytest.mark.parametrize(
    ("fields", "status"),
    [
        ({"permissions": {"/": ["*"], "/in/tree/deep": ["list"]}}, 403),
        ({"permissions": {"/": ["*"], "/in/tree/deep": ["download"]}}, 403),
        ({"filters": {"file_patterns": [{"path": "/", "denied_patterns": ["d"]}]}}, 403),
        ({"symlink": ".."}, 409),
        ({"symlink": "../../../other", "permissions": {"/": ["list"], "/in": ["*"]}}, 403),
    ],
)
def test_an_archive_that_would_lack_a_file_is_refused_before_its_first_byte(user_with, fields, status):
    user = user_with(**{key: value for key, value in fields.items() if key in ["permissions", "filters"]})
    fill(user)
    if "symlink" in fields:
        (user.home / "in/tree/deep/up").symlink_to(fields["symlink"])

    answer = user.basic().get("/files/in/?zip=true")
    assert (answer.status_code, "/in/tree/deep" in answer.json()["error"]) == (status, True)


def test_a_name_that_an_archive_cannot_hold_is_replaced_by_one_of_its_own(user):
    names = {
        "Prüfbericht 10:30.pdf": "Prüfbericht 10_30 (2).pdf",
        "Prüfbericht 10_30.pdf": "Prüfbericht 10_30.pdf",
        "..\\..\\evil": ".._.._evil",
        "C:evil": "C_evil",
        os.fsdecode(b"M\xfcller"): "M_ller",
    }
    browser = user.browser()
    (user.home / "out").mkdir()
    for stored_name, entry in names.items():
        (user.home / "out" / stored_name).write_text(entry)

    wanted = {entry: entry.encode() for entry in names.values()}
    assert unpack(browser.get("/files/out/?zip=true")) == wanted
    assert unpack(browser.get(browser.share("/out", "folder") + "/?zip=true")) == wanted


def test_an_archive_keeps_each_name_as_it_is_stored(user):
    seeded = random.Random(os.environ.get("FLOTILLA_SEED", "1"))
    files = {}
    for number in range(100):
        letters = ' .~%*"\na' + seeded.choice([":", "ü日"])
        name = "/".join(f"{number}" + "".join(seeded.choices(letters, k=4)) for _ in range(seeded.randint(1, 2)))
        files[name] = name.encode()
        (user.home / name).parent.mkdir(exist_ok=True)
        (user.home / name).write_text(name)

    unpacked = unpack(user.basic().get("/files/", params={"zip": True}))
    assert unpacked == files | {name.split("/")[0] + "/": b"" for name in files if "/" in name}


def test_an_archive_beyond_the_transfer_quota_spends_nothing(user_with):
    user = user_with(download_data_transfer=1)
    for name in "ab":
        (user.home / name).write_bytes(bytes(700_000))

    client = user.basic()
    assert client.get("/files/?zip=true").status_code == 507
    assert client.head("/files/?zip&name=a").headers["content-type"] == "application/zip"
    assert len(client.get("/files/a").content) == 700_000


def test_an_archive_leaves_hidden_names_out(user_with):
    user = user_with(filters={"file_patterns": [{"path": "/", "denied_patterns": ["tree"], "deny_policy": 1}]})
    fill(user)
    assert set(unpack(user.basic().get("/files/in/?zip=true"))) == {"a.csv", "ü b.csv"}


@pytest.mark.parametrize("fault", ["removal", "client"])
def test_a_broken_archive_does_not_open_and_no_file_of_it_counts_as_downloaded(user, fault):
    for name, content in [("a", b"a"), ("b", bytes(64 * MIB)), ("c", b"c")]:
        (user.home / name).write_bytes(content)

    received = io.BytesIO()
    with user.basic().get("/files/?zip=true", stream=True) as answer:
        if fault == "removal":
            (user.home / "c").unlink()
            with pytest.raises(requests.RequestException):
                received.writelines(answer.iter_content(MIB))

    assert not zipfile.is_zipfile(received)
    soon(lambda: ("download_failed", "/a") in downloads(user))
    assert "download" not in [kind for kind, _ in downloads(user)]


def test_no_piece_of_an_archive_ends_between_two_entries(user):
    """A streaming reader would take a break there for the archive's end."""
    for number in range(600):
        (user.home / f"f{number:03}").write_bytes(bytes(1_000))

    with user.basic().get("/files/?zip=true", stream=True) as answer:
        *pieces, _ = answer.iter_content(None)

    descriptor = b"PK\x07\x08"
    assert len(pieces) > 10 and not any(piece[-16:].startswith(descriptor) for piece in pieces)


def test_a_move_replaces_nothing_and_asks_again_about_the_rest(user):
    browser = fill(user)
    (user.home / "done").mkdir()
    (user.home / "done/a.csv").write_text("older")

    question = select(browser, "move", "a.csv", "tree")
    assert '<option value="/done">' in question.text
    assert confirm(browser, question, to="/none").status_code == 404

    rest = confirm(browser, question, to="/done")
    assert rest.status_code == 409 and "1 moved, 1 not moved. /in/a.csv: already exists" in rest.text
    assert "Moved to /: 1 item." in confirm(browser, rest, to="/").text
    assert stored(user) == {"a.csv", "done/a.csv", "done/tree/c", "done/tree/deep/d", "in/ü b.csv", "other"}


def test_a_removal_takes_only_what_its_question_has_counted(user):
    browser = fill(user)
    (user.home / "in/tree/up").symlink_to("../..")
    assert user.basic().delete("/files/in/tree/").status_code == 409

    question = select(browser, "remove", "a.csv", "tree")
    assert "4 files and 2 folders" in question.text
    (user.home / "in/tree/new").write_text("new")
    again = confirm(browser, question)
    assert again.status_code == 409 and (user.home / "in/a.csv").exists()

    user.client().write("in/a.csv", b"b")
    again = confirm(browser, again)
    assert again.status_code == 409

    assert "Removed: 5 files and 2 folders." in confirm(browser, again).text
    assert stored(user) == {"in/ü b.csv", "other"}
    soon(lambda: len(user.events("kind=delete")) == 5)


def test_the_remove_of_a_row_spares_a_version_that_came_after_its_question(user):
    browser = fill(user)
    address = re.findall(r'href="([^"]*)">Remove<', browser.get("/browse/").text)[-1]
    question = browser.get(html.unescape(address))
    ok(user.basic().put("/files/other", data=b"newer"))

    again = browser.post(question.request.path_url, data=hidden_fields(question.text))
    assert (again.status_code, stored(user)) == (409, set(FILES))
    assert "Removed: 1 file." in browser.post(question.request.path_url, data=hidden_fields(again.text)).text


def test_each_question_warns_of_the_links_that_end_with_a_folder(user):
    browser = fill(user)
    (user.home / "in/tree/empty").mkdir()
    browser.share("/in", "folder")
    browser.share("/in/tree", "folder")
    drop = browser.share("/in/tree/empty", "drop", max_uses="1")

    assert "also ends" not in select(browser, "remove", "a.csv").text
    for question in [select(browser, "move", "tree"), browser.get("/browse/in/tree?do=rename")]:
        assert "also ends <b>2 links</b>" in question.text and "right now" not in question.text

    with user.cluster.connect() as guest:
        guest.sendall(f"PUT {drop}/a HTTP/1.1\r\nhost: portal\r\ncontent-length: 2\r\n\r\nx".encode())
        soon(lambda: "2 links</b> for guests. A guest is sending a file" in select(browser, "remove", "tree").text)


@pytest.mark.parametrize("obstacle", ["permission", "mount"])
def test_a_removal_that_a_rule_would_stop_removes_nothing(user_with, cluster, obstacle):
    if obstacle == "mount":
        cluster.cli("folder", "add", "portal-shared", "--mapped-path", cluster.files.folder / "portal-shared")
        user = user_with(virtual_folders=[{"name": "portal-shared", "virtual_path": "/in/tree/shared"}])
    else:
        user = user_with(permissions={"/": ["*"], "/in/tree/deep": ["list"]})

    assert select(fill(user), "remove", "a.csv", "tree").status_code == 403
    assert stored(user) == set(FILES)


def test_a_removal_goes_on_past_a_folder_with_a_hidden_file(user_with):
    user = user_with(filters={"file_patterns": [{"path": "/", "denied_patterns": ["d"], "deny_policy": 1}]})
    browser = fill(user)

    assert "2 removed, 2 left. /in/tree/deep" in confirm(browser, select(browser, "remove", "a.csv", "tree")).text
    assert stored(user) == {"in/tree/deep/d", "in/ü b.csv", "other"}


def test_a_whole_page_of_the_longest_names_can_be_selected(user):
    assert "Move 200 items" in select(fill(user), "move", *(f"{number:0255}" for number in range(200))).text


@pytest.mark.parametrize("order", ["asc", "desc"])
@pytest.mark.parametrize("column", ["name", "size", "date"])
def test_the_pages_of_a_sorted_folder_hold_each_file_once(user, column, order):
    files = [{"name": f"f{number:03}", "size": number * 7 % 5, "date": 1e9 + number * 3 % 11} for number in range(450)]
    for file in files:
        (user.home / file["name"]).write_bytes(bytes(file["size"]))
        os.utime(user.home / file["name"], (file["date"],) * 2)

    browser, seen, queries = user.browser(), [], [f"?sort={column}&order={order}"]
    while queries:
        page = browser.get("/browse/" + html.unescape(queries[0])).text
        seen += re.findall(r'href="/files/(f\d+)"', page)
        queries = re.findall(r'href="([^"]*)">Next page', page)

    files.sort(key=lambda file: (file[column], file["name"]), reverse=order == "desc")
    assert seen == [file["name"] for file in files]


def test_names_sort_by_the_value_of_their_numbers(user):
    seeded = random.Random(os.environ.get("FLOTILLA_SEED", "1"))
    numbers = {(seeded.randrange(20), seeded.randrange(10 ** seeded.randint(1, 30))) for _ in range(150)}
    names = [f"{seeded.choice('rR')}-{one:0{seeded.randint(1, 3)}}.{other}.csv" for one, other in sorted(numbers)]
    for name in names:
        (user.home / name).touch()

    assert re.findall(r'href="/files/([^"]+csv)"', user.browser().get("/browse/").text) == names


def test_each_change_leads_back_to_the_folder_as_it_was_sorted(user):
    browser = fill(user)
    by_date = "/browse/in?sort=date&order=desc"

    def address(pattern, page):
        return html.unescape(re.search(pattern, page)[1])

    def save(question, **fields):
        cancel = address(r'href="([^"]*)">Cancel', question.text)
        action = re.search(r'class="card narrow form" method="post" action="([^"]*)"', question.text)
        target = html.unescape(action[1]) if action else question.request.path_url
        answer = ok(browser.post(target, data=[*hidden_fields(question.text), *fields.items()]))
        assert (cancel, answer.request.path_url) == (by_date, by_date)

    toolbar = address(r'id="selection"[^>]* action="([^"]*)"', browser.get(by_date).text)
    save(browser.submit(by_date, toolbar, entry="YS5jc3Y", **{"with": "move"}), to="/")  # The entry is `a.csv`.
    for label, fields in [("Rename", {"name": "bush"}), ("Move", {"to": "/"}), ("Remove", {})]:
        save(browser.get(address(rf'href="([^"]*)">{label}<', browser.get(by_date).text)), **fields)

    assert stored(user) == {"a.csv", "bush/c", "bush/deep/d", "other"}


def anonymous_memory(pid):
    return int(re.search(r"RssAnon:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) << 10


@pytest.mark.long
@pytest.mark.timeout(1200)
@pytest.mark.parametrize(("count", "size"), [(10_000, 1_000), (2, 5 << 30)])
def test_a_large_archive_needs_little_memory_and_opens(user, tmp_path, count, size):
    for number in range(count):
        with (user.home / f"report-{number:05}.csv").open("wb") as file:
            file.truncate(size)
    client, pid = user.basic(), user.cluster.pids[0]
    ok(client.head("/files/report-00000.csv"))

    before = peak = anonymous_memory(pid)
    with client.get("/files/?zip=true", stream=True) as answer, (tmp_path / "a.zip").open("wb") as file:
        for chunk in answer.iter_content(64 << 10):
            peak = max(peak, anonymous_memory(pid))
            file.write(chunk)

    # The events follow the response.
    user.leave()
    while user.sessions():
        peak = max(peak, anonymous_memory(pid))

    print(f"\n{count} files of {size} bytes took {(peak - before) / MIB:.1f} MiB")
    assert peak - before < 50 * MIB
    assert "No errors" in run("unzip", "-tq", tmp_path / "a.zip")
    with zipfile.ZipFile(tmp_path / "a.zip") as archive:
        assert archive.testzip() is None and [file.file_size for file in archive.infolist()] == [size] * count
    (tmp_path / "a.zip").unlink()
