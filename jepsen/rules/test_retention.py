"""Retention runs on request: what they remove, what they leave, and what happens meanwhile."""

import json
import os
import re
import time

import pytest
from support.ftp_cluster import FtpUser
from support.logins import Console, new_admin
from support.portal_cluster import Client, PortalCluster, PortalUser
from support.processes import CommandFailed, soon
from support.proxy import Hold
from support.servers import ok
from support.timed_cluster import TimedCluster
from support.virtual_folders import Share, fails

# The hook records each call. It refuses to remove `precious`, and waits at `slow` until the test lets it go on.
HOOK = """#!/bin/sh
calls="$0.$SFTPGO_ACTION_USERNAME"
echo "$SFTPGO_ACTION $SFTPGO_ACTION_PROTOCOL $SFTPGO_ACTION_VIRTUAL_PATH" >> "$calls"
case "$SFTPGO_ACTION_VIRTUAL_PATH" in
*/precious) exit 1 ;;
*/slow) for _ in $(seq 400); do [ -e "$calls.go" ] && break; sleep 0.05; done ;;
esac
"""


class TimedPortalCluster(TimedCluster, PortalCluster):
    pass


@pytest.fixture(scope="module")
def timed(tmp_path_factory):
    folder = tmp_path_factory.mktemp("retention")
    hook = folder.with_suffix(".hook")
    hook.write_text(HOOK)
    hook.chmod(0o755)
    actions = f"[actions]\nexecute_on = ['pre-delete', 'delete']\nhook = '{hook}'\n"
    settings = actions + "[rules]\nretention_interval_seconds = 0\nclock_jump_hours = 0\n"
    yield from TimedPortalCluster(folder).serve(settings)


def rules(*paths, keep=()):
    return {
        "retention": [
            {"path": path, "retention": int(path in paths), "delete_empty_dirs": True} for path in [*paths, *keep]
        ]
    }


def plant(folder, *paths):
    for path in paths:
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text("old")


def calls(user, suffix=""):
    return user.cluster.folder.with_suffix(f".hook.{user.name}{suffix}")


def retention(user, verb, *words):
    return json.loads(user.cluster.cli("retention", verb, user.name, *words) or "null")


def result(user):
    soon(lambda: user.cluster.get(f"users/{user.name}/retention")["finished_at"] > 0, 40)
    return retention(user, "show")


@pytest.mark.parametrize("names", ["files vault", pytest.param("swift tahoe", marks=pytest.mark.long)])
def test_old_files_are_removed_credited_and_reported(timed, request, names):
    stores = [getattr(timed, name, None) or request.getfixturevalue(name) for name in names.split()]
    timed.set_clock(time.time() + 3600)
    fields = {"quota_size": 100, "max_sessions": 1, "permissions": {"/": ["upload", "create_dirs", "chtimes"]}}
    users = [FtpUser(timed, store, filters=rules("/in", keep=["/in/keep"]), **fields) for store in stores]
    clients = [user.client() for user in users]
    for client in clients:
        for folder in ["in", "in/day", "in/keep"]:
            client.mkdir(folder)
        for path in ["outside", "in/day/old", "in/keep/old"]:
            client.write(path, b"old")
    # Swift rounds its times up to the next second.
    timed.age_files()
    timed.age_files()
    for user, client in zip(users, clients, strict=True):
        client.write("in/new", b"new")
        client.utime("in/new", (1, 1))
        preview = retention(user, "run", "--dry-run")
        assert ([file["path"] for file in preview["expired"]], len(user.files())) == (["/in/day/old"], 4)
        retention(user, "run")
    for user in users:
        run = result(user)
        assert (run["error"], run["removed_files"], run["removed_size"], run["removed_folders"]) == ("", 1, 3, 1)
        user.assert_holds({"outside": 3, "in/keep/old": 3, "in/new": 3})
        [event] = timed.get(f"events?username={user.name}&kind=delete")["events"]
        assert event["details"]["protocol"] == "DataRetention"
        assert sum(day["logins"] for day in timed.get(f"events/totals?username={user.name}")["totals"]) == 1
        soon(lambda user=user: "\ndelete DataRetention /in/day/old" in calls(user).read_text(), 20)


def test_the_folder_of_a_link_stays(timed):
    user = PortalUser(timed, filters=rules("/"))
    plant(user.home, "linked/old", "other/old")
    timed.age_files()
    link = user.browser().share("/linked", "drop")

    retention(user, "run")

    assert (result(user)["removed_files"], os.listdir(user.home)) == (2, ["linked"])
    ok(Client(timed).put(link + "/new", data=b"x"))


def backdate(request):
    """Makes all objects of three bytes old. S3 refuses a node whose clock is an hour ahead."""
    status, headers, body = request.forward()
    if headers.get("content-length") == "3":
        headers["last-modified"] = "Wed, 01 Jan 2020 00:00:00 GMT"
    return status, headers, re.sub(rb"<LastModified>\d{4}", b"<LastModified>2020", body)


def test_a_delete_on_s3_spares_a_file_that_overtakes_it(cluster, s3):
    user = FtpUser(cluster, s3, filters=rules("/"), quota_size=100)
    client, user.proxy.usual = user.client(), backdate
    for name, content in [("old", b"old"), ("orders", b"old"), ("young", b"young")]:
        client.write(name, content)
    delete = user.proxy.once("DELETE .*/orders", Hold())
    retention(user, "run")
    delete.wait()
    client.write("orders", b"newer")
    delete.release()
    run = result(user)
    assert (run["error"], run["removed_files"]) == ("", 1)
    user.assert_holds({"orders": 5, "young": 5})


def test_a_rule_on_the_root_leaves_the_files_of_others(timed):
    unnamed, named, read_only = shares = [Share(timed, quota_size=100) for _ in range(3)]
    mounts = [unnamed.at("/unnamed"), named.at("/named"), read_only.at("/read", read_only=True)]
    filters = rules("/", "/named", "/read", "/link", "/partner/in", keep=["/keep"])
    user = named.guest(*mounts, status=0, filters=filters)
    FtpUser(timed, timed.files, place=f"{user.place}/partner")
    ok(timed.rest("DELETE", "users/" + FtpUser(timed, timed.files, place=f"{user.place}/former").name))
    Share(timed, place=f"{user.place}/lent")
    left = ["partner/a", "partner/in/a", "former/a", "lent/a", "keep/a", "unnamed/covered", "precious"]
    plant(user.home, "own", *left)
    for link in ["link", "other-link"]:
        (user.home / link).symlink_to("keep")
    for share in shares:
        plant(share.path, "a")
    timed.age_files()

    preview = retention(user, "run", "--dry-run")
    assert sorted(file["path"] for file in preview["expired"]) == ["/named/a", "/own", "/precious"]
    assert sorted(line.split(":")[0] for line in preview["skipped"]) == ["/former", "/lent", "/partner", "/unnamed"]
    assert retention(user, "run", "--dry-run", "--rule", "/keep=1h")["files"] == 4
    retention(user, "run")
    run = result(user)
    assert (run["state"], run["removed_files"]) == ("failed", 2)
    assert [path for path in ["own", "link", "other-link", *left] if not (user.home / path).exists()] == ["own"]
    assert unnamed.files() == read_only.files() == {"a": 3}
    named.assert_holds({})


def test_the_console_lists_the_files_before_it_starts_a_run(timed):
    user, console = FtpUser(timed, timed.files, filters=rules("/")), Console(timed, new_admin(timed))
    plant(user.home, "<b>old")
    timed.age_files()
    ok(console.log_in())
    question = console.submit(console.page(f"user?name={user.name}"), "user/retention").text
    assert "/&lt;b&gt;old" in question and retention(user, "show")["state"] == "none"
    ok(console.submit(question, "user/retention", confirmed="yes"))
    soon(lambda: "The last run removed 1 file" in console.page(f"user?name={user.name}"), 20)


def test_the_dry_run_of_an_update_lists_what_the_new_rules_remove(timed):
    user = FtpUser(timed, timed.files, filters=rules("/in", keep=["/in/contracts"]))
    plant(user.home, "in/order", "in/contracts/signed")
    timed.age_files()
    update = ["user", "update", user.name, "--retention", "/in=1h"]
    listed = json.loads(timed.cli(*update, "--dry-run"))["retention"]["expired"]
    assert sorted(file["path"] for file in listed) == ["/in/contracts/signed", "/in/order"]
    body = timed.get(f"users/{user.name}") | {"filters": rules("/in")}
    preview = ok(timed.rest("POST", f"users/{user.name}/preview", body)).json()
    changed = ok(timed.rest("PUT", f"users/{user.name}", body))
    assert "/in/contracts=keep" in changed.headers["flotilla-warning"]
    assert (preview["retention"]["files"], preview["warnings"]) == (2, [changed.headers["flotilla-warning"]])


def test_changes_of_groups_and_folders_say_what_they_do_to_retention(timed):
    def warning(method, path, **body):
        return ok(timed.rest(method, path, body)).headers.get("flotilla-warning", "")

    group, folder = (timed.record()["username"] for _ in range(2))
    ok(timed.rest("POST", "groups", {"name": group, "user_settings": {"filters": rules("/", keep=["/%username%"])}}))
    user = FtpUser(timed, timed.files, filters=rules("/in"), groups=[{"name": group, "type": 1}])
    settings = {"filters": rules("/")}
    assert "/%username%=keep" in warning("PUT", f"groups/{group}", name=group, user_settings=settings)
    assert "a rule for /out" in warning("POST", "folders", name=folder, mapped_path=str(user.home / "out"))
    mounted = timed.get(f"users/{user.name}") | {"virtual_folders": [{"name": folder, "virtual_path": "/in"}]}
    assert f"old files of folder {folder}" in warning("PUT", f"users/{user.name}", **mounted)


def test_an_exemption_that_matches_nothing_is_refused_or_pauses_retention(timed):
    user, group = FtpUser(timed, timed.files), timed.record()["username"]
    for words in [
        ["user", "update", user.name, "--retention", "/*/contracts=keep"],
        ["user", "update", user.name, "--retention", "/%username%=keep", "--dry-run"],
        ["group", "add", group, "--retention", "/%username%/20??=keep"],
    ]:
        with pytest.raises(CommandFailed, match="matches nothing"):
            timed.cli(*words)
    stored = timed.get(f"users/{user.name}") | {"filters": rules("/", keep=["/*/contracts"])}
    ok(timed.rest("POST", "loaddata", {"users": [stored], "version": 17}))
    timed.cli("user", "update", user.name, "--disable")
    ok(timed.rest("PUT", f"users/{user.name}", stored))
    plant(user.home, "in/contracts/signed")
    timed.age_files()
    retention(user, "run")
    assert "paused" in result(user)["error"] and (user.home / "in/contracts/signed").exists()


@pytest.mark.long
def test_a_metric_counts_the_users_whose_retention_is_paused(cluster):
    record = cluster.record(filters=rules("/", keep=["/*/contracts"]))
    ok(cluster.rest("POST", "loaddata", {"users": [record], "version": 17}))
    soon(lambda: cluster.metric("flotilla_retention_paused_users") == 1, 60)


def test_an_exemption_holds_against_renames_and_the_rules_of_others(timed):
    share = Share(timed)
    owner = share.guest(filters=rules(keep=["/shared/in/contracts"]))
    other = share.guest(share.at("/all"), filters=rules("/all", "/all/in/contracts/2030"))
    plant(share.path, "in/order", "in/contracts/signed", "in/contracts/2030/signed")
    timed.set_clock(time.time() + 3600)
    for sftp, at in [(owner.client(), "/shared"), (other.client(), "/all")]:
        for source in ["in", "in/contracts", "in/contracts/2030"]:
            for rename in [sftp.rename, sftp.posix_rename]:
                fails("exempt from retention", rename, f"{at}/{source}", f"{at}/moved")
    sftp.rename("/all/in/contracts/2030", "/all/in/contracts/2031")
    sftp.rename("/all/in/contracts/2031", "/all/in/contracts/2030")
    timed.age_files()
    retention(other, "run")
    assert result(other)["error"] == ""
    assert sorted(share.files()) == ["in/contracts/2030/signed", "in/contracts/signed"]


def test_an_exemption_on_shared_files_does_not_end_in_silence(timed):
    share = Share(timed)
    moved, removed = [share.guest(filters=rules(keep=["/shared/legal"])) for _ in range(2)]
    record = timed.get(f"users/{moved.name}") | {"virtual_folders": [share.at("/elsewhere")]}
    for answer in [timed.rest("PUT", f"users/{moved.name}", record), timed.rest("DELETE", f"users/{removed.name}")]:
        assert "no longer keeps its files" in str(ok(answer).json()["warnings"])


def test_a_file_that_is_open_for_writing_stays(timed):
    user = FtpUser(timed, timed.files, filters=rules("/"))
    plant(user.home, "appended", "exported", "read")
    timed.age_files()
    sftp = user.client()
    with sftp.open("appended", "a"), sftp.open("read"), open(user.home / "exported", "a"):
        retention(user, "run")
        assert (result(user)["error"], sorted(user.files())) == ("", ["appended", "exported"])


def test_retention_goes_on_in_the_new_home_after_a_move(timed):
    user = FtpUser(timed, timed.files, filters=rules("/"))
    plant(user.home, "old")
    user.place += "-moved"
    timed.cli("move", "start", user.name, "--home-dir", str(timed.files.folder / user.place), "--wait")
    assert user.files() == {"old": 3}
    timed.age_files()
    retention(user, "run")
    assert (result(user)["removed_files"], user.files()) == (1, {})


def test_a_user_without_a_rule_has_no_run(timed):
    user = FtpUser(timed, timed.files)
    for method, path in [("POST", ""), ("GET", "/preview"), ("GET", "/preview?path=relative&hours=1")]:
        assert timed.rest(method, f"users/{user.name}/retention{path}").status_code == 400
    assert retention(user, "show")["state"] == "none"


@pytest.fixture
def held(timed):
    """A user whose run has found `in/slow` expired, and is about to remove it."""
    user = FtpUser(timed, timed.files, filters=rules("/in", "/out"), quota_size=100)
    plant(user.home, "in/slow", "safe/slow")
    timed.age_files()
    retention(user, "run")
    soon(calls(user).exists, 20)
    return user


@pytest.mark.parametrize("change", ["upload", "link", "rule", "kick"])
def test_a_change_during_the_run_saves_the_file(timed, held, change):
    if change == "upload":
        held.ftp(1).write("in/slow", b"new")
    elif change == "link":
        timed.sftp(held.name, "rename in away\nsymlink safe in")
    elif change == "rule":
        timed.cli("user", "update", held.name, "--retention", "/in=30d")
    else:
        ok(timed.rest("DELETE", "connections/" + held.sessions()[0]["connection_id"]))
    calls(held, ".go").touch()
    assert result(held)["removed_files"] == 0
    assert (held.home / "in/slow").read_text() == ("new" if change == "upload" else "old")


def test_a_runners_clock_that_jumps_ahead_ages_no_file(timed, held):
    plant(held.home, "out/young")
    timed.age_files()
    calls(held, ".go").touch()
    assert (result(held)["removed_files"], (held.home / "out/young").exists()) == (1, True)


@pytest.mark.long
def test_a_killed_runners_work_is_finished(timed):
    user = FtpUser(timed, timed.files, filters=rules("/"), quota_size=10_000)
    plant(user.home, *map(str, range(400)))
    timed.age_files()
    retention(user, "run")
    soon(calls(user).exists)
    node = retention(user, "show")["node"] - 1
    while True:
        with timed.paused(node):
            names = os.listdir(user.home)
            assert names, "the run was never caught with a file renamed aside"
            if any(name.startswith(".aside-") for name in names):
                timed.restart(node)
                break
        time.sleep(0.002)
    assert result(user)["state"] == "finished"
    user.assert_holds({})
