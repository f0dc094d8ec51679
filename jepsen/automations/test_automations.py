"""Automations with real clients, a real mail server and real stores: what fires, what moves, and who is told."""

import contextlib
import json
import os
import random
import re
import shlex
import signal
from pathlib import Path

import pytest
from support.automations import Automation, MailServer, Receiver, address
from support.ftp_cluster import FtpCluster, FtpUser
from support.logins import get_token, new_admin
from support.processes import CommandFailed, run, soon
from support.proxy import Hold
from support.servers import ok
from support.virtual_folders import Share, storage

MANUAL = Path(__file__).parents[2] / "docs/automations.md"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """File events are off, so only the automations make the nodes record them."""
    nodes = FtpCluster(tmp_path_factory.mktemp("automations"))
    nodes.mail, nodes.receiver = MailServer(tmp_path_factory.mktemp("mail")), Receiver()
    for started in nodes.serve("[sftp]\nfile_events = false\n" + nodes.mail.section() + nodes.receiver.section()):
        ok(started.rest("POST", "roles", {"name": "red"}))
        yield started
    nodes.mail.server.stop()


def test_each_file_fires_once_with_every_client(user, tmp_path):
    orders = Automation(user, "--path /in --move-to /done/%username% --call erp --after 3s")
    (file := tmp_path / "data").write_text("order")
    user.cluster.sftp(user.name, f"mkdir in\nput -p {file} in/openssh.csv")
    client = user.client(1)
    client.put(str(file), "in/paramiko.csv.filepart")
    client.posix_rename("in/paramiko.csv.filepart", "in/paramiko.csv")
    client.put(str(file), "in/staged.4711")
    client.rename("in/staged.4711", "in/staged.csv")
    remote = (
        f":sftp,host=127.0.0.1,port={user.cluster.ports[2]},user={user.name},key_file={user.cluster.key}:in/rclone.csv"
    )
    run("rclone", "--config", "", "copyto", file, remote)
    user.lftp(f"set xfer:use-temp-file yes; put {file} -o in/lftp.csv")
    user.curl("in/curl.csv", "-T", file, node=1)
    run("scp", "-O", "-p", *user.cluster.ssh_options(), file, f"{user.name}@127.0.0.1:in/scp.csv")

    names = sorted(f"{name}.csv" for name in ["openssh", "paramiko", "staged", "rclone", "lftp", "curl", "scp"])
    calls = sorted((call["outcome"], call["file"], call["moved_to"]) for call in orders.await_calls(7))
    assert calls == [("moved", f"/in/{name}", f"/done/{user.name}/{name}") for name in names]
    user.assert_holds({f"done/{user.name}/{name}": 5 for name in names})
    tried = orders.cli("test")
    assert sorted(one["path"] for one in tried["firings"]) == [f"/in/{name}" for name in names]


@pytest.mark.parametrize("source, target", [("files", "vault"), ("vault", "files"), ("s3", "files"), ("files", "s3")])
def test_a_file_is_copied_and_moved_across_storages_and_overwrites_nothing(request, cluster, source, target, tmp_path):
    user, inbox = (
        FtpUser(cluster, storage(request, source), quota_size=100),
        Share(cluster, storage(request, target), quota_size=100),
    )
    orders = Automation(user, f"--copy-to /sent --move-to folder:{inbox.name}/%username% --call erp")
    (file := tmp_path / "data").write_text("first")
    cluster.sftp(user.name, f"put -p {file} a.csv")
    orders.await_calls(1)
    client = user.client(1)
    client.write("a.csv", b"second")
    client.utime("a.csv", (1, 1))
    first, second = orders.await_calls(2)
    assert (first["outcome"], first["moved_to"]) == ("moved", f"folder:{inbox.name}/{user.name}/a.csv")
    (number,) = re.fullmatch(r"/sent/a\.(\d+)\.csv", second["copied_to"]).groups()
    assert (second["outcome"], client.read(f"sent/a.{number}.csv")) == ("moved", b"second")
    user.assert_holds({"sent/a.csv": 5, f"sent/a.{number}.csv": 6})
    inbox.assert_holds({f"{user.name}/a.csv": 5, f"{user.name}/a.{number}.csv": 6})


def test_a_full_target_keeps_the_source_until_it_has_room(user):
    inbox = Share(user.cluster, quota_size=3)
    orders = Automation(user, f"--move-to folder:{inbox.name} --call erp")
    user.client().write("a", b"order")
    orders.await_problem("quota")
    assert user.files() == {"a": 5}
    user.cluster.cli("folder", "update", inbox.name, "--quota-size", "5")
    assert orders.await_calls(1)[0]["outcome"] == "moved"
    inbox.assert_holds({"a": 5})
    user.assert_holds({})


def test_a_job_touches_only_its_version_and_follows_no_link(user, tmp_path):
    shared = Share(user.cluster)
    guest = shared.guest(shared.at("/in"), shared.at("/same"))
    itself, linked = (
        Automation(guest, "--path /in --move-to /same --call erp"),
        Automation(user, "--name l* --move-to /link --call erp"),
    )
    orders, client = Automation(user, "--name [ab] --move-to /done --call erp --after 3s"), user.client()
    guest.client().write("in/a", b"only copy")
    client.mkdir("elsewhere")
    client.symlink("elsewhere", "link")
    for name, data in [("a", b"old"), ("a", b"newer"), ("b", b"removed"), ("l", b"linked")]:
        client.write(name, data)
    client.remove("b")
    assert sorted((call["file"], call["outcome"]) for call in orders.await_calls(3)) == [
        ("/a", "moved"),
        ("/a", "moved"),
        ("/b", "gone"),
    ]
    assert "the file itself" in itself.await_calls(1)[0]["reason"]
    assert "symlink" in linked.await_calls(1)[0]["reason"]
    assert (sorted(user.files().values()), shared.files()) == ([0, 3, 5, 6], {"a": 9})
    assert orders.status()["given_up"] == 1
    soon(lambda: user.cluster.metric("flotilla_automation_jobs_given_up") >= 3)
    orders.cli("dismiss", "--all")
    assert orders.status()["given_up"] == 0


def test_a_store_without_a_conditional_delete_moves_nothing(cluster, swift):
    user = FtpUser(cluster, swift)
    orders = Automation(user, "--move-to /done --call erp")
    user.client().write("a", b"order")
    assert "conditional DELETE" in orders.await_calls(1)[0]["reason"]
    user.assert_holds({"a": 5})


def test_a_file_is_moved_on_azure(cluster, azure):
    user = FtpUser(cluster, azure)
    orders = Automation(user, "--move-to /done --call erp")

    user.client().write("a", bytes(2_000_000))

    assert orders.await_calls(1)[0]["outcome"] == "moved"
    user.assert_holds({"done/a": 2_000_000})


def test_a_rename_fetches_no_other_partners_file(cluster):
    drop = Share(cluster)
    rights = {"/": ["*"], "/drop": ["upload", "rename"]}
    user, other = (drop.guest(drop.at("/drop"), permissions=rights) for _ in range(2))
    orders = Automation(user, "--path /drop --move-to /mine --call erp")
    other.client().write("drop/secret", b"not yours")
    client = user.client()
    client.write("drop/own.part", b"own")
    client.rename("drop/own.part", "drop/own")
    client.rename("drop/secret", "drop/taken")
    assert {call["file"]: call["outcome"] for call in orders.await_calls(2)} == {
        "/drop/taken": "failed",
        "/drop/own": "moved",
    }
    assert (user.files(), drop.files()) == ({"mine/own": 3}, {"taken": 9})


def test_an_odd_name_moves_unchanged_and_stays_text(user_with):
    own, ops = address(), address()
    user = user_with(email=own)
    inbox, name = Share(user.cluster), b'a\r\nBcc: x@example.org\n"\xff'
    orders = Automation(user, f"--move-to folder:{inbox.name} --call erp --mail user,{ops}")
    user.client().write(name, b"order")
    assert orders.await_calls(1)[0]["file_base64"]
    assert [file for file in os.listdir(bytes(inbox.path)) if file != b".flotilla"] == [name]
    to_user, to_ops = (user.cluster.mail.await_mail(one) for one in [own, ops])
    assert (to_ops["subject"], to_ops["bcc"]) == (f"[Flotilla] {orders.name}: 1 moved", None)
    assert r'"/a\r\nBcc: x@example.org\n\"\xff"' in to_user.get_content()
    assert [inbox.name in mail.get_content() for mail in [to_user, to_ops]] == [False, True]


@contextlib.contextmanager
def deferring_digests(mail, until):
    """Defers each mail that lacks the text `until`. A runner that lags would otherwise send a digest in parts."""
    take = mail.handle_DATA

    async def take_or_defer(server, session, envelope):
        return await take(server, session, envelope) if until in envelope.content else "451 wait for the rest"

    mail.handle_DATA = take_or_defer
    try:
        yield
    finally:
        del mail.handle_DATA


def test_mail_is_retried_and_one_dead_address_gives_up_no_job(user):
    mail, (busy, unheard, refusing) = user.cluster.mail, [address() for _ in range(3)]
    mail.answers |= {busy: ["451 later"], unheard: [None], refusing: ["550 no such mailbox"]}
    mail.server.stop()
    orders, client = Automation(user, f"--mail {busy},{unheard},{refusing}"), user.client()
    for number in range(120):
        client.write(str(number), b"x")
    orders.await_problem("mail server")
    soon(lambda: orders.cli("test")["count"] == 120)
    with deferring_digests(mail, until=b"And 20 more."):
        mail.start()
        soon(lambda: orders.status()["owed"] == 0)
    (refusal,) = orders.status()["refused_addresses"]
    assert (refusing in refusal, "no such mailbox" in refusal, orders.status()["given_up"]) == (True, True, 0)
    assert [len(mail.to(one)) for one in [busy, unheard, refusing]] == [1, 2, 0]
    assert "And 20 more." in mail.to(busy)[0].get_content()

    # A job that has reached nobody is given up.
    mail.answers[refusing] = ["550 no such mailbox"]
    orders.cli("update", "--mail", refusing)
    client.write("last", b"x")
    (failure,) = soon(lambda: orders.status()["failures"] or False)
    assert (failure["path"], "no such mailbox" in failure["reason"]) == ("/last", True)
    orders.cli("resend", "--all")
    assert "1 arrived" in mail.await_mail(refusing)["subject"]
    soon(lambda: orders.status()["refused_addresses"] == [])


def test_a_waiting_mail_follows_the_users_address_and_role(user_with):
    mail, (old, new, ops) = user_with().cluster.mail, [address() for _ in range(3)]
    moved, promoted = user_with(email=old), user_with()
    mail.server.stop()
    both = [Automation(moved, "--mail user"), Automation(promoted, f"--mail {ops}")]
    for user, orders in zip([moved, promoted], both, strict=True):
        user.client().write("a", b"x")
        orders.await_problem("mail server")
    moved.cluster.cli("user", "update", moved.name, "--email", new)
    moved.cluster.cli("user", "update", promoted.name, "--role", "red")
    mail.start()
    mail.await_mail(new)
    soon(lambda: "role has changed" in both[1].status()["recent"][0]["reason"], 40)
    assert (mail.to(old), mail.to(ops)) == ([], [])


def test_downloads_removals_and_failures_are_told_after_an_outage_of_the_receiver(user_with):
    user = user_with(quota_size=5)
    all_three = {on: Automation(user, "--call erp", on) for on in ["download", "delete", "failure"]}
    user.cluster.receiver.statuses |= {all_three["download"].name: 503, all_three["delete"].name: 400}
    client = user.client()
    client.write("a", b"order")
    client.read("a")
    with pytest.raises(OSError):
        client.write("b", b"too much")
    client.remove("a")
    assert [(call["outcome"], call["file"]) for call in all_three["failure"].await_calls(1)] == [
        ("upload_failed", "/b")
    ]
    assert "quota" in all_three["failure"].calls()[0]["reason"]
    all_three["download"].await_problem("503")
    (job,) = soon(lambda: all_three["delete"].status()["given_up_jobs"] or False)
    user.cluster.receiver.statuses.clear()
    all_three["delete"].cli("resend", job)
    assert [all_three[on].await_calls(1)[0]["outcome"] for on in ["download", "delete"]] == ["downloaded", "deleted"]


def test_a_tenant_stays_inside_its_role(user, user_with):
    cluster, own = user.cluster, user_with(role="red")
    rights = ["view_events", "manage_automations", "edit_users", "manage_folders"]
    token = get_token(cluster.admins[0], new_admin(cluster, role="red", permissions=rights)).json()["access_token"]
    operators, name = Automation(user, "--call erp"), cluster.record()["username"]

    def add(**fields):
        return cluster.rest("POST", "automations", {"name": name, "on": "arrival", "call": "erp"} | fields, token)

    for fields in [{"users": [user.name]}, {"move_to": f"folder:{Share(cluster).name}"}]:
        assert add(**fields).json()["message"].startswith(f"{next(iter(fields))}: ")
    ok(add(after_seconds=2))
    assert [one["name"] for one in cluster.rest("GET", "automations", token=token).json()] == [name]
    for method in ["GET", "DELETE"]:
        assert cluster.rest(method, f"automations/{operators.name}", token=token).status_code == 404
    user.client().write("foreign", b"x")
    leaving = user_with(role="red")
    leaving.client().write("left", b"x")
    cluster.cli("user", "update", leaving.name, "--role", "")
    own.client().write("own", b"x")
    soon(lambda: cluster.get(f"automations/{name}")["status"]["given_up"] == 1)
    (call,) = soon(lambda: [call for call in cluster.receiver.calls if call["automation"] == name] or False)
    assert (call["file"], "path" in call) == ("/own", False)
    foreign = operators.await_calls(1)[0]["event_number"]
    assert cluster.rest("POST", f"automations/{name}/test?event={foreign}", token=token).status_code == 404
    ok(cluster.rest("DELETE", f"automations/{name}", token=token))


@pytest.mark.parametrize(
    "field, options",
    [
        ("users", "--on arrival --user nobody --call erp"),
        ("call", "--on arrival --call nothing"),
        ("move_to", "--on arrival --move-to folder:nothing"),
        ("zone", "--on missing --due 06:00 --zone Mars/Base --call erp"),
        ("due", "--on missing --due mon=25:00 --call erp"),
        ("skip", "--on missing --due 06:00 --skip 2027-02-30 --call erp"),
        ("percent", "--on arrival --percent 80 --call erp"),
        ("mail", "--on arrival --mail a@example.org"),
        ("mail", "--on arrival --mail 'a@example.com\nBcc: b@example.com'"),
    ],
)
def test_bad_input_is_refused_with_its_field_also_in_a_dry_run(cluster, field, options):
    for more in [[], ["--dry-run"]]:
        with pytest.raises(CommandFailed, match=f"{field}: "):
            cluster.cli("automation", "add", "bad", *shlex.split(options), *more)


def test_overlapping_moves_are_warned_of_and_one_wins(user):
    inbox = Share(user.cluster)
    first = Automation(user, "--path /in --move-to /one --call erp")
    body = {"on": "arrival", "users": [user.name], "move_to": f"folder:{inbox.name}"}
    warnings = str(ok(user.cluster.rest("POST", "automations/b/preview?create=true", body)).json()["warnings"])
    assert f"{first.name} may take the same files" in warnings and "has no quota" in warnings
    second = Automation(user, "--path /in --move-to /two --call erp")
    user.cluster.sftp(user.name, f"mkdir in\nput {MANUAL} in/a")
    assert sorted(one.await_calls(1)[0]["outcome"] for one in [first, second]) == ["gone", "moved"]
    assert len(user.files()) == 1


def test_a_dry_run_over_a_random_history_equals_the_real_matches(user):
    orders, client = Automation(user, "--name *.csv,!x* --min-size 2 --call erp --after 2s"), user.client()
    names, stored = ["a.csv", "B.CSV", "x.csv", "c.csv.part", "d.xml"], set()
    for _ in range(150):
        name, other = random.sample(names, 2)
        if name in stored and random.random() < 0.4:
            client.posix_rename(name, other)
            stored = stored - {name} | {other}
        else:
            client.write(name, b"x" * random.randrange(4), random.choice("wa"))
            stored.add(name)
    tried = [one["job"] for one in orders.cli("test")["firings"]]
    assert sorted(call["event_number"] for call in orders.await_calls(len(tried))) == tried != []


def test_a_reload_takes_a_new_receiver_and_its_node_runs_the_calls(user):
    cluster = user.cluster
    cluster.configure(0, cluster.receiver.section() + cluster.receiver.section("new"))
    os.kill(cluster.pids[0], signal.SIGHUP)
    orders = soon(lambda: Automation(user, "--name *.csv --call new"), 10)
    user.client(2).write("a.csv", b"order")
    (call,) = orders.await_calls(1)
    assert (call["outcome"], call["virtual_path"], orders.status()["runners"]) == ("arrived", "/a.csv", [1])
    orders.cli("update", "--name", "*.xml")
    assert "does not match (names: " in orders.cli("test", "--event", call["event_number"])["summary"]
    orders.cli("test", "--send")
    assert orders.calls()[1]["outcome"] == "trial"


def test_the_recipes_of_the_manual_work(cluster):
    text = MANUAL.read_text().split("## Deadlines")[1].split("## Copies and moves")[0]
    ok(cluster.rest("POST", "groups", {"name": "partners"}))
    fields = {
        "username": "acme",
        "email": "edi@example.com",
        "quota_size": 10,
        "groups": [{"name": "partners", "type": 2}],
    }
    client = FtpUser(cluster, cluster.files, **fields).client()
    *early, last = [
        shlex.split(line)[1:] for line in re.findall(r"^    (flotilla .*)", text.replace("\\\n", ""), re.MULTILINE)
    ]
    for words in early:
        cluster.cli(*words, "--dry-run", "--from", "30d")
        cluster.cli(*words)
    ok(cluster.rest("POST", "folders", {"name": "inbox", "mapped_path": str(cluster.files.folder / "inbox")}))
    orders = re.search(r"^\$ flotilla (automation add .*)", MANUAL.read_text(), re.MULTILINE)[1]
    cluster.cli(*shlex.split(orders.replace("demo", "acme")), "--mail", "office@example.com")
    client.write("order.csv", b"order")
    assert "folder:inbox/acme/order.csv" in cluster.mail.await_mail("office@example.com").get_content()
    client.remove("sent/order.csv")
    assert json.loads(cluster.cli("automation", "show", "prices"))["status"]["next_due_at"] > 0
    client.write("large", b"12345678")
    client.leave()
    soon(lambda: json.loads(cluster.cli("quota", "show", "acme"))["used_size"] == 8)
    cluster.cli(*last)
    assert "80 %" in cluster.mail.await_mail("edi@example.com").get_content()


@pytest.mark.parametrize(
    "held, only_answer, fault",
    [
        ("PUT .*/done/a", True, "kill"),
        pytest.param("GET .*/in/a", False, "kill", marks=pytest.mark.long),
        pytest.param("DELETE .*/in/a$", True, "kill", marks=pytest.mark.long),
        pytest.param("DELETE .*/in/a$", False, "freeze", marks=pytest.mark.long),
    ],
)
def test_a_move_survives_its_runner_and_spares_a_newer_file(cluster, s3, held, only_answer, fault):
    user = FtpUser(cluster, s3, quota_size=1 << 30)
    orders, hold = Automation(user, "--path /in --move-to /done --call erp"), user.proxy.once(held, Hold(only_answer))
    client = user.client()
    client.mkdir("in")
    client.write("in/a", b"first")
    user.leave()
    hold.wait()
    runner = orders.status()["runners"][0] - 1
    if fault == "kill":
        cluster.restart(runner)
        orders.await_calls(1)
        user.client().write("in/a", b"second")
        hold.release()
    else:
        with cluster.paused(runner):
            soon(lambda: len(orders.calls()) == 1, 60)
            user.client((runner + 1) % 3).write("in/a", b"second")
            hold.release()
        cluster.await_ready()
    calls = soon(
        lambda: (
            len(found := {call["id"]: call for call in orders.calls() if call["outcome"] == "moved"}) == 2 and found
        ),
        60,
    )
    assert sorted(user.files().values()) == [5, 6]
    assert {call["moved_to"][1:] for call in calls.values()} == set(user.files())
    user.assert_covered()


@pytest.mark.long
@pytest.mark.parametrize("target", ["/done", "folder:{}"])
def test_no_version_is_lost_or_doubled_when_runners_die_among_moves(user_with, target):
    user = user_with(quota_size=1 << 30)
    cluster, inbox = user.cluster, Share(user.cluster, quota_size=1 << 30)
    orders, sent = Automation(user, f"--path /in --move-to {target.format(inbox.name)} --after 1s"), []
    user.client().mkdir("in")
    for _ in range(3):
        soon(lambda: orders.status()["owed"] == 0, 60)
        orders.cli("update", "--after", "1h")
        client = user.client()
        for name in range(100):
            sent.append(os.urandom(20_000))
            client.write(f"in/{name}", sent[-1])
        user.await_logout()
        orders.cli("update", "--after", "0s")
        left = random.randrange(30, 95)
        runners = soon(lambda: (status := orders.status())["owed"] <= left and status["runners"])  # noqa: B023
        cluster.restart(runners[0] - 1)
    soon(lambda: orders.status()["owed"] == 0, 60)
    place = user if target == "/done" else inbox
    assert sorted((place.store.folder / place.place / name).read_bytes() for name in place.files()) == sorted(sent)
    assert (orders.status()["given_up"], os.listdir(user.home / "in")) == (0, [])
    user.assert_exact()
    inbox.assert_holds(inbox.files())
