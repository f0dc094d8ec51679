"""Asks the manual's questions of a help desk, on the command line and in the console, as an admin with that preset."""

import html
import json
import re
import shlex
import time
from base64 import b64encode
from pathlib import Path

import pytest
from support.automations import Automation, Receiver
from support.cluster import MIB, PROGRAM
from support.logins import Console, get_token, new_admin
from support.portal import user, user_with  # noqa: F401
from support.portal_cluster import Browser, Client, PortalCluster, response_of
from support.processes import CommandFailed, run, soon
from support.servers import ok
from support.virtual_folders import Share

# ruff: noqa: F811
MANUAL = (Path(__file__).parents[2] / "docs/history.md").read_text()
PRESET = ["view_users", "view_conns", "view_status", "view_events", "view_defender", "close_conns", "manage_defender"]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    nodes = PortalCluster(tmp_path_factory.mktemp("desk"))
    nodes.receiver = Receiver()
    penalties = "[sftp]\npenalties = { exempt = ['127.0.0.1'], auth_failed_seconds = 300 }\n"
    yield from nodes.serve(penalties + nodes.receiver.section(), nodes=1)


class Desk:
    def __init__(self, cluster, role=""):
        name = new_admin(cluster, role=role, permissions=["view_users", "view_events"] if role else PRESET)
        token = cluster.folder / f"{name}.token"
        token.write_text(get_token(cluster.admins[0], name).json()["access_token"])
        self.options = ["-o", "json", "--endpoint", cluster.admins[0], "--token-file", token]
        self.console = Console(cluster, name)
        ok(self.console.log_in())

    def ask(self, command, values):
        """Runs a command of the manual with other values, and returns its events."""
        assert f"`{command}`" in MANUAL.split("## The help desk")[1].split("\n## ")[0]
        words = [values.get(word, word) for word in shlex.split(command)[1:]]
        return json.loads(run(PROGRAM, *words, *self.options))

    def failures(self, user):
        return self.ask("flotilla events --user partner --status failed --from 2h", {"partner": user.name})

    def named(self, name):
        return self.ask("flotilla events --name invoice-77.pdf", {"invoice-77.pdf": name})

    def of_link(self, text):
        address = "https://files.example.com/link/SECRET"
        return self.ask(f"flotilla events --link {address}", {address: text})

    def life(self, user, path):
        command = "flotilla events file office /inbox/a.41.csv"
        events = self.ask(command, {"office": user.name, "/inbox/a.41.csv": path})
        return [(event["kind"], event["details"]["username"]) for event in events]

    def reads(self, path):
        return text_of(self.console.page(path))


@pytest.fixture(scope="module")
def desk(cluster):
    return Desk(cluster)


def text_of(page):
    return " ".join(html.unescape(re.sub("<[^>]*>", "", page)).split())


def plan(client, path, size):
    """Sends the HEAD with which the page begins an upload."""
    return client.head(path, headers={"upload-tag": "t", "upload-length": str(size)}).status_code


def test_a_browsers_refused_upload_is_reported_once_and_a_scripts_question_is_not(desk, user_with):
    user = user_with(quota_size=MIB, filters={"file_patterns": [{"path": "/", "denied_patterns": ["*.exe"]}]})
    alarm = Automation(user, "--call erp", on="failure")
    browser = user.browser()
    link = browser.share("/", "drop", max_size="4 KiB")
    ok(user.basic().put("/files/taken", data=b"x"))

    assert plan(user.basic(), "/files/asked.csv", 2 * MIB) == 507
    assert [browser.head("/files/absent").status_code, plan(browser, "/files/taken", 1)] == [404, 204]
    assert [plan(browser, "/files/big.csv", 2 * MIB), plan(browser, "/files/a.exe", 1)] == [507, 403]
    assert plan(Browser(user.cluster), link + "/scan.pdf", 5000) == 413

    assert len(alarm.await_calls(3)) == 3
    found = [event["details"] | {"path": event["object_name"]} for event in desk.failures(user)]
    assert [one.get("sent_as", one["path"]) for one in found] == ["/big.csv", "/a.exe", "/scan.pdf"]
    assert "larger than the limit of 4 KiB" in found[2]["reason"]

    # The node may still hold the room that it has reserved for an earlier request. It then lacks only the rest.
    lacking = "1.0 MiB" if "reserved" in found[0]["reason"] else "2 MiB"
    quota = f"there is no room for {lacking} more. The limit is 1 MiB, with 1 B stored"
    assert quota in found[0]["reason"]
    assert quota in desk.reads("search?q=big.csv") and quota in desk.reads(f"user?name={user.name}")
    assert '"Upload","No room","/big.csv"' in user.script().get("/receipts.csv").text
    assert len(re.findall(rb"open_refused.*/big\.csv", b"".join(log.read_bytes() for log in logs(user.cluster)))) == 1


def test_a_file_whose_folder_is_refused_is_reported(desk, user_with):
    # Only the file's own folder is covered. The upload leaves no event if a missing folder above it cannot be made.
    user = user_with(permissions={"/": ["list", "upload"]})
    (user.home / "in").mkdir()
    browser = user.browser()
    link = browser.share("/in", "drop")

    assert [plan(browser, "/files/in/a.pdf", 1), plan(browser, "/files/scans/b.pdf", 1)] == [204, 403]
    assert plan(Browser(user.cluster), link + "/scans/c.pdf", 1) == 400

    (failure,) = soon(lambda: [event for event in desk.failures(user) if event["kind"] != "link_refused"] or False)
    assert (failure["object_name"], "create_dirs" in failure["details"]["reason"]) == ("/scans/b.pdf", True)
    soon(lambda: "takes only files" in str(desk.of_link(link)))


def logs(cluster):
    return cluster.folder.rglob("*.log")


def test_a_banned_browser_gets_a_page(user, cluster):
    wrong = b64encode(f"{user.name}:wrong".encode()).decode()
    with cluster.connect(source="127.0.0.9") as line:
        line.sendall(f"GET /files/ HTTP/1.1\r\nhost: portal\r\nauthorization: Basic {wrong}\r\n\r\n".encode())
        assert response_of(line).status == 401

        line.sendall(b"GET /login HTTP/1.1\r\nhost: portal\r\naccept: text/html\r\nsec-fetch-site: none\r\n\r\n")
        page = response_of(line)
    assert (page.status, page.headers.get_content_type()) == (403, "text/html")


def test_a_guests_file_is_found_by_the_guests_name(desk, user):
    (user.home / "in").mkdir()
    link = user.browser().share("/in", "drop")
    ok(Client(user.cluster).put(link + "/invoice-77.pdf", data=b"x"))
    (stored,) = (user.home / "in").iterdir()

    (event,) = soon(lambda: desk.named("invoice-77.pdf") or False)
    assert (event["kind"], event["object_name"]) == ("upload", f"/in/{stored.name}")
    assert f"uploaded /in/{stored.name}" in desk.reads("search?q=invoice-77.pdf")
    assert [event["kind"] for event in desk.of_link(link)] == ["upload", "link_created"]

    # The page sends a correction under this name.
    ok(Client(user.cluster).put(link + "/invoice-77 (2).pdf", data=b"y"))
    soon(lambda: len(desk.named("invoice-77.pdf")) == 2)
    assert "/in/invoice-77 (2)" in desk.reads("search?q=invoice-77.pdf")


REASONS = {
    "replaced": "its file was replaced or changed",
    "removed": "its file was removed or renamed",
    "password": "the password was wrong",
    "spent": "its uses are spent",
    "expired": "it has expired",
    "revoked": "it was revoked",
    "disabled": "its owner's login rules refuse the guest",
}


@pytest.mark.parametrize("cause", REASONS)
def test_a_link_that_does_not_work_has_one_event_with_the_reason(desk, user, cluster, cause):
    (user.home / "a").write_text("first")
    label = f"Offer for {user.name}"
    share = {"scope": 1, "paths": ["/a"], "max_tokens": 1, "name": label}
    share |= {"password": "right horse battery"} if cause == "password" else {}
    share |= {"expires_at": int(time.time() * 1000) + 3000} if cause == "expired" else {}
    made = ok(user.script().post("/api/v2/user/shares", json=share)).json()
    link = re.search(r"/link/\w+", made["url"])[0]

    match cause:
        case "replaced":
            ok(user.basic().put("/files/a", data=b"second"))
        case "removed":
            (user.home / "a").unlink()
        case "spent":
            ok(Client(cluster).get(link + "/a"))
        case "expired":
            soon(lambda: json.loads(cluster.cli("link", "list", user.name))[0].get("ended", "") != "")
        case "revoked":
            cluster.cli("link", "revoke", user.name, made["id"])
        case "disabled":
            cluster.cli("user", "update", user.name, "--disable")

    for _ in range(3):
        answer = Client(cluster).get(link + "/a", auth=("", "wrong"))
        assert answer.status_code == (401 if cause == "password" else 404)
        assert REASONS[cause] not in answer.text

    def refusals(text):
        return [one for one in desk.of_link(text) if re.search("_refused|_failed", one["kind"])]

    (event,) = soon(lambda: refusals(made["url"]) or False)
    assert event["object_name"] == made["id"] and event["actor"].endswith(" from 127.0.0.1")
    assert REASONS[cause] in event["details"]["reason"]
    assert refusals(label.upper()) == refusals(made["id"]) == [event]

    answer = desk.console.submit(desk.console.page("history/link"), "history/link", link=made["url"])
    assert answer.url.endswith(f"/history/link?link={made['id']}")
    for text in [text_of(answer.text), desk.reads(f"search?q={label}")]:
        assert f"could not use the link {made['id']}" in text and REASONS[cause] in text.lower()
    assert link.removeprefix("/link/").encode() not in cluster.all_written()


def test_a_tenant_finds_only_its_own_links_and_nobody_an_invented_one(desk, user_with, cluster):
    cluster.cli("role", "add", "north")
    tenant = Desk(cluster, "north")
    own, other = (user_with(role=role).browser().share("/", "drop") for role in ["north", ""])
    invented = "/link/" + "a" * 26
    assert Client(cluster).get(invented).status_code == 404

    assert [event["kind"] for event in tenant.of_link(own)] == ["link_created"]
    for admin, link in [(tenant, other), (desk, invented)]:
        with pytest.raises(CommandFailed, match="no link has this"):
            admin.of_link(link)
    assert cluster.rest("GET", f"events/export?link={own}").status_code == 400


@pytest.mark.parametrize("step", ["--move-to", "--copy-to"])
def test_a_file_in_the_inbox_leads_to_its_sender_and_its_fetcher(desk, user_with, cluster, step):
    role = f"tenant{step}"
    cluster.cli("role", "add", role)
    partner, inbox = user_with(role=role), Share(cluster)
    office = inbox.guest(inbox.at("/inbox"))
    office.client().write("/inbox/a.csv", b"older")
    Automation(partner, f"{step} folder:{inbox.name}")

    partner.client().write("a.csv", b"order")
    (name,) = soon(lambda: set(office.client().listdir("/inbox")) - {"a.csv"} or False)
    assert office.client().read(f"/inbox/{name}") == b"order"
    office.client().remove(f"/inbox/{name}")
    soon(lambda: len(desk.named(name)) == 3)

    of_office = [("download", office.name), ("delete", office.name)]
    life = desk.life(office, f"/inbox/{name}")
    assert life[0] == ("upload", partner.name)
    assert sorted(life[1:]) == sorted([("automation_fired", partner.name), *of_office])
    assert set(life) <= set(desk.life(partner, "/a.csv"))
    assert desk.life(office, "/inbox/a.csv") == [("upload", office.name)]

    found = desk.reads(f"search?q={name}")
    assert f"/a.csv of {partner.name} to folder:{inbox.name}/{name}" in found and f"{office.name} downloaded" in found

    tenant = Desk(cluster, role)
    assert {kind for kind, _ in tenant.life(partner, "/a.csv")} <= {"upload", "delete"}
    assert tenant.named(name) == tenant.life(office, f"/inbox/{name}") == []
    assert inbox.name not in tenant.reads(f"history/file?user={partner.name}&path=/a.csv")
