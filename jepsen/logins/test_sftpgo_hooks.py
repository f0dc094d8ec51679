"""Holds the table of hook answers against the SFTPGo at `SFTPGO_BIN`, which must lie beside its `templates`."""

import contextlib
import os
from pathlib import Path

import pytest
from hook_answers import SCRIPTS, play
from support.directories import PROGRAM, Hooks, ScriptedHooks
from support.processes import Processes, free_port, run, soon

pytestmark = [pytest.mark.long, pytest.mark.sftpgo]


class Sftpgo(Processes, ScriptedHooks):
    def start(self, directory):
        self.hooks, self.scripts, self.ports, self.key = Hooks(), self.folder, [free_port()], self.folder / "key"
        for key in [self.key, self.folder / "other"]:
            run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
        self.public_key = self.key.with_suffix(".pub").read_text().strip()
        program, hook = Path(os.environ["SFTPGO_BIN"]), self.folder / "hook"
        hook.write_text(PROGRAM.replace("$SCRIPTS/$1", f"{self.folder}/{directory}"))
        hook.chmod(0o700)
        (self.folder / "templates").symlink_to(program.parent / "templates")
        kind = "PRE_LOGIN" if directory.startswith("pre") else "EXTERNAL_AUTH"
        settings = {
            f"DATA_PROVIDER__{kind}_HOOK": hook if directory.endswith("-program") else f"{self.hooks.url}/{directory}",
            "DATA_PROVIDER__EXTERNAL_AUTH_SCOPE": 2 if directory == "keys" else 0,
            "DATA_PROVIDER__DRIVER": "bolt",
            "DATA_PROVIDER__USERS_BASE_DIR": self.folder / "homes",
            "HTTPD__BINDINGS__0__PORT": 0,
            "SFTPD__BINDINGS__0__ADDRESS": "127.0.0.1",
            "SFTPD__BINDINGS__0__PORT": self.ports[0],
            "SFTPD__HOST_KEYS": self.key,
        }
        environment = {f"SFTPGO_{key}": str(value) for key, value in settings.items()}
        self.spawn("sftpgo", program, "serve", "-c", self.folder, "-l", "", **environment)
        soon(lambda: "listener registered" in (self.folder / "sftpgo.log").read_text(), 30)


@pytest.mark.parametrize(("directory", "steps"), SCRIPTS)
def test_each_answer_has_its_effect_in_sftpgo(tmp_path, directory, steps):
    with contextlib.contextmanager(Sftpgo(tmp_path).serve)(directory) as server:
        seen = play(server, directory, "partner", steps, tmp_path / "other")
    assert [step for step, result in zip(steps, seen, strict=True) if result != step.in_sftpgo()] == []
