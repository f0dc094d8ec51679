"""What a back office relies on: kept versions, held folders, `run`, announcements, and mail as RFC 5321 has it."""

import json
import os
import signal
import time

import pytest
from support.automations import Automation, MailServer, Receiver, address
from support.ftp_cluster import FtpCluster, FtpUser
from support.processes import CommandFailed, run, soon
from support.virtual_folders import Share, storage


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    nodes = FtpCluster(tmp_path_factory.mktemp("office"))
    nodes.mail, nodes.receiver = MailServer(tmp_path_factory.mktemp("mail")), Receiver()
    settings = "[sftp]\nfile_events = false\n[rules]\nstuck_job_seconds = 3\n"
    yield from nodes.serve(settings + nodes.mail.section() + nodes.receiver.section(), nodes=1)
    nodes.mail.server.stop()


def told(orders, count):
    return [(call["outcome"], call["file"]) for call in orders.await_calls(count)]


@pytest.mark.parametrize("store, step", [("files", "--copy-to"), ("vault", "--move-to"), ("s3", "--copy-to")])
def test_a_replaced_version_is_kept_for_its_job_and_charged(request, cluster, store, step):
    user = FtpUser(cluster, storage(request, store), quota_size=25)
    inbox = Share(cluster)
    orders = Automation(user, f"{step} folder:{inbox.name} --call erp --after 1h")

    client = user.client()
    client.write("a.csv", b"1" * 10)
    client.write("a.csv", b"2" * 10)
    with pytest.raises(OSError, match="quota"):
        client.write("a.csv", b"3" * 10)
    assert (client.listdir(), client.read("a.csv")) == (["a.csv"], b"2" * 10)

    (side,) = set(user.files()) - {"a.csv"}
    with pytest.raises(PermissionError):
        client.remove(side)
    user.assert_exact()

    orders.cli("update", "--after", "0s")
    paths = [call["copied_path" if step == "--copy-to" else "moved_path"] for call in orders.await_calls(2)]
    assert [run("cat", path) for path in paths] == ["1" * 10, "2" * 10]
    user.assert_holds({"a.csv": 10} if step == "--copy-to" else {})


def test_a_truncation_or_scp_destroys_no_waiting_version(user, tmp_path):
    inbox = Share(user.cluster)
    orders = Automation(user, f"--move-to folder:{inbox.name} --call erp --after 1h")
    client = user.client()
    client.write("a", b"first")
    client.truncate("a", 0)
    client.write("a", b"second", "a")
    (tmp_path / "a").write_text("the third")
    run("scp", *user.cluster.ssh_options(), tmp_path / "a", f"{user.name}@127.0.0.1:a")

    orders.cli("update", "--after", "0s")
    assert [run("cat", call["moved_path"]) for call in orders.await_calls(3)] == ["first", "second", "the third"]
    user.assert_holds({})


def test_a_failed_job_holds_its_folder_and_no_other(user, user_with):
    other = user_with()
    orders = Automation(user, f"--user {other.name} --path /in --move-to /done --call erp")
    for one in [user, other]:
        one.client().mkdir("in")
    client = user.client()
    client.mkdir("elsewhere")
    client.symlink("elsewhere", "done")

    client.write("in/a.csv", b"data")
    soon(lambda: len(orders.calls()) == 1)
    client.remove("done")
    client.write("in/a.done", b"")
    other.client().write("in/b.csv", b"data")
    soon(lambda: len(orders.calls()) == 3)

    failed, *later = orders.calls()
    assert (failed["outcome"], "later files of its folder wait" in failed["reason"]) == ("failed", True)
    assert sorted((call["outcome"], call["file"]) for call in later) == [
        ("moved", "/in/b.csv"),
        ("stuck", "/in/a.done"),
    ]
    stuck, given_up = orders.status()["failures"]
    assert "/in/a.csv" in stuck["reason"]
    assert (given_up["path"], "symlink" in given_up["reason"]) == ("/in/a.csv", True)

    orders.cli("resend", given_up["job"])
    assert told(orders, 5)[3:] == [("moved", "/in/a.csv"), ("moved", "/in/a.done")]


def test_a_file_that_is_being_written_steps_aside_after_its_notice(user):
    orders = Automation(user, "--move-to /done --call erp --after 2s")
    client = user.client()
    client.write("slow.csv", b"")
    file = client.open("slow.csv", "w", 0)
    file.write(b"the beginning")
    client.write("later.csv", b"data")

    soon(lambda: len(orders.calls()) == 2)
    client.finish(file)
    assert told(orders, 3) == [("stuck", "/slow.csv"), ("moved", "/later.csv"), ("moved", "/slow.csv")]
    assert (user.files(), orders.status()["stuck"]) == ({"done/slow.csv": 13, "done/later.csv": 4}, 0)


def test_a_copy_goes_before_a_move_and_a_marker_gets_its_files_number(user):
    archive, inbox = Share(user.cluster), Share(user.cluster)
    Automation(user, f"--copy-to folder:{archive.name} --after 2s")
    orders = Automation(user, f"--move-to folder:{inbox.name} --call erp --after 0s")
    inbox.path.mkdir(exist_ok=True)
    (inbox.path / "b.tar.gz").write_text("yesterday")

    client = user.client()
    client.write("b.tar.gz", b"data")
    client.write("b.tar.gz.done", b"")

    # The wait for the copy may exceed this cluster's `stuck_job_seconds`.
    data, marker = (call["moved_to"] for call in orders.await_calls(2) if call["outcome"] != "stuck")
    assert (marker, data.endswith(".tar.gz"), data.endswith("/b.tar.gz")) == (data + ".done", True, False)
    assert archive.files() == {"b.tar.gz": 4, "b.tar.gz.done": 0}


def test_a_call_has_the_true_size_and_a_failure_is_seen_through_its_temporary_name(user_with):
    user = user_with(quota_size=500)
    inbox = Share(user.cluster)
    orders = Automation(user, f"--name *.csv --move-to folder:{inbox.name} --call erp")
    failures = Automation(user, "--name *.csv --call erp", "failure")

    client = user.client()
    client.write("a.csv.102ef2f1.partial", b"x" * 400)
    client.posix_rename("a.csv.102ef2f1.partial", "a.csv")
    for name in ["big.csv.102ef2f1.partial", "big.csv.filepart"]:
        with pytest.raises(OSError):
            client.write(name, b"x" * 600)

    (call,) = orders.await_calls(1)
    assert (call["file_size"], call["moved_path"]) == (400, str(inbox.path / "a.csv"))
    assert [outcome for outcome, _ in told(failures, 2)] == ["upload_failed"] * 2
    events = user.events("name=a.csv")
    assert [event["kind"] for event in events if "moved_to" in event] == ["automation_fired"]


def test_a_rename_between_matching_names_delivers_nothing_twice_and_run_finds_the_rest(user):
    def run_for(*words):
        result = orders.cli("run", *words)
        return [file["path"] for file in result["files"]], result["delivered_before"], result["unfinished"]

    orders = Automation(user, "--copy-to /sent --call erp")
    client = user.client()
    client.write("a.csv", b"order")
    orders.await_calls(1)
    client.mkdir("old")
    client.rename("a.csv", "old/a.csv")

    orders.cli("update", "--disable")
    for name in ["z.csv", "z.done"]:
        client.write(name, b"came while it was disabled")
    orders.cli("update", "--enable")

    assert run_for("--dry-run") == (["/z.csv", "/z.done"], 1, 0)
    assert len(orders.calls()) == 1
    run_for()
    assert told(orders, 3)[1:] == [("copied", "/z.csv"), ("copied", "/z.done")]
    assert run_for() == ([], 3, 0)


def test_run_gives_no_partner_anothers_file(cluster):
    drop = Share(cluster)
    user, other = drop.guest(), drop.guest()
    drop.path.mkdir(exist_ok=True)
    (drop.path / "unknown.csv").write_text("whose?")
    orders = Automation(user, f"--user {other.name} --path /shared --move-to /mine")

    result = orders.cli("run")
    assert (result["count"], result["shared"]) == (0, 2)
    with pytest.raises(CommandFailed, match="only an automation on arrival"):
        Automation(user, "--call erp", "delete").cli("run")


def test_a_partner_is_told_of_the_file_that_the_office_stores_through_a_mount(cluster):
    outbox = Share(cluster)
    office = outbox.guest(outbox.at("/partners"))
    partners = {
        name: outbox.guest(outbox.at("/out", subpath=name), email=address(), permissions={"/": [right]})
        for name, right in [("acme", "*"), ("blind", "upload"), ("other", "*")]
    }
    emails = {name: cluster.get(f"users/{user.name}")["email"] for name, user in partners.items()}
    others = " ".join(f"--user {user.name}" for user in partners.values())
    ready = Automation(partners["acme"], f"{others} --path /out --mail user")

    client = office.client()
    for name in ["blind", "acme"]:
        (outbox.path / name).mkdir(parents=True, exist_ok=True)
        client.write(f"partners/{name}/Mu\u0308ller.pdf.filepart", b"invoice")
        client.rename(f"partners/{name}/Mu\u0308ller.pdf.filepart", f"partners/{name}/Mu\u0308ller.pdf")

    text = cluster.mail.await_mail(emails["acme"]).get_content()
    assert '"/out/Mu\u0308ller.pdf"' in text and office.name not in text
    soon(lambda: ready.status()["owed"] == 0)
    assert [len(cluster.mail.to(email)) for email in emails.values()] == [1, 0, 0]


def test_each_recipients_first_mail_leaves_at_once_and_a_repetition_keeps_its_id(user_with):
    first, second = (user_with(email=address()) for _ in range(2))
    mail = first.cluster.mail
    emails = [first.cluster.get(f"users/{user.name}")["email"] for user in [first, second]]
    mail.answers[emails[1]] = [None]
    Automation(first, f"--user {second.name} --mail user --digest 1h")

    first.client().write("a", b"x")
    mail.await_mail(emails[0])
    second.client().write("b", b"x")
    mail.await_mail(emails[1], 2)
    assert len({one["message-id"] for one in mail.to(emails[1])}) == 1
    assert mail.greetings[-1] in [os.uname().nodename, "[127.0.0.1]", "[IPv6:::1]"]


def test_a_refused_login_is_tried_once_and_gives_up_no_job(user):
    cluster, mail, to = user.cluster, user.cluster.mail, address()
    orders = Automation(user, f"--mail {to} --call erp")
    mail.accepts_logins, logins = False, mail.logins

    client = user.client()
    for name in "abc":
        client.write(name, b"x")
    (stuck,) = soon(lambda: [call for call in orders.calls() if call["outcome"] == "stuck"] or False)
    assert ("refused the login" in stuck["reason"], "file" in stuck) == (True, False)
    assert (mail.logins - logins, orders.status()["given_up"]) == (1, 0)

    mail.accepts_logins = True
    os.kill(cluster.pids[0], signal.SIGHUP)
    assert "3 arrived" in mail.await_mail(to)["subject"]


def test_a_receiver_gets_the_pause_that_it_asks_for(user):
    receiver, times = user.cluster.receiver, []
    orders = Automation(user, "--call erp")

    def busy_once(request):
        if json.loads(request.body)["automation"] != orders.name:
            return receiver.take(request)
        times.append(time.monotonic())
        return (429, {"retry-after": "3"}, b"") if len(times) == 1 else receiver.take(request)

    receiver.usual = busy_once
    user.client().write("a", b"x")
    orders.await_calls(1)
    receiver.usual = receiver.take
    assert times[1] - times[0] >= 3


def test_a_killed_node_gives_up_no_job_for_an_idle_session(user, user_with):
    other = user_with()
    orders = Automation(user, f"--user {other.name} --move-to /done --call erp")
    for one in [user, other]:
        one.client().listdir()
    (other.home / "unlogged.csv").write_text("published, and not logged")

    user.cluster.restart(0)
    (call,) = orders.await_calls(1)
    assert (call["outcome"], call["username"], "/unlogged.csv" in call["reason"]) == ("unknown", other.name, True)
