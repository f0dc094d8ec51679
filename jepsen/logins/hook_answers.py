"""What each answer of a login hook does, here and in SFTPGo. `test_sftpgo_hooks.py` checks the second claim."""

import json
from typing import NamedTuple

import paramiko
import pytest
from support.directories import whole

IN, OUT = True, False
KEY, OTHER_KEY = "the key", "another key"
# The hook exits with 1, or sends status 500.
FAILS = None
# It has 1024 bits.
WEAK = (
    "ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAAAgQCZPatIQs/Inf25rHW6j3QOwuxfpyiQRkT9vJ3LXfqqjCNKTBeawhwM0hEz2YDH1vq0ks"
    "2jjbcApRRdNy0z7Hi01MBH9m5OoDpRXnJ9RP3imc4nLpVTNX+D3X0OQ08Ez5wdHpARe2HhlMSwss6DKws8cfjeIPek2uwN9xLUPuFi/w=="
)


class Step(NamedTuple):
    """An answer, the key or password of a login, and its result. The manual lists each difference in `there`."""

    answer: dict | str | None
    credential: str
    here: bool
    there: bool | None = None

    def in_sftpgo(self):
        return self.here if self.there is None else self.there


def user(**fields):
    return whole("%name%", **fields)


LISTED = ["%key%"]
EXTERNAL_AUTH = [
    Step("", "any", OUT),
    Step("", KEY, OUT),
    Step(user(public_keys=LISTED), "any", IN),
    Step("", KEY, IN),
    Step(" \n", OTHER_KEY, OUT),
    Step("", "another", IN),
    *(Step(answer, KEY, OUT) for answer in ["{}", "null", "[]", "no", {"username": ""}, FAILS]),
    Step(user(), OTHER_KEY, IN),
    Step("", OTHER_KEY, IN),
    Step("", KEY, OUT),
    Step("", "any", IN),
    Step("", OTHER_KEY, IN),
    Step(user(), "any", IN),
    Step("", OTHER_KEY, OUT),
    Step(user(public_keys=LISTED), OTHER_KEY, IN),
    Step("", KEY, IN),
    Step("", OTHER_KEY, IN),
    Step(user(public_keys=[]), "any", IN),
    Step("", KEY, OUT),
    Step(user(status=0), "any", OUT),
    Step("", "any", OUT),
    Step({"username": "%name%", "permissions": {"/": ["*"]}}, "any", OUT),
    Step({"username": "%name%", "status": 1}, "any", OUT),
    Step(user(expiration_date=1), "any", OUT),
    Step(user(filters={"denied_ip": ["127.0.0.0/8"]}), "any", OUT),
    Step(user(filters={"denied_login_methods": ["password"]}), "any", OUT),
    # SFTPGo's example server for LDAP sends these fields too.
    Step(user(id=0, last_login=0, filters={}, filesystem={"provider": 0, "s3config": {}, "gcsconfig": {}}), "any", IN),
    Step(user(password="not this one"), "any", IN),
    Step(user(public_keys=[WEAK, "%key%"]), "any", IN, there=OUT),
    Step(user(public_keys=["not a key", "%key%"]), "any", IN, there=OUT),
    Step(user(unheard_of=1), "any", OUT, there=IN),
    Step({"Username": "%name%", "status": 1, "permissions": {"/": ["*"]}}, "any", OUT, there=IN),
]
KEYS_ONLY = [
    Step(user(password="given"), "given", OUT),
    Step(user(password="given"), KEY, IN),
    Step(FAILS, "given", IN),
    Step(user(), "wrong", OUT),
    Step("", KEY, IN),
    Step("", "given", IN),
    Step(user(), KEY, IN),
    Step("", "given", OUT),
]
# A program's empty answer accepts no password.
EXTERNAL_AUTH_PROGRAM = [
    step._replace(here=OUT, there=step.here) if step.answer == "" and step.credential not in [KEY, OTHER_KEY] else step
    for step in EXTERNAL_AUTH
]
PRE_LOGIN = [
    Step("", "right", OUT),
    Step(user(password="right", public_keys=LISTED), "wrong", OUT),
    Step(user(password="right", public_keys=LISTED), "right", IN),
    Step("", KEY, IN),
    Step("", OTHER_KEY, OUT),
    Step("{}", "right", IN),
    *(Step(answer, KEY, OUT) for answer in ["[]", "no", {"username": ""}, {"username": "nobody"}, FAILS]),
    Step("null", KEY, OUT, there=IN),
    Step({"status": 0}, KEY, OUT),
    Step("", KEY, OUT),
    Step({"status": 1}, KEY, IN),
    Step({"password": "new"}, "right", OUT),
    Step("", "right", OUT),
    Step("", "new", IN),
    Step({"public_keys": []}, KEY, OUT),
    Step("", KEY, OUT),
    Step({"public_keys": LISTED}, KEY, IN),
    Step({"status": 0}, "wrong", OUT),
    Step("", KEY, IN, there=OUT),
    Step(user(password="new"), KEY, OUT, there=IN),
]
SCRIPTS = [
    pytest.param(directory, steps, id=directory)
    for directory, steps in {
        "auth": EXTERNAL_AUTH,
        "auth-program": EXTERNAL_AUTH_PROGRAM,
        "keys": KEYS_ONLY,
        "pre": PRE_LOGIN,
        "pre-program": PRE_LOGIN,
    }.items()
]


def play(server, directory, name, steps, other_key):
    """Returns whether each step's login works."""
    keys = {KEY: paramiko.PKey.from_path(server.key), OTHER_KEY: paramiko.PKey.from_path(other_key)}

    def logs_in(answer, credential):
        if answer is FAILS:
            server.answer(directory, name, 500)
            server.script(directory, name, "exit 1")
        else:
            text = answer if isinstance(answer, str) else json.dumps(answer)
            server.says(directory, name, text.replace("%name%", name).replace("%key%", server.public_key))
        with paramiko.Transport(("127.0.0.1", server.ports[0])) as client:
            client.connect()
            try:
                if credential in keys:
                    client.auth_publickey(name, keys[credential])
                else:
                    client.auth_password(name, credential, fallback=False)
            except paramiko.SSHException:
                return OUT
            return client.is_authenticated()

    return [logs_in(step.answer, step.credential) for step in steps]
