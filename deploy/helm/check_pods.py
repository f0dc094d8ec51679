"""Validates the configuration of each pod of a rendered chart: `check_pods.py FLOTILLA MANIFEST...`.

A pod's own start script runs in a temporary folder, with `flotilla config check` in place of the entrypoint.
"""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped]

CERTIFICATE = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=chart"
ENTRYPOINT = """
"$PROGRAM" config check --config etc/flotilla/flotilla.toml >&2
echo "${FLOTILLA_FTP__PASSIVE_PORTS:-}"
"""


def shell(script: str, folder: Path, **environment: str) -> str:
    command = ["sh", "-euc", script]
    return subprocess.check_output(command, cwd=folder, env=os.environ | environment, text=True)


def relocate(text: str, root: Path) -> str:
    """Moves the container's paths below `root`."""
    return re.sub(r"/(etc|srv|var/lib)/flotilla", rf"{root}\g<0>", text)


def mount_volumes(container: Any, config: str, root: Path) -> None:
    for mount in container["volumeMounts"]:
        folder = root / mount["mountPath"].lstrip("/")
        folder.mkdir(parents=True)
        if mount["name"].endswith("tls"):
            shell(f"{CERTIFICATE} -out tls.crt -keyout tls.key", folder)
    (root / "etc/flotilla/flotilla.toml").write_text(relocate(config, root))


def check(program: str, manifest: Path, root: Path) -> None:
    """Checks every pod, and that the pods' blocks add up to the Service's passive ports."""
    objects = [one for one in yaml.safe_load_all(manifest.read_text()) if one]
    by_kind = {one["kind"]: one for one in objects}
    pods = by_kind["StatefulSet"]["spec"]
    container = pods["template"]["spec"]["containers"][0]
    mount_volumes(container, by_kind["ConfigMap"]["data"]["flotilla.toml"], root)
    start = relocate(container["args"][0], root).partition("exec ")[0]
    shell(start + '"$PROGRAM" init --config etc/flotilla/flotilla.toml', root, HOSTNAME="pod-0", PROGRAM=program)
    owned: list[int] = []
    for ordinal in range(pods["replicas"]):
        if block := shell(start + ENTRYPOINT, root, HOSTNAME=f"pod-{ordinal}", PROGRAM=program).strip():
            first, last = map(int, block.split("-"))
            owned += range(first, last + 1)
    ports = [port for one in objects if one["kind"] == "Service" for port in one["spec"]["ports"]]
    served = [port["port"] for port in ports if port["name"].startswith("passive-")]
    if owned != served:
        sys.exit(f"{manifest.name}: the pods own the ports {owned}, but the Service has {served}")


if __name__ == "__main__":
    for name in sys.argv[2:]:
        with tempfile.TemporaryDirectory() as scratch:
            check(os.path.abspath(sys.argv[1]), Path(name), Path(scratch))
