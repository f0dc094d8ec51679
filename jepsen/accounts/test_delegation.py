"""What a help desk and a tenant may do, and the statements that admins read about files, folders and links."""

import html
import json
import os
import pty
import re
import subprocess

import pytest
from support.automations import Automation
from support.cluster import PROGRAM
from support.logins import Console, get_token, new_admin
from support.portal import user, user_with  # noqa: F401
from support.portal_cluster import Browser, Client, PortalCluster
from support.processes import CommandFailed, run, soon
from support.servers import ok
from support.virtual_folders import Share

# ruff: noqa: F811


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    yield from PortalCluster(tmp_path_factory.mktemp("delegation")).serve(nodes=1)


class Admin:
    def __init__(self, cluster, *permissions, role=""):
        self.cluster, self.role = cluster, role
        self.name = new_admin(cluster, role=role, permissions=permissions)
        self.token = get_token(cluster.admins[0], self.name).json()["access_token"]

    def rest(self, method, path, body=None):
        return self.cluster.rest(method, path, body, self.token)

    def command(self, *words):
        file = self.cluster.folder / f"{self.name}.token"
        file.write_text(self.token)
        return [PROGRAM, *words, "--endpoint", self.cluster.admins[0], "--token-file", file]

    def cli(self, *words, **options):
        return run(*self.command(*words), **options)

    def is_refused(self, reason, *words, **options):
        with pytest.raises(CommandFailed, match=reason):
            self.cli(*words, **options)

    def terminal(self, *words):
        """Returns a short output as a terminal shows it, with the warnings, on one line."""
        ours, theirs = pty.openpty()
        with open(ours, "rb") as screen, open(theirs, "wb") as output:
            subprocess.run(["stty", "cols", "200", "rows", "50"], stdin=output, check=True)
            subprocess.run(self.command(*words), stdout=output, stderr=output, check=True, timeout=30)
            os.write(theirs, b"\0")
            return " ".join(b"".join(iter(lambda: screen.read(1), b"\0")).decode().split())

    def console(self):
        console = Console(self.cluster, self.name)
        ok(console.log_in())
        return console


@pytest.fixture(scope="module")
def operator(cluster):
    return Admin(cluster, "*")


@pytest.fixture
def tenant(cluster, create):
    role = create("roles", description="pays late")
    return Admin(cluster, "add_users", "edit_users", "del_users", "view_users", role=role)


def text_of(page):
    return html.unescape(re.sub(r"<[^>]*>", "", page))


def drop(share, **more):
    return [{"name": share.name, "virtual_path": "/drop"} | more]


def place_of(share):
    return share.store.folder / share.place


@pytest.mark.parametrize("has_role", [False, True])
def test_a_file_that_an_automation_has_moved_reads_as_moved(cluster, operator, user_with, has_role):
    """Only the job's outcome names the target for a user with a role, because tenants read their users' events."""
    if has_role:
        cluster.cli("role", "add", "suppliers")
    user = user_with(role="suppliers" if has_role else "")
    inbox = Share(cluster)
    Automation(user, f"--name *.csv --move-to folder:{inbox.name}")
    client = user.client()
    client.write("draft.txt", b"x")
    client.remove("draft.txt")
    client.write("Order-4711.csv", b"x")
    soon(lambda: len(user.events("kind=automation_fired")) == 1 and len(user.events("kind=delete")) == 2)

    console = operator.console()
    life = console.page(f"history/file?user={user.name}&path=/Order-4711.csv")
    listed = operator.terminal("events", "--user", user.name)
    target = f"folder:{inbox.name}/Order-4711.csv"
    for text in [text_of(life), listed]:
        assert "deleted /Order" not in text
        assert f"moved /Order-4711.csv to {'a virtual folder' if has_role else target}" in text
    assert "deleted /draft.txt" in listed and target in listed

    found = text_of(console.page("search?q=Order-4711.csv"))
    assert "deleted /Order" not in found and f"moved it to {target}" in found

    if has_role:
        outcomes = re.search(r'href="/web/admin/([^"]*)">Show the target', life)[1]
        assert target in text_of(console.page(html.unescape(outcomes)))


def test_folders_under_a_mount_are_made_in_the_mounted_folder(cluster, operator, user_with):
    share = Share(cluster)
    user = user_with(virtual_folders=drop(share, subpath="part"), permissions={"/": ["list"], "/drop/in": ["upload"]})
    made = operator.cli("user", "make-folders", user.name)

    user.client().write("/drop/in/a.csv", b"a")
    assert (place_of(share) / "part/in/a.csv").exists() and not (user.home / "drop").exists()
    assert made == "made /drop/in\n"
    assert operator.cli("user", "make-folders", user.name) == "all folders exist\n"


@pytest.mark.parametrize("read_only", [False, True])
def test_no_folder_is_made_in_a_read_only_mount_or_by_a_tenant(cluster, operator, tenant, user_with, read_only):
    share = Share(cluster)
    permissions = {"/": ["list"], "/drop/in": ["list"], "/own": ["*"]}
    user = user_with(role=tenant.role, virtual_folders=drop(share, read_only=read_only), permissions=permissions)

    said = (operator if read_only else tenant).terminal("user", "make-folders", user.name)
    assert "made /own" in said and "/drop is left out" in said
    assert not (place_of(share) / "in").exists() and not (user.home / "drop").exists()


@pytest.mark.parametrize("folder", ["/", "/drop"])
def test_the_check_knows_that_a_drop_box_refuses_a_taken_name(cluster, user_with, folder):
    share = Share(cluster)
    user = user_with(virtual_folders=drop(share), permissions={"/": ["upload"]})
    question = f"users/{user.name}/access?permission=upload&folder={folder}&file="
    assert cluster.get(question + "a.csv")["allowed"]
    assert not place_of(share).exists() and not place_of(user).exists()

    client = user.client()
    client.write(f"{folder}/a.csv", b"a")
    with pytest.raises(PermissionError):
        client.write(f"{folder}/a.csv", b"b")
    answer = cluster.get(question + "a.csv")
    assert not answer["allowed"] and "does not allow overwrite" in str(answer)
    assert cluster.get(question + "b.csv")["allowed"]


def test_the_check_reveals_no_name_where_the_user_cannot_upload(cluster, user_with):
    user = user_with(permissions={"/": ["upload"], "/closed": []})
    (user.home / "closed").mkdir()
    (user.home / "closed/there").touch()
    (user.home / "link").symlink_to("closed")

    for folder in ["/closed", "/link"]:
        question = f"users/{user.name}/access?permission=upload&folder={folder}&file="
        assert cluster.get(question + "there") == cluster.get(question + "absent")


def test_the_check_names_the_largest_file_size(operator, user_with, create):
    group = create("groups", user_settings={"filters": {"max_upload_file_size": 5 << 20}})
    user = user_with(groups=[{"name": group, "type": 1}])

    assert f"5 MiB (from group {group})" in operator.cli("user", "check", user.name, "--permission", "upload")
    assert "5 MiB" not in operator.cli("user", "check", user.name, "--permission", "download")


def test_a_preview_names_the_links_that_a_change_ends(cluster, operator, user_with, create):
    share = Share(cluster)
    group = create("groups", user_settings={"filters": {"portal": ["all"]}})
    user = user_with(filters={"portal": ["files"]}, groups=[{"name": group, "type": 2}], virtual_folders=drop(share))
    (user.home / "out").mkdir()
    browser = user.browser()
    paths = [browser.share(folder, "folder") for folder in ["/out", "/drop"]]
    ids = {link["path"]: link["id"] for link in json.loads(cluster.cli("link", "list", user.name))}

    def ended(*words):
        said = operator.terminal(*words)
        return {path for path in ids if ids[path] in said}

    assert ended("group", "update", group, "--portal", "files", "--dry-run") == {"/out", "/drop"}
    assert ended("user", "remove", user.name, "--dry-run") == {"/out", "/drop"}
    assert ended("user", "update", user.name, "--description", "new", "--dry-run") == set()
    assert ended("user", "unmount", user.name, "/drop") == {"/drop"}
    assert [Client(cluster).get(path).ok for path in paths] == [True, False]
    assert ended("user", "remove", user.name, "--dry-run") == {"/out"}


def test_a_help_desk_resets_a_password_and_changes_nothing_else(cluster, user_with):
    desk = Admin(cluster, "view_users", "reset_passwords")
    user = user_with()
    browser = user.browser()

    desk.cli("user", "passwd", user.name, "--password-file", "-", input="from the command line")
    assert "/login" in browser.get("/files/").url
    user.browser(password="from the command line")
    ok(desk.rest("PUT", f"users/{user.name}/password", {"password": "over the REST API"}))
    user.browser(password="over the REST API")
    console, path = desk.console(), f"user/password?name={user.name}"
    assert path in console.page(f"user?name={user.name}")
    assert console.submit(console.page(path), path, password="in the console", password_again="typo").status_code == 400
    ok(console.submit(console.page(path), path, password="in the console", password_again="in the console"))
    user.browser(password="in the console")

    desk.is_refused("edit_users", "user", "mount", user.name, f"{Share(cluster).name}=/drop")
    desk.is_refused("edit_users", "user", "passwd", user.name, "--no-password")
    assert desk.rest("PUT", f"users/{user.name}/password", {"password": ""}).status_code == 400


def test_a_help_desk_gives_a_temporary_password_that_opens_only_its_own_change(cluster, user_with):
    desk = Admin(cluster, "view_users", "reset_passwords", "demand_setups")
    console = desk.console()

    def in_console(name, password):
        path = f"user/password?name={name}"
        page = console.page(path)
        assert 'name="temporary"' in page
        ok(console.submit(page, path, password=password, password_again=password, temporary="yes"))

    for give in [
        lambda name, password: desk.cli("user", "passwd", name, "--temporary", "--password-file", "-", input=password),
        lambda name, password: ok(
            desk.rest("PUT", f"users/{name}/password", {"password": password, "temporary": True})
        ),
        in_console,
    ]:
        user = user_with()
        give(user.name, "a temporary password")
        assert Client(cluster).get("/files/", auth=(user.name, "a temporary password")).status_code == 401
        assert ok(Browser(cluster).log_in(user.name, "a temporary password")).url.endswith("/setup")

    desk.cli("user", "setup", user.name, "--password", "--within", "3d")
    desk.is_refused("edit_users", "user", "setup", user.name, "--cancel")


def test_a_temporary_password_that_the_user_could_not_change_is_not_set(cluster, user_with):
    user = user_with(filters={"portal": ["files"]})
    command = ["user", "passwd", user.name, "--temporary", "--password-file", "-"]

    Admin(cluster, "reset_passwords", "demand_setups").is_refused("lacks the right", *command, input="a new password")
    Admin(cluster, "reset_passwords").is_refused("demand_setups", *command, input="a new password")
    ok(user.basic().get("/files/"))


def test_a_help_desk_revokes_a_link_only_with_its_own_permission(cluster, user_with):
    user = user_with()
    path = user.browser().share("/", "drop")
    (link,) = ok(cluster.rest("GET", f"links/{user.name}")).json()

    Admin(cluster, "view_users", "reset_passwords").is_refused("revoke_links", "link", "revoke", user.name, link["id"])
    ok(Client(cluster).get(path))

    Admin(cluster, "revoke_links").cli("link", "revoke", user.name, link["id"])
    assert not Client(cluster).get(path).ok


def test_a_reset_stays_within_the_role_and_gives_no_first_password(cluster, tenant, user_with):
    desk = Admin(cluster, "reset_passwords", role=tenant.role)
    stranger, with_key = user_with(), user_with(role=tenant.role, password="")
    body = {"password": "correct horse"}

    assert desk.rest("PUT", f"users/{stranger.name}/password", body).status_code == 404
    assert desk.rest("PUT", f"users/{with_key.name}/password", body).status_code == 403
    ok(tenant.rest("PUT", f"users/{with_key.name}/password", body))


def test_a_tenant_reads_its_own_role_and_no_other(cluster, tenant, create):
    cluster.cli("role", "update", tenant.role, "--total-quota-size", "10GiB")

    shown = tenant.cli("role", "show", tenant.role)
    assert "10 GiB" in shown
    assert "pays late" not in shown + ok(tenant.rest("GET", f"roles/{tenant.role}")).text
    tenant.is_refused("does not exist", "role", "show", create("roles"))
    tenant.is_refused("lacks the permission", "role", "update", tenant.role, "--total-quota-size", "0")
    Admin(cluster, "view_users").is_refused("lacks the permission", "role", "show", tenant.role)


def test_a_tenant_meets_its_ceiling_in_usual_units(cluster, tenant):
    cluster.cli("role", "update", tenant.role, "--total-quota-size", "10GiB")
    ok(tenant.rest("POST", "users", cluster.record(quota_size=(512 << 20) + 1)))

    assert "ceiling of 10 GiB, and 9.4 GiB are left" in tenant.rest("POST", "users", cluster.record()).text


def test_a_tenants_api_key_works_on_the_command_line(operator, tenant, user_with):
    own, other = user_with(role=tenant.role), user_with()
    tenant.token = operator.cli("api-key", "add", tenant.name, "--admin", tenant.name)

    listed = tenant.cli("user", "list")
    assert own.name in listed and other.name not in listed
    operator.cli("api-key", "remove", tenant.name)
    tenant.is_refused("unknown API key", "user", "list")


def test_a_tenant_cannot_enable_a_user_whom_the_operator_has_disabled(cluster, operator, tenant, user_with):
    name = user_with(role=tenant.role).name
    operator.cli("user", "update", name, "--disable")
    tenant.cli("user", "update", name, "--disable")

    for words in [["update", name, "--enable", "--dry-run"], ["update", name, "--enable"], ["remove", name]]:
        tenant.is_refused("an admin without a role", "user", *words)
    record = cluster.get(f"users/{name}") | {"status": 1}
    assert "an admin without a role" in tenant.rest("PUT", f"users/{name}", record).text

    operator.cli("user", "update", name, "--enable")
    tenant.cli("user", "update", name, "--disable")
    tenant.cli("user", "update", name, "--enable")


def test_a_role_grants_the_parts_of_the_portal_that_it_is_allowed(operator, tenant, user_with):
    user = user_with(role=tenant.role, filters={"portal": []})
    tenant.is_refused("portal", "user", "update", user.name, "--portal", "files")

    operator.cli("role", "update", tenant.role, "--may-grant-portal", "files,password")
    tenant.is_refused("only files, password", "user", "update", user.name, "--portal", "all")
    tenant.cli("user", "update", user.name, "--portal", "files")
    ok(user.basic().get("/files/"))

    assert user.name in operator.terminal("role", "update", tenant.role, "--may-grant-portal", "")
    ok(user.basic().get("/files/"))
    tenant.cli("user", "update", user.name, "--portal", "")
    tenant.is_refused("portal", "user", "update", user.name, "--portal", "files")


def test_what_a_role_may_grant_passes_through_rest_dumps_and_the_console(cluster, operator, create):
    role = create("roles", may_grant_portal=["Links", "files"])
    assert cluster.rest("PUT", f"roles/{role}", {"may_grant_portal": ["file"]}).status_code == 400
    ok(cluster.rest("PUT", f"roles/{role}", {"description": "omits it"}))
    dumped = [row for row in cluster.get("dumpdata?output-data=1")["roles"] if row["name"] == role]
    cluster.cli("role", "remove", role)
    ok(cluster.rest("POST", "loaddata", {"roles": dumped}))
    assert json.loads(cluster.cli("role", "show", role))["may_grant_portal"] == ["files", "links"]

    console, path = operator.console(), f"admins/role/edit?name={role}"
    page = console.page(path)
    assert re.findall(r'name="may_grant_portal" value="(\w+)" checked', page) == ["files", "links"]
    ok(console.submit(page, path, may_grant_portal=["keys"]))
    assert cluster.get(f"roles/{role}")["may_grant_portal"] == ["keys"]
