"""Generates clients from a node's OpenAPI document, and creates a user with each.

Usage: generate.py FOLDER BASE, with the admin token in TOKEN.
"""

import os
import subprocess
import sys
import urllib.request
from pathlib import Path

FOLDER, BASE = Path(sys.argv[1]), sys.argv[2]
TOKEN = os.environ["TOKEN"]
DOCUMENT = FOLDER / "document.json"
urllib.request.urlretrieve(BASE + "/openapi.json", DOCUMENT)
sys.path.insert(0, str(FOLDER))


def generate(tool, *words):
    """Runs a generator from this Python environment. Shows its output if it fails or omits something."""
    tools = Path(sys.executable).parent
    path = {**os.environ, "PATH": f"{tools}:{os.environ['PATH']}"}
    made = subprocess.run([tools / tool, *words], capture_output=True, text=True, env=path)
    told = made.stdout + made.stderr
    assert made.returncode == 0 and "Warning(s)" not in told, f"{tool}: {told}"


def strict():
    """Tests the client that openapi-python-client generates."""
    generate("openapi-python-client", "generate", "--path", DOCUMENT, "--meta", "none", "--output-path", FOLDER / "strict_client")
    from strict_client import AuthenticatedClient
    from strict_client.api.users import get_users, get_users_username, post_users, put_users_username
    from strict_client.models import UserInput

    client = AuthenticatedClient(base_url=BASE, token=TOKEN)
    wanted = UserInput.from_dict({"username": "strict", "permissions": {"/": ["list", "download"]}, "quota_size": 1 << 40})
    made = post_users.sync(client=client, body=wanted)
    assert made.username == "strict" and made.quota_size == 1 << 40, made
    read = get_users_username.sync("strict", client=client)
    assert read.permissions.to_dict() == {"/": ["list", "download"]}, read
    changed = UserInput.from_dict({**read.to_dict(), "max_sessions": 3})
    assert put_users_username.sync("strict", client=client, body=changed).message == "User updated"
    assert [user.max_sessions for user in get_users.sync(client=client, username="strict")] == [3]


def common():
    """Tests the client that openapi-generator generates."""
    only = "models,apis,supportingFiles,modelDocs=false,apiDocs=false,modelTests=false,apiTests=false"
    options = ["-g", "python", "-i", DOCUMENT, "-o", FOLDER, "--package-name", "common_client", f"--global-property={only}"]
    generate("openapi-generator-cli", "generate", *options)
    import common_client

    client = common_client.ApiClient(common_client.Configuration(host=BASE, access_token=TOKEN))
    users = common_client.UsersApi(client)
    wanted = common_client.UserInput(username="common", permissions={"/": ["*"]}, quota_size=1 << 40)
    assert users.post_users(wanted).username == "common"
    read = users.get_users_username("common")
    assert (read.permissions, read.quota_size) == ({"/": ["*"]}, 1 << 40), read
    changed = common_client.UserInput(username="common", permissions=read.permissions, max_sessions=3)
    assert users.put_users_username("common", changed).message == "User updated"
    assert [user.max_sessions for user in users.get_users(username="common")] == [3]
    assert common_client.EventsApi(client).get_events().last > 0


strict()
common()
print("ok: 2 clients")
