"""Feeds long, repetitive values to every field, and judges the node's processor time and memory.

The fields come from the OpenAPI document and from the pages' forms, so a new field is fed without a change here.
"""

import contextlib
import html
import os
import random
import re
from pathlib import Path

import pytest
import requests
from support.ftp_clients import PASSWORD
from support.portal_cluster import PortalCluster, PortalUser
from support.processes import CommandFailed
from support.servers import ok

FORM_BYTES = 60_000
QUERY_BYTES = 9_000
# A head, a part that repeats, and a tail. Each makes some reader look ahead, go back, nest or multiply.
SHAPES = {
    "key": [
        ("", "AAAA\n", ""),
        ("", "AAAAB3NzaC1yc2EA\n", ""),
        ("AAAA" * 1000, " ", "A"),
        ("---- BEGIN SSH2 PUBLIC KEY ----\nComment: ", "a\\\n", ""),
    ],
    "password": [("", "{CRYPT}", ""), ("", "{bcrypt}", ""), ("$2a$", "$", "")],
    "names|patterns": [("{", "a,", "}"), ("a" * 20_000 + "{", "b,", "}"), ("", "*.a;", ""), ("*[", "a-b", "]")],
}
PARTS = ["/a", "../", "%username%", "mon-sun,", "1,", "9", "*a", "\\", " ", '"', "\u0301\u0316", "\n", "\t\n", "a@:"]
ALL_SHAPES = [shape for shapes in SHAPES.values() for shape in shapes] + [("", part, "") for part in PARTS]
PAGES = "user/new group/new folder/new automation/edit admins/new admins/role/new logins/ban logins/authorities"
SEARCHES = "users history sessions logins user/access?name=demo"


class Meter:
    """Collects the requests that cost a node more than their size allows."""

    def __init__(self, cluster, is_thorough):
        self.process = Path(f"/proc/{cluster.pids[0]}")
        self.is_thorough = is_thorough
        self.faults = []
        self.count = 0

    def used(self):
        """Returns the seconds of processor time, and the peak of memory in MiB."""
        ticks = (self.process / "stat").read_text().rsplit(")", 1)[1].split()[11:13]
        peak = re.search(r"VmHWM:\s*(\d+)", (self.process / "status").read_text())[1]
        return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK"), int(peak) // 1024

    @contextlib.contextmanager
    def measuring(self, what, size=FORM_BYTES):
        (self.process / "clear_refs").write_text("5")
        before = self.used()
        try:
            yield
        except requests.ConnectionError:
            pytest.fail(f"{what}: the node gave no answer, after {self.faults}")

        seconds, memory = (now - then for now, then in zip(self.used(), before, strict=True))
        self.count += 1
        if seconds > 1 + size / 100_000 or memory > 100:
            self.faults.append(f"{what}: {seconds:.1f} s, {memory} MiB")

    def texts(self, field, size):
        """Yields the values for a field, each with its description."""
        own = [shape for names, shapes in SHAPES.items() if re.search(names, field) for shape in shapes]
        for head, part, tail in ALL_SHAPES if self.is_thorough else [*own, random.choice(ALL_SHAPES)]:
            text = head[: size // 2] + part * (size // 2 // len(part.encode())) + tail
            yield f"{field} = {head[:20]!r} + {part!r}…", text


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    yield from PortalCluster(tmp_path_factory.mktemp("costs")).serve(nodes=1)


@pytest.fixture(params=["sample", pytest.param("all", marks=[pytest.mark.long, pytest.mark.timeout(1800)])])
def meter(request, cluster):
    return Meter(cluster, request.param == "all")


def text_fields(document, schema, path=()):
    """Yields the path of each text in a schema. 0 stands for an item of a list."""
    if "$ref" in schema:
        schema = document["components"]["schemas"][schema["$ref"].rsplit("/", 1)[1]]
    if "string" in schema.get("type", "") and not schema.get("readOnly"):
        yield path
    for inner in schema.get("allOf", []) + schema.get("anyOf", []):
        yield from text_fields(document, inner, path)
    for name, inner in schema.get("properties", {}).items():
        # A store's settings would make the node connect to it.
        if name != "filesystem" and isinstance(inner, dict):
            yield from text_fields(document, inner, (*path, name))
    if isinstance(schema.get("items"), dict):
        yield from text_fields(document, schema["items"], (*path, 0))


def with_value(body, path, value):
    if not path:
        return value
    if path[0] == 0:
        return [with_value(body[0] if body else None, path[1:], value)]
    body = body or {}
    return body | {path[0]: with_value(body.get(path[0]), path[1:], value)}


def valid_bodies(cluster):
    filters = {
        "file_patterns": [{"path": "/", "denied_patterns": ["*.exe"]}],
        "access_time": [{"day_of_week": 1, "from": "08:00", "to": "09:00"}],
        "retention": [{"path": "/in", "retention": 1}],
    }
    name = cluster.record()["username"]
    return {
        "users": cluster.record(filters=filters),
        "groups": {"name": name, "user_settings": {"filters": filters}},
        "folders": {"name": name},
        "roles": {"name": name},
        "admins": {"username": name, "password": cluster.record()["password"], "permissions": ["*"], "status": 1},
        "automations": {"name": name, "on": "arrival", "move_to": "/done", "disabled": True},
        "apikeys": {"name": name, "scope": 1},
    }


def test_rest_bodies(cluster, meter):
    document = cluster.get("openapi.json")
    for route, body in valid_bodies(cluster).items():
        ok(cluster.rest("POST", route, body))
        schema = document["paths"][f"/{route}"]["post"]["requestBody"]["content"]["application/json"]["schema"]

        for path in text_fields(document, schema):
            # Only a long value overflows a stack.
            size = 1_000_000 if path == ("password",) else FORM_BYTES
            for what, text in meter.texts(f"{route} {path}", size):
                with meter.measuring(what, size):
                    cluster.rest("POST", route, with_value(valid_bodies(cluster)[route], path, text))
            if path[-1] == 0:
                items = [f"10.0.{number // 256}.{number % 256}" for number in range(FORM_BYTES // 12)]
                with meter.measuring(f"{route} {path}: many items"):
                    cluster.rest("POST", route, with_value(valid_bodies(cluster)[route], path[:-1], items))

    assert meter.count > 100
    assert not meter.faults


def test_rest_queries(cluster, meter):
    statuses = set()
    for route, methods in cluster.get("openapi.json")["paths"].items():
        address = cluster.admins[0] + "/api/v2" + re.sub(r"\{\w+\}", "demo", route)
        headers = {"authorization": f"Bearer {cluster.token}"}
        parameters = methods.get("get", {}).get("parameters", [])

        for name in [one["name"] for one in parameters if one.get("in") == "query" and "string" in str(one["schema"])]:
            for what, text in meter.texts(f"{route} {name}", QUERY_BYTES):
                with meter.measuring(what, QUERY_BYTES):
                    answer = requests.get(address, params={name: text}, headers=headers, stream=True)
                statuses.add(answer.status_code)
                answer.close()

    assert meter.count > 30
    assert statuses >= {200, 400}
    assert not meter.faults


def fields_of(page):
    """Returns the values with which a page's forms come."""
    fields = {}
    for tag, option in re.findall(r"(<(?:input|textarea|select)\b[^>]*>)(<option[^>]*>)?", ok(page).text):
        name = re.search(r' name="(.*?)"', tag)
        value = re.search(r' value="(.*?)"', tag + option)
        if name and (" checked" in tag or not re.search('type="(radio|checkbox)"', tag)):
            fields.setdefault(name[1], html.unescape(value[1]) if value else "")
    return fields


def test_console_forms(cluster, meter):
    admin = valid_bodies(cluster)["admins"]
    ok(cluster.rest("POST", "admins", admin))
    console = cluster.admins[0] + "/web/admin"
    browser = requests.Session()
    browser.headers["sec-fetch-site"] = "same-origin"
    ok(browser.post(f"{console}/login", {"username": admin["username"], "password": PASSWORD}))

    for page in PAGES.split():
        fields = fields_of(browser.get(f"{console}/{page}"))
        fields |= dict.fromkeys(fields.keys() & {"name", "username"}, "demo")
        for name in [name for name in fields if name != "csrf" and not name.startswith("store")]:
            for what, text in meter.texts(f"{page} {name}", FORM_BYTES):
                with meter.measuring(what):
                    assert browser.post(f"{console}/{page}", fields | {name: text}).status_code not in (401, 403)

    rows = {"groups.name": ["a"] * 9_900, "groups.remove": ["99999"] * 9_900}
    with meter.measuring("many rows"):
        browser.post(f"{console}/user/new", fields_of(browser.get(f"{console}/user/new")) | rows)

    for page in SEARCHES.split():
        for name in fields_of(browser.get(f"{console}/{page}")):
            for what, text in meter.texts(f"{page} {name}", QUERY_BYTES):
                with meter.measuring(what, QUERY_BYTES):
                    browser.get(f"{console}/{page}", params={name: text})

    assert meter.count > 100
    assert not meter.faults


def test_portal_forms(cluster, meter):
    browser = PortalUser(cluster).browser()
    for page in ["/account?do=add-key", "/account?do=password", "/share/?kind=upload", "/browse/"]:
        fields = fields_of(browser.get(page))
        for name in [name for name in fields if name != "csrf"]:
            for what, text in meter.texts(f"{page[:6]} {name}", FORM_BYTES * 2 // 3):
                with meter.measuring(what):
                    browser.post(page, data=fields | {name: text})

    assert meter.count > 10
    assert not meter.faults


def test_the_command_line_and_grpc(cluster, meter):
    options = {"file-patterns": "/=", "retention": "/=", "permission": "/", "access-time": "", "quota-size": "1"}
    for option, start in (options | {"expiration-date": "", "allowed-ip": "", "home-dir": "/"}).items():
        for what, text in meter.texts(option, FORM_BYTES):
            before = os.times().children_user
            with meter.measuring(what), contextlib.suppress(CommandFailed):
                cluster.cli("user", "update", "demo", "--dry-run", f"--{option}={start}{text}")
            assert os.times().children_user - before < 1.5, what

    assert not meter.faults


def test_a_deep_path_does_not_multiply_the_cost_of_stored_patterns(cluster):
    slow = [f"*{'a' * 120}{number}" for number in range(8)]
    entry = {"path": "/", "allowed_patterns": [*slow, "a*"], "denied_patterns": ["*"], "deny_policy": 1}
    client = PortalUser(cluster, filters={"file_patterns": [entry]}).client()
    meter = Meter(cluster, False)

    with meter.measuring("stat"), pytest.raises(FileNotFoundError):
        client.stat("a" * 255 + "/a" * 1_800)

    assert not meter.faults
