"""Follows an order from a clerk through a branded portal into the office's inbox, as each of them sees it."""

import html
import os
import re
import shutil
import stat

import pytest
from support.automations import Automation, MailServer, Receiver, address
from support.cluster import PROGRAM
from support.logins import Console, new_admin
from support.portal import user, user_with  # noqa: F401
from support.portal_cluster import Browser, PortalCluster
from support.processes import CommandFailed, run, soon
from support.servers import ok
from support.virtual_folders import Share

# ruff: noqa: F811
CONTACT = "Ask <b>EDI</b> at Müller & Co"
LOGO = '<svg xmlns="http://www.w3.org/2000/svg"><script>alert(1)</script></svg>'


class BrandedCluster(PortalCluster):
    def brand(self):
        (self.folder / "logo").write_text(LOGO)
        return f"logo_file = '{self.folder}/logo'\naccent_color = '#B00020'\ncontact = '{CONTACT}'\n"

    def section(self, node, listeners):
        return super().section(node, listeners) + self.brand()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    nodes = BrandedCluster(tmp_path_factory.mktemp("office"))
    nodes.mail, nodes.receiver = MailServer(tmp_path_factory.mktemp("mail")), Receiver()
    yield from nodes.serve(nodes.mail.section() + nodes.receiver.section(), nodes=1)
    nodes.mail.server.stop()


@pytest.fixture(scope="module")
def console(cluster):
    made = Console(cluster, new_admin(cluster))
    ok(made.log_in())
    return made


def words(page):
    return " ".join(html.unescape(re.sub(r"<[^>]*>", "", page)).split())


def entries(console, page):
    timeline = re.search(r'<ol class="timeline">(.*?)</ol>', console.page(page))[1]
    return [words(entry) for entry in timeline.split("<li>")[1:]]


def test_the_brand_shows_before_a_login_after_it_and_to_guests(cluster, user):
    browser, stranger = user.browser(), Browser(cluster)
    pages = [stranger.get("/login"), browser.get("/browse/"), stranger.get(browser.share("/", "drop"))]

    for page in [*pages, stranger.get("/link/unknown")]:
        assert CONTACT in words(page.text)
        logo = stranger.get(re.search(r'<img src="(.*?)"', page.text)[1])
        assert (logo.text, logo.headers["content-type"]) == (LOGO, "image/svg+xml")
        assert "sandbox" in logo.headers["content-security-policy"]
    assert "--accent: light-dark(#b00020," in stranger.get("/assets/portal.css").text


@pytest.mark.parametrize(
    "old, new, error",
    [
        ("/logo'", "/absent.png'", "portal.logo_file.*absent.png: No such file"),
        ("/logo'", "'", "portal.logo_file.*not a file"),
        ("/logo'", "/large.png'", "portal.logo_file.*larger than 1 MiB"),
        ("'/", "'", "portal.logo_file.*not an absolute path"),
        ("#B00020", "crimson", 'portal.accent_color.*"crimson" is not a colour'),
        ("Ask", "Ask" * 100, "portal.contact.*too long"),
    ],
)
def test_a_bad_brand_is_refused_with_its_cause(cluster, tmp_path, old, new, error):
    (cluster.folder / "large.png").write_bytes(bytes(2 << 20))
    portal = "[portal]\nlisten = [{ address = '127.0.0.1:8083' }]\n" + cluster.brand().replace(old, new)
    config = tmp_path / "flotilla.toml"
    config.write_text(f"node.data = '{tmp_path}'\nstorage = [{{ name = 'files', path = '{tmp_path}' }}]\n{portal}")

    pytest.raises(CommandFailed, run, PROGRAM, "config", "check", "--config", config).match(error)


@pytest.mark.parametrize("step", ["--move-to", "--copy-to"])
def test_a_delivered_order_has_the_mode_of_a_new_file(user, step):
    inbox = Share(user.cluster)
    orders = Automation(user, f"{step} folder:{inbox.name} --call erp --after 1h")
    inbox.guest().client().write("shared/new", b"")
    client = user.client()
    for name, mode in [("private", 0o600), ("program", 0o755)]:
        client.write(name, b"order")
        client.chmod(name, mode)

    orders.cli("update", "--after", "0s")
    orders.await_calls(2)
    modes = {name: stat.S_IMODE((inbox.path / name).stat().st_mode) for name in inbox.files()}
    assert modes == dict.fromkeys(["new", "private", "program"], modes["new"])


def test_an_inbox_that_was_emptied_on_the_storage_takes_the_next_order_at_its_first_attempt(user):
    inbox = Share(user.cluster, quota_size=15)
    orders = Automation(user, f"--move-to folder:{inbox.name}/orders --call erp --after 0s")
    client = user.client()

    client.write("first", b"1" * 10)
    orders.await_calls(1)
    shutil.rmtree(inbox.path / "orders")
    client.write("second", b"2" * 10)

    assert [call["outcome"] for call in orders.await_calls(2)] == ["moved", "moved"]
    log = "".join(file.read_text() for file in user.cluster.folder.rglob("*.log"))
    assert orders.name in log
    assert not [line for line in log.splitlines() if orders.name in line and "will be retried" in line]


def test_show_names_the_files_that_wait_and_counts_mails_apart(user, console):
    orders = Automation(user, f"--move-to /done --mail {address()} --digest 1h --after 0s")
    client = user.client()
    for count, name in enumerate(["first", "second"], 1):
        client.write(name, b"order")
        soon(lambda count=count: len(orders.status()["recent"]) == count + 1)

    orders.cli("update", "--after", "1h")
    client.write("third", b"order")
    (waiting,) = soon(lambda: orders.status()["waiting"] or False)

    assert (waiting["username"], waiting["path"]) == (user.name, "/third")
    assert (orders.status()["owed"], orders.status()["owed_mails"]) == (2, 1)
    options = ["--endpoint", user.cluster.admins[0], "--token-file", user.cluster.folder / "admin.token"]
    shown = run(PROGRAM, "automation", "show", orders.name, *options)
    assert re.search(rf"waiting +{user.name} +{waiting['job']} +/third", shown)
    page = words(console.page(f"automation?name={orders.name}"))
    assert "1 waiting" in page and "/third" in page


@pytest.mark.parametrize("target", ["folder:{}/secret", "/secret"])
def test_a_collected_order_reads_as_delivered_and_its_target_stays_unknown(user_with, target):
    user = user_with(permissions={"/": ["*"], "/secret": ["upload"]})
    orders = Automation(user, f"--path /in --move-to {target.format(Share(user.cluster).name)} --call erp")
    browser = user.browser()
    ok(user.basic().put("/files/in/"))
    ok(user.basic().put("/files/in/Müller.csv", data=b"order"))
    orders.await_calls(1)

    receipts = soon(lambda: "Delivered" in (page := browser.get("/receipts").text) and page)
    folder, missing = browser.get("/browse/in").text, browser.get("/files/in/Müller.csv").text
    assert ["are collected" in page for page in [folder, missing, browser.get("/browse/").text]] == [True, True, False]
    soon(lambda: "The file was not there" in browser.get("/receipts").text)
    assert not any(word in receipts + folder + missing for word in ["secret", orders.name])

    orders.cli("update", "--disable")
    assert "are collected" not in browser.get("/browse/in").text


def test_a_folder_names_the_files_that_are_collected_and_is_watched_only_for_those(user_with):
    user = user_with(permissions={"/": ["*"], "/out": ["list", "download"]})
    Automation(user, f"--name *.csv --move-to folder:{Share(user.cluster).name} --after 1h")
    browser = user.browser()
    (user.home / "out").mkdir(exist_ok=True)

    assert "Files named *.csv are collected" in words(browser.get("/browse/").text)
    assert "collected" not in browser.get("/browse/out").text
    for name, is_watched in [("order.xlsx", False), ("order.csv", True)]:
        ok(user.basic().put(f"/files/{name}", data=b"order"))
        assert ("data-awaits-collection" in browser.get("/browse/").text) == is_watched


def test_a_partner_who_may_not_list_gets_receipts_only_for_its_own_orders(user_with):
    user = user_with(permissions={"/": ["upload"]})
    orders = Automation(user, f"--move-to folder:{Share(user.cluster).name} --call erp")
    browser = user.browser()
    (user.home / "foreign.csv").write_text("order")
    orders.cli("run")
    ok(user.basic().put("/files/own.csv", data=b"order"))
    orders.await_calls(2)

    receipts = soon(lambda: "Delivered" in (page := browser.get("/receipts").text) and page)
    assert (receipts.count("/own.csv"), "foreign" in receipts) == (2, False)


def test_a_pages_export_has_a_byte_order_mark_and_a_scripts_has_none(user, console):
    browser = user.browser()
    ok(user.basic().put("/files/Müller.csv", data=b"order"))
    soon(lambda: "Müller" in browser.get("/receipts.csv").text)

    users = console.base + "users"
    for client, page, plain in [(browser, "/receipts", "/receipts.csv"), (console, users, f"{users}/export")]:
        query = re.search(r'href="[^"]*(?:csv|export)(\?.*?)"', client.get(page).text)[1]
        assert client.get(plain + query).content == b"\xef\xbb\xbf" + client.get(plain).content


def test_one_order_is_one_entry_of_a_timeline(user, console):
    inbox = Share(user.cluster)
    orders = Automation(user, f"--path /in --copy-to /sent --move-to folder:{inbox.name} --call erp --after 0s")
    os.makedirs(user.home / "in")
    os.makedirs(user.home / "sent")
    client = user.client()
    client.write("in/a.csv", b"order")
    orders.await_calls(1)
    soon(lambda: "jobs are done" in console.page(f"history?user={user.name}&kind=logins"))

    for page in [f"user?name={user.name}", f"history?user={user.name}", f"history?user={user.name}&name=a.csv"]:
        (entry,) = [entry for entry in entries(console, page) if "a.csv" in entry or "utomation" in entry]
        assert f"copied it to /sent/a.csv and moved it to folder:{inbox.name}/a.csv" in entry
        assert "ploaded /in/a.csv" in entry
    assert "It then called its receiver." in entries(console, f"user?name={user.name}")[0]

    for name in "bcd":
        client.write(f"in/{name}.csv", b"order")
    orders.await_calls(4)
    soon(lambda: any("An automation delivered 4 of them" in one for one in entries(console, f"user?name={user.name}")))


def test_a_guest_sees_how_many_files_it_has_sent(cluster, user):
    link, guest = user.browser().share("/", "drop"), Browser(cluster)
    assert "You have sent" not in guest.get(link).text

    ok(guest.put(f"{link}/a.pdf", data=b"scan"))
    assert "You have sent 1 file" in guest.get(link).text
    assert "You have sent" not in Browser(cluster).get(link).text
