"""Validates an OpenAPI document, and a node against it: judge.py FILE BASE, with the admin token in TOKEN."""

import json
import os
import socket
import subprocess
import sys
import urllib.error
import urllib.request
from pathlib import Path

from jsonschema import Draft202012Validator
from openapi_spec_validator import OpenAPIV31SpecValidator, validate

FILE, BASE = sys.argv[1:3]
with open(FILE, encoding="utf-8") as opened:
    DOCUMENT = json.load(opened)
seen = set()


def ask(method, path, template=None, body=None, headers=None):
    """Sends a request, and validates the response against the document's entry for its status."""
    template = template or path.split("?")[0]
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(BASE + path, data=data, method=method)
    for name, value in {"Authorization": "Bearer " + os.environ["TOKEN"], **(headers or {})}.items():
        request.add_header(name, value)
    try:
        with urllib.request.urlopen(request, timeout=30) as answer:
            status, text = answer.status, answer.read()
    except urllib.error.HTTPError as error:
        status, text = error.code, error.read()
    operation = DOCUMENT["paths"][template][method.lower()]
    responses = operation["responses"]
    response = responses.get(str(status), responses["default"])
    if "$ref" in response:
        response = DOCUMENT["components"]["responses"][response["$ref"].rsplit("/", 1)[1]]
    value = json.loads(text)
    conforms(response["content"]["application/json"]["schema"], value, f"{method} {path} answers {status}")
    if status < 300:
        seen.add((method.lower(), template))
        if body is not None:
            conforms(operation["requestBody"]["content"]["application/json"]["schema"], body, f"{method} {path} takes")
    return status, value


def conforms(schema, value, what):
    errors = list(Draft202012Validator({**schema, "components": DOCUMENT["components"]}).iter_errors(value))
    assert not errors, f"{what} {json.dumps(value)}: {[error.message for error in errors]}"


def expect(status, *call, **more):
    got, value = ask(*call, **more)
    assert got == status, f"{call}: {got} {value}"
    return value


validate(DOCUMENT, cls=OpenAPIV31SpecValidator)
with urllib.request.urlopen(BASE + "/openapi.json", timeout=30) as answer:
    assert json.load(answer) == DOCUMENT, "the node serves what the program prints"
seen.add(("get", "/openapi.json"))

for path in ["/version", "/status", "/cluster", "/cluster/activity?traffic=15m", "/events", "/dumpdata?output-data=1"]:
    expect(200, "GET", path)
kinds = {
    "folders": ("name", {"name": "one"}),
    "groups": ("name", {"name": "one", "description": "d"}),
    "roles": ("name", {"name": "one"}),
    "admins": ("username", {"username": "one", "password": "correct horse", "permissions": ["*"]}),
    "users": ("username", {"username": "one", "permissions": {"/": ["list"]}, "groups": [{"name": "one", "type": 1}]}),
}
for kind, (key, body) in kinds.items():
    one, template = f"/{kind}/one", f"/{kind}/{{{key}}}"
    expect(201, "POST", f"/{kind}", body=body)
    expect(409, "POST", f"/{kind}", body=body)
    expect(400, "POST", f"/{kind}", body={"no_such_field": 1})
    expect(200, "GET", f"/{kind}?order=DESC&limit=5")
    read = expect(200, "GET", one, template)
    expect(200, "PUT", one, template, body=read)
    expect(412, "PUT", one, template, body=read, headers={"If-Match": '"1"'})
    expect(404, "GET", f"/{kind}/nobody", template)
assert expect(200, "GET", "/search/users?filter=one*&sort=-quota")["users"][0]["state"] == "enabled"
expect(200, "GET", "/watchlist")
assert len(expect(200, "GET", "/connections")) == 1
expect(202, "POST", "/quotas/users/one/scan", "/quotas/users/{username}/scan")
expect(200, "GET", "/quotas/users/scans")
shared = expect(200, "GET", "/users/one", "/users/{username}")["home_dir"] + "-shared"
expect(201, "POST", "/folders", body={"name": "shared", "mapped_path": shared, "quota_size": 9})
mounts = [{"name": "shared", "virtual_path": "/shared", "subpath": "/a", "read_only": True}]
rules = {
    "file_patterns": [{"path": "/", "denied_patterns": ["*.exe"]}],
    "access_time": [{"day_of_week": 1, "from": "08:00", "to": "18:00"}],
}
expect(201, "POST", "/groups", body={"name": "sharing", "user_settings": {"filters": rules}, "virtual_folders": mounts})
member = {"username": "member", "permissions": {"/": ["*"]}, "groups": [{"name": "sharing", "type": 1}]}
assert expect(201, "POST", "/users", body=member)["inherited"]
expect(202, "POST", "/quotas/folders/shared/scan", "/quotas/folders/{name}/scan")
expect(200, "GET", "/quotas/folders/scans")
# The open session of the user `walker` keeps the move from switching storages.
elsewhere = expect(200, "GET", "/users/walker", "/users/{username}")["home_dir"] + "-moved"
expect(202, "POST", "/moves", body={"username": "walker", "home_dir": elsewhere})
expect(200, "GET", "/moves")
expect(200, "GET", "/moves/walker", "/moves/{username}")
for step in ["pause", "resume", "cancel"]:
    expect(202, "POST", f"/moves/walker/{step}", f"/moves/{{username}}/{step}")
expect(200, "GET", "/actions?given_up=true")
expect(202, "POST", "/actions/resend", body={"all": True})
expect(200, "POST", "/actions/dismiss", body={"all": True})
automation = {"name": "one", "on": "arrival", "move_to": "/done"}
expect(201, "POST", "/automations", body=automation)
assert expect(200, "GET", "/automations") == [expect(200, "GET", "/automations/one", "/automations/{name}")]
expect(200, "PUT", "/automations/one", "/automations/{name}", body=automation | {"disabled": True})
every_job = {"all": True}
for status, verb, given in [(200, "preview", automation), (200, "test", None), (200, "run", None), (202, "resend", every_job)]:
    expect(status, "POST", f"/automations/one/{verb}", f"/automations/{{name}}/{verb}", body=given)
expect(200, "POST", "/automations/one/dismiss", "/automations/{name}/dismiss", body=every_job)
expect(200, "GET", "/expected-files")
expect(200, "DELETE", "/automations/one", "/automations/{name}")
assert expect(200, "GET", "/uploads?username=one") == []
expect(404, "DELETE", "/uploads/one/none", "/uploads/{username}/{id}")
seen.add(("delete", "/uploads/{username}/{id}"))
assert expect(200, "GET", "/links/one", "/links/{username}") == []
expect(404, "DELETE", "/links/one/0123456789ab", "/links/{username}/{id}")
seen.add(("delete", "/links/{username}/{id}"))
assert expect(200, "GET", "/links") == []
partner = {"username": "partner", "permissions": {"/": ["*"]}, "filters": {"portal": ["password", "codes"]}}
expect(201, "POST", "/users", body=partner | {"password": "a long password"})
setup = "/users/partner/setup", "/users/{username}/setup"
expect(200, "PUT", *setup, body={"password": True, "codes": True, "hours": 72})
expect(200, "DELETE", *setup)
binding = "/users/partner/binding", "/users/{username}/binding"
expect(200, "PUT", *binding, body={"name": "ann@example.com"})
assert len(expect(200, "GET", "/bindings")) == 1
expect(200, "DELETE", *binding)
expect(200, "DELETE", "/users/partner", "/users/{username}")
assert expect(200, "GET", "/directories") == []
expect(400, "DELETE", "/directories/edits/one", "/directories/edits/{username}")
seen.add(("delete", "/directories/edits/{username}"))
assert expect(200, "GET", "/directories/names/one", "/directories/names/{username}") == []
expect(400, "POST", "/directories/links/one", "/directories/links/{username}")
seen.add(("post", "/directories/links/{username}"))
expect(400, "DELETE", "/users/one/owner", "/users/{username}/owner")
seen.add(("delete", "/users/{username}/owner"))
expect(501, "PUT", "/quotas/users/one/usage", "/quotas/users/{username}/usage")
seen.add(("put", "/quotas/users/{username}/usage"))
counters = "/quotas/users/one/transfer-usage", "/quotas/users/{username}/transfer-usage"
expect(200, "PUT", *counters, body={"used_upload_data_transfer": 1})
expect(200, "GET", *counters)
tidy = {"username": "tidy", "permissions": {"/": ["*"]}, "filters": {"retention": [{"path": "/in", "retention": 1}]}}
expect(201, "POST", "/users", body=tidy | {"password": "a long password"})
expect(200, "GET", "/users/tidy/retention/preview", "/users/{username}/retention/preview")
expect(200, "GET", "/users/tidy/retention", "/users/{username}/retention")
expect(202, "POST", "/users/tidy/retention", "/users/{username}/retention")
expect(200, "DELETE", "/users/tidy", "/users/{username}")
key = expect(201, "POST", "/apikeys", body={"name": "ci", "scope": 1, "admin": "one"})["key"].split(".")[0]
expect(200, "GET", "/apikeys")
read = expect(200, "GET", f"/apikeys/{key}", "/apikeys/{id}")
expect(200, "PUT", f"/apikeys/{key}", "/apikeys/{id}", body=read)
expect(200, "DELETE", f"/apikeys/{key}", "/apikeys/{id}")
expect(200, "GET", "/quotas/users/one/usage", "/quotas/users/{username}/usage")
expect(200, "POST", "/users/one/folders", "/users/{username}/folders")
expect(200, "POST", "/users/one/preview", "/users/{username}/preview", body=kinds["users"][1] | {"status": 1})
for kind in "groups", "folders":
    expect(200, "POST", f"/{kind}/new/preview?create=true", f"/{kind}/{{name}}/preview", body={"name": "new"})
expect(200, "POST", "/iplists/2/192.0.2.9/preview", "/iplists/{type}/{ipornet}/preview", body={"mode": 2})
expect(200, "GET", "/users/one/access?permission=upload", "/users/{username}/access")
expect(200, "PUT", "/users/one/password", "/users/{username}/password", body={"password": "correct horse"})
expect(200, "DELETE", "/users/one/password", "/users/{username}/password")
expect(201, "POST", "/tokens", body={"name": "reports", "permissions": ["view_users"]})
expect(200, "GET", "/tokens")
expect(200, "DELETE", "/tokens/reports", "/tokens/{name}")
assert [key["next"] for key in expect(200, "POST", "/hostkeys/add", body={})] == [False, False, True, True]
assert [client["has_next_key"] for client in expect(200, "GET", "/logins/clients")["clients"]] == ["no"]
expect(409, "POST", "/hostkeys/retire", body={})
assert [key["next"] for key in expect(200, "POST", "/hostkeys/retire", body={"force": True})] == [False, False]
assert expect(200, "GET", "/hostkeys") != expect(200, "POST", "/hostkeys/rotate")
host_key = Path(FILE).with_name("imported_host_key")
subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", host_key], check=True)
[imported] = expect(200, "POST", "/hostkeys/import", body={"private_keys": [host_key.read_text()], "only": True})
assert imported["public_key"].split()[1] in host_key.with_suffix(".pub").read_text()
expect(200, "POST", "/cluster/join-tokens", body={"life_seconds": 60})
assert expect(200, "POST", "/cluster/leader", body={"node": 1}) == {"leader": 1}
expect(200, "POST", "/cluster/allow-removals")
# The only node must stay and has lost no marker, so these routes are checked by their refusals.
for status, method, path, template in [
    (404, "POST", "/cluster/nodes/9/drain", "/cluster/nodes/{id}/drain"),
    (409, "DELETE", "/cluster/nodes/1", "/cluster/nodes/{id}"),
    (409, "POST", "/storages/nowhere/marker", "/storages/{name}/marker"),
]:
    expect(status, method, path, template)
    seen.add((method.lower(), template))
backup = urllib.request.Request(BASE + "/backup", headers={"Authorization": "Bearer " + os.environ["TOKEN"]})
with urllib.request.urlopen(backup, timeout=30) as answer:
    Path(FILE).with_name("rest.backup").write_bytes(answer.read())
seen.add(("get", "/backup"))
backup.data = b'{"key": "%s"}' % (b"07" * 32)
with urllib.request.urlopen(backup, timeout=30) as sealed:
    assert b'"salt":"' in sealed.read()
seen.add(("post", "/backup"))
export = urllib.request.Request(BASE + "/events/export", headers=backup.headers)
with urllib.request.urlopen(export, timeout=30) as answer:
    assert [json.loads(line) for line in answer][-1]["kind"] == "export_end"
seen.add(("get", "/events/export"))
someone = expect(200, "GET", "/users")[0]["username"]
expect(200, "GET", "/events/totals?from=yesterday")
expect(200, "GET", f"/events/file?username={someone}&path=/a")
expect(200, "GET", f"/events/users/{someone}?at=today", "/events/users/{username}")
dump = expect(200, "GET", "/dumpdata?output-data=1")
expect(200, "POST", "/loaddata", body=dump)
basic = __import__("base64").b64encode(b"one:correct horse").decode()
token = expect(200, "GET", "/token", headers={"Authorization": f"Basic {basic}"})["access_token"]
expect(200, "GET", "/logout", headers={"Authorization": f"Bearer {token}"})
expect(401, "GET", "/users", headers={"Authorization": f"Bearer {token}"})
token = expect(200, "GET", "/token", headers={"Authorization": f"Basic {basic}"})["access_token"]
no_codes = {"current_password": "correct horse", "secret": "", "code": ""}
expect(404, "PUT", "/admin/totp", body=no_codes, headers={"Authorization": f"Bearer {token}"})
seen.add(("put", "/admin/totp"))
passwords = {"current_password": "correct horse", "new_password": "battery staple"}
expect(200, "PUT", "/admin/changepwd", body=passwords, headers={"Authorization": f"Bearer {token}"})
for kind, name in [("users", someone), ("admins", "one")]:
    expect(200, "PUT", f"/{kind}/{name}/totp", f"/{kind}/{{username}}/totp", body={"secret": "GEZDGNBVGY3TQOJQ"})
    expect(200, "DELETE", f"/{kind}/{name}/totp", f"/{kind}/{{username}}/totp")
authority = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJwRXsLPCBr9ZfOTYLRZUcSRjBmhvQSVrJHVAvNwPXVk"
expect(200, "POST", "/authorities", body={"name": "one", "public_key": authority})
expect(200, "POST", "/authorities/one/revoke", "/authorities/{name}/revoke", body={"certificates": ["7"]})
assert expect(200, "GET", "/authorities")[0]["revoked"] == ["7"]
expect(200, "DELETE", "/authorities/one", "/authorities/{name}")
# A client that guesses passwords is banned until an admin lifts the ban.
guess = {"Authorization": "Basic " + __import__("base64").b64encode(b"one:guess").decode()}
assert 429 in [ask("GET", "/token", headers=guess)[0] for _ in range(20)], "nobody is held off"
expect(200, "GET", "/logins/refused")
for _ in range(10):  # the first ban lasts a second, and each further failure doubles it
    if held := expect(200, "GET", "/logins/held")["addresses"]:
        break
    ask("GET", "/token", headers=guess)
address = held[0]["address"]
expect(200, "DELETE", f"/logins/held/{address}", "/logins/held/{address}")
entry = ("/iplists/2/192.0.2.0%2F24", "/iplists/{type}/{ipornet}")
expect(201, "POST", "/iplists/2", "/iplists/{type}", body={"ipornet": "192.0.2.0/24", "type": 2, "mode": 2})
expect(200, "PUT", *entry, body=expect(200, "GET", *entry))
assert len(expect(200, "GET", "/iplists/2", "/iplists/{type}")) == 1
expect(200, "DELETE", *entry)
for _ in range(1000):  # a client that leaves without a login is banned
    if hosts := expect(200, "GET", "/defender/hosts"):
        break
    with socket.create_connection(("127.0.0.1", int(os.environ["SFTP_PORT"])), 30, ("127.0.0.2", 0)) as line:
        line.recv(100)
for method in ["GET", "DELETE"]:
    expect(200, method, f"/defender/hosts/{hosts[0]['id']}", "/defender/hosts/{id}")
connection = expect(200, "GET", "/connections")[0]["connection_id"]
expect(200, "DELETE", f"/connections/{connection}", "/connections/{id}")
for kind, (key, _) in reversed(kinds.items()):
    expect(200, "DELETE", f"/{kind}/one", f"/{kind}/{{{key}}}")
missing = {(method, path) for path, item in DOCUMENT["paths"].items() for method in item} - seen
assert not missing, f"not asked: {missing}"
print("every operation was answered as described:", len(seen))
