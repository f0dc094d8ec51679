"""Users, groups and folders over REST and the command line: what is stored, kept, shown and dumped."""

import json
import re
from concurrent.futures import ThreadPoolExecutor

import pytest
import requests
from support.cluster import PROGRAM
from support.processes import run, soon
from support.servers import ok

ADDITIONS = {
    "retention": [{"path": "/in", "retention": 48, "delete_empty_dirs": True}],
    "total_upload_bandwidth": 7,
    "total_download_bandwidth": 8,
    "data_transfer_monthly": True,
    "allow_certificates": True,
}


def new_name(cluster):
    return cluster.record()["username"]


def mount(name, path="/shared", **more):
    return {"name": name, "virtual_path": path} | more


def table(cluster, *words):
    return run(PROGRAM, *words, "--endpoint", cluster.admins[0], "--token-file", cluster.folder / "admin.token")


def assert_refused(answer, *words, status=400):
    assert answer.status_code == status, answer.text
    assert all(word in answer.json()["message"] for word in words), answer.text


@pytest.fixture
def folder_with(cluster, create):
    return lambda **fields: create("folders", mapped_path=str(cluster.files.folder / new_name(cluster)), **fields)


def test_rules_are_normalized_as_in_sftpgo(cluster, user_with, folder_with):
    patterns = {"path": "/in//", "allowed_patterns": ["*.CSV", "*.csv"], "denied_patterns": None}
    user = user_with(
        upload_data_transfer=1,
        total_data_transfer=2,
        filters={"file_patterns": [patterns], "start_directory": "in/"},
        virtual_folders=[mount(folder_with(), "/a/./b/", subpath="c/")],
    )
    shown = cluster.get(f"users/{user.name}")
    assert (shown["upload_data_transfer"], shown["total_data_transfer"]) == (0, 2)
    assert shown["filters"]["file_patterns"] == [{"path": "/in", "allowed_patterns": ["*.csv"]}]
    assert shown["filters"]["start_directory"] == "/in"
    assert [(one["virtual_path"], one["subpath"]) for one in shown["virtual_folders"]] == [("/a/b", "/c")]


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("file_patterns", [{"path": "/"}]),
        ("file_patterns", [{"path": "/", "denied_patterns": ["[a"]}]),
        ("file_patterns", [{"path": "/", "denied_patterns": ["a"], "deny_policy": 2}]),
        ("access_time", [{"day_of_week": 7, "from": "08:00", "to": "09:00"}]),
        ("access_time", [{"from": "08:00", "to": "25:00"}]),
        ("retention", [{"path": "", "retention": 1}]),
        ("retention", [{"path": "/in/..", "retention": 1}]),
        ("two_factor_protocols", ["SFTP"]),
        ("ftp_security", 2),
    ],
)
def test_a_wrong_rule_is_refused_by_name(cluster, name, value):
    assert_refused(cluster.rest("POST", "users", cluster.record(filters={name: value})), name)
    assert_refused(cluster.rest("POST", "groups", {"name": "g", "user_settings": {"filters": {name: value}}}), name)
    dump = {"roles": [{"name": new_name(cluster)}], "users": [cluster.record(filters={name: value})]}
    assert_refused(cluster.rest("POST", "loaddata", dump), "users[0]", name)
    assert cluster.rest("GET", f"roles/{dump['roles'][0]['name']}").status_code == 404


@pytest.mark.parametrize("kind", ["users", "groups"])
def test_a_put_keeps_the_additions_that_it_omits_and_clears_those_that_it_names(cluster, folder_with, kind):
    name, folder = new_name(cluster), folder_with()
    additions = ADDITIONS | ({"checked_by": "staff"} if kind == "users" else {})

    def write(method, path, filters, mounted):
        settings = {"total_data_transfer": 5, "filters": filters, "permissions": {"/": ["*"]}}
        user = {"username": name, "status": 1} | settings
        body = user if kind == "users" else {"name": name, "user_settings": settings}
        ok(cluster.rest(method, path, body | {"virtual_folders": [mounted]}))
        shown = cluster.get(f"{kind}/{name}")
        filters, (mounted,) = shown.get("user_settings", shown)["filters"], shown["virtual_folders"]
        del filters["hooks"], filters["totp_config"]
        return filters, mounted.get("subpath"), mounted.get("read_only")

    write("POST", kind, additions | {"start_directory": "/in"}, mount(folder, subpath="/a", read_only=True))
    assert write("PUT", f"{kind}/{name}", {}, mount(folder, "/moved")) == (additions, "/a", True)
    cleared = {field: type(value)() for field, value in additions.items()}
    assert write("PUT", f"{kind}/{name}", cleared, mount(folder, subpath="", read_only=False)) == ({}, None, None)


def test_a_member_shows_its_own_values_and_keeps_nothing_of_a_group_that_it_leaves(cluster, create, user_with):
    group = create("groups", user_settings={"quota_size": 4096, "home_dir": f"{cluster.files.folder}/%username%"})
    user = user_with(groups=[{"name": group, "type": 1}])
    shown = cluster.get(f"users/{user.name}")
    assert (shown["quota_size"], shown["effective"]["quota_size"], user.quota()["quota_size"]) == (0, 4096, 4096)
    assert shown["effective"]["home_dir"] == f"{cluster.files.folder}/{user.name}"
    assert {"field": "quota_size", "value": 4096, "group": group} in shown["inherited"]
    assert re.search(rf"quota_size +{group} +4 KiB", table(cluster, "user", "show", user.name))
    assert json.loads(cluster.cli("user", "list", user.name))[0]["quota_size"] == 4096
    moved = ok(cluster.rest("PUT", f"users/{user.name}", shown | {"home_dir": f"{user.home}-new"}))
    assert "primary group stays in force" in moved.headers["flotilla-warning"]
    ok(cluster.rest("PUT", f"users/{user.name}", shown))
    cluster.cli("user", "update", user.name, "--primary-group", "")
    assert (user.quota()["quota_size"], user.quota()["home_dir"]) == (0, str(user.home))


def test_the_quota_of_a_mount_goes_to_its_folder_unless_others_share_another(cluster, folder_with, user_with):
    folder = folder_with()

    def add(size, **fields):
        return cluster.rest("POST", "users", cluster.record(virtual_folders=[mount(folder, quota_size=size)], **fields))

    assert_refused(add(1, role="missing"), "missing")
    assert "quota_size" not in cluster.get(f"folders/{folder}")
    with ThreadPoolExecutor() as pool:
        assert [answer.status_code for answer in pool.map(add, [1000] * 4)] == [201] * 4
    assert_refused(add(2000), folder, "quota_size 1000")
    ok(cluster.rest("PUT", f"folders/{folder}", {"mapped_path": cluster.get(f"folders/{folder}")["mapped_path"]}))
    user = user_with(virtual_folders=[mount(folder)])
    assert cluster.get(f"users/{user.name}")["virtual_folders"][0]["quota_size"] == 1000
    user.client().write("shared/fits", bytes(600))
    with pytest.raises(OSError, match="quota"):
        user.client().write("shared/exceeds", bytes(600))


def test_a_scan_counts_what_another_program_put_in_a_folder(cluster, create):
    path = cluster.files.folder / new_name(cluster)
    path.mkdir()
    folder = create("folders", mapped_path=str(path))
    (path / "one").write_bytes(bytes(5))
    assert cluster.rest("POST", f"quotas/folders/{folder}/scan").status_code == 202
    soon(lambda: cluster.get(f"folders/{folder}")["used_quota_size"] == 5)
    (path / "two").touch()
    cluster.cli("folder", "scan", folder)
    soon(lambda: json.loads(cluster.cli("folder", "show", folder))["used_quota_files"] == 2)
    soon(lambda: folder not in cluster.cli("folder", "scans"))


def test_a_path_outside_the_storages_is_stored_but_cannot_be_mounted(cluster):
    name = new_name(cluster)
    made = ok(cluster.rest("POST", "folders", {"name": name, "mapped_path": "/elsewhere"}))
    assert "cannot be mounted" in made.headers["flotilla-warning"]
    assert_refused(cluster.rest("POST", "users", cluster.record(virtual_folders=[mount(name)])), name, "storages")
    dump = {"groups": [{"name": name, "virtual_folders": [mount(name)]}]}
    member = cluster.record(groups=[{"name": name, "type": 2}])
    assert_refused(cluster.rest("POST", "loaddata", dump | {"users": [member]}), "would not inherit")
    assert ok(cluster.rest("POST", "loaddata", dump)).json()["without_effect"] == [f"group {name}: virtual_folders"]


def test_a_group_of_an_earlier_version_is_dormant_until_it_is_activated(cluster):
    name = new_name(cluster)
    member = cluster.record(username=name, groups=[{"name": name, "type": 1}])
    folder = {"name": name, "mapped_path": f"{cluster.files.folder}/{name}-shared"}
    group = {"name": name, "virtual_folders": [mount(name, quota_size=99)]}
    ok(cluster.rest("POST", "loaddata", {"left_out": [], "folders": [folder], "groups": [group], "users": [member]}))
    cluster.cli("group", "update", name, "--description", "old")

    def reload():
        dump = cluster.get("dumpdata?output-data=1&scopes=groups")
        ok(cluster.rest("POST", "loaddata", dump | {"groups": [one for one in dump["groups"] if one["name"] == name]}))
        return re.findall(rf"^{name} .* (\w+)$", table(cluster, "group", "list"), re.MULTILINE)

    assert (reload(), cluster.client(name).listdir()) == (["dormant"], [])
    assert_refused(cluster.rest("POST", "users", cluster.record(groups=member["groups"])), "dormant")
    cluster.cli("group", "activate", name)
    assert (reload(), cluster.client(name).listdir()) == (["active"], ["shared"])
    assert cluster.get(f"folders/{name}")["quota_size"] == 99


def test_a_dump_of_sftpgo_shares_a_folder_inside_a_home_with_a_quota(cluster):
    name = new_name(cluster)
    owner, guest = cluster.record(groups=[{"name": name, "type": 1}]), cluster.record(virtual_folders=[mount(name)])
    dump = {
        "folders": [{"name": name, "mapped_path": f"/old/{owner['username']}/out"}],
        "groups": [{"name": name, "user_settings": {"home_dir": "/old/%username%", "quota_size": 1000}}],
        "users": [guest, owner],
    }
    for _ in range(2):
        ok(cluster.rest("POST", f"loaddata?scan-quota=2&home=/old={cluster.files.folder}/{name}", dump))
    cluster.client(owner["username"]).mkdir("out")
    cluster.client(guest["username"]).write("shared/note", b"hello")
    assert "out/note" in cluster.sftp(owner["username"], "ls out")


@pytest.mark.parametrize("noun", ["user", "group"])
def test_the_command_line_sets_shows_and_clears_rules(cluster, user, create, folder_with, noun):
    name, folder = user.name if noun == "user" else create("groups"), folder_with(quota_size=9)
    lists = {
        "--mount": f"{folder}/a=/docs:ro",
        "--file-patterns": "/in=*.csv,!*.exe:hide",
        "--access-time": "sat-sun=08:00-18:00",
        "--retention": "/in=2d:dirs",
    }
    others = """--total-upload-bandwidth 7 --total-download-bandwidth 8 --data-transfer-monthly --allow-certificates
        --start-directory /in --two-factor-protocol SSH --require-ftp-tls --external-auth-cache-time 3"""

    def read():
        shown = cluster.get(f"{noun}s/{name}")
        return shown | shown.get("user_settings", {})

    cluster.cli(noun, "update", name, *(f"{option}={text}" for option, text in lists.items()), *others.split())
    cluster.cli(noun, "update", name, "--upload-data-transfer", "1.5MiB", "--denied-ip", "192.0.2.1")
    expected = ADDITIONS | {
        "file_patterns": [
            {"path": "/in", "allowed_patterns": ["*.csv"], "denied_patterns": ["*.exe"], "deny_policy": 1}
        ],
        "access_time": [{"day_of_week": day, "from": "08:00", "to": "18:00"} for day in (6, 0)],
        "start_directory": "/in",
        "two_factor_protocols": ["SSH"],
        "ftp_security": 1,
        "external_auth_cache_time": 3,
    }
    assert expected.items() <= read()["filters"].items()
    assert read()["upload_data_transfer"] == 2
    cluster.cli(noun, "mount", name, f"{folder}=/all")
    shown = table(cluster, noun, "show", name)
    assert all(text in shown for text in lists.values()), shown
    cluster.cli(noun, "unmount", name, "/docs")
    assert [one["virtual_path"] for one in read()["virtual_folders"]] == ["/all"]
    cluster.cli(noun, "update", name, *(f"{option}=" for option in lists), "--require-ftp-tls=false")
    assert expected.keys() - read()["filters"].keys() == {"file_patterns", "access_time", "retention", "ftp_security"}
    assert "virtual_folders" not in read()


def test_the_stores_of_groups_and_folders_survive_other_changes_and_stay_secret(cluster, create, s3):
    homes, shared = s3.place(), s3.place()
    folder = create("folders", filesystem=s3.filesystem(shared, s3.url))
    settings = {"filesystem": s3.filesystem(f"{homes}/%username%", s3.url)}
    group = create("groups", user_settings=settings, virtual_folders=[mount(folder)])
    name = ok(cluster.rest("POST", "users", cluster.record(groups=[{"name": group, "type": 1}]))).json()["username"]
    for noun, record in [("folder", folder), ("group", group), ("user", name)]:
        shown = cluster.get(f"{noun}s/{record}")
        ok(cluster.rest("PUT", f"{noun}s/{record}", shown))
        assert s3.secret not in str(shown) + cluster.cli(noun, "update", record, "--quota-files", "9")
    cluster.client(name).write("own", b"1")
    cluster.client(name).write("shared/common", b"22")
    assert (s3.sizes(homes)[f"{name}/own"], s3.sizes(shared)["common"]) == (1, 2)


def test_an_admin_with_a_role_sees_only_the_groups_and_folders_of_its_users(cluster, create, folder_with, user_with):
    role, own, other = create("roles"), folder_with(), folder_with(quota_size=77777)
    ours = create("groups", virtual_folders=[mount(own)])
    theirs = create("groups", virtual_folders=[mount(own), mount(other, "/other")])
    member = user_with(role=role, groups=[{"name": ours, "type": 2}], virtual_folders=[mount(own, "/own")])
    stranger = user_with(groups=[{"name": theirs, "type": 2}], virtual_folders=[mount(own, "/own")])
    permissions = ["view_users", "edit_users", "manage_groups", "manage_folders", "quota_scans", "view_events"]
    ok(cluster.rest("POST", "admins", {"username": role, "role": role, "password": role, "permissions": permissions}))
    token = ok(requests.get(f"{cluster.admins[0]}/api/v2/token", auth=(role, role), timeout=30)).json()["access_token"]

    def ask(method, path, body=None):
        return cluster.rest(method, path, body, token)

    seen = "".join(ok(ask("GET", path)).text for path in ["groups", "folders", "users", "events"])
    assert [name for name in (own, ours, other, theirs, stranger.name) if name in seen] == [own, ours]
    assert [ask("GET", f"folders/{name}").status_code for name in (own, other)] == [200, 404]
    assert [ask("GET", f"groups/{name}").status_code for name in (ours, theirs)] == [200, 404]
    assert [ask("POST", f"quotas/folders/{name}/scan").status_code for name in (own, other)] == [202, 404]
    path = f"users/{member.name}"
    shown = ok(ask("GET", path)).json()
    ok(ask("PUT", path, shown))
    for change in [
        {"virtual_folders": [mount(other, "/own", quota_size=1)]},
        {"virtual_folders": [mount(own, "/own", quota_size=1)]},
        {"groups": [{"name": theirs, "type": 2}]},
    ]:
        for answer in ask("PUT", path, shown | change), ask("POST", f"{path}/preview", shown | change):
            assert answer.status_code in (400, 403), answer.text
            assert "77777" not in answer.json()["message"]
    assert [cluster.get(f"folders/{name}").get("quota_size") for name in (own, other)] == [None, 77777]
