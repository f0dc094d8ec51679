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

RULES = Path(__file__).resolve().parents[1] / "prometheus/flotilla.rules.yml"
CERTIFICATE = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=chart"
CONFIG = "--config etc/flotilla/flotilla.toml"
ENTRYPOINT = f"""
"$PROGRAM" config check {CONFIG} >&2
echo "${{FLOTILLA_FTP__PASSIVE_PORTS:-}}"
"""
# The values of ci/everything.yaml give the node these settings.
EVERYTHING = [
    "drain_seconds = 120",
    "sftp-admin.example.com",
    "/etc/flotilla-tls/tls.crt",
    "/etc/flotilla-secrets/vault/passphrase",
    "/srv/flotilla-archive",
    "max_connections = 500",
]


def shell(script: str, folder: Path, **environment: str) -> str:
    command = ["sh", "-euc", script]
    return subprocess.check_output(command, cwd=folder, env=os.environ | environment, text=True, timeout=60)


def relocate(text: str, root: Path) -> str:
    """Moves the container's paths below `root`."""
    return re.sub(r"/(etc|srv|var/lib)/flotilla", rf"{root}\g<0>", text)


def mount_volumes(pod: Any, config: dict[str, str], root: Path) -> None:
    volumes: dict[str, Any] = {volume["name"]: volume for volume in pod["volumes"]} | {"data": {}}
    for mount in pod["containers"][0]["volumeMounts"]:
        folder, volume = root / mount["mountPath"].lstrip("/"), volumes[mount["name"]]
        folder.mkdir(parents=True)
        if mount["name"].endswith("tls"):
            shell(f"{CERTIFICATE} -out tls.crt -keyout tls.key", folder)
        elif "secret" in volume:
            assert volume["secret"].get("defaultMode") == 0o440, f"the node would refuse the files of {volume}"
            shell("umask 077; openssl rand -hex 32 | tee secret >passphrase", folder)
        for item in volume.get("configMap", {}).get("items", []):
            (folder / item["path"]).parent.mkdir(exist_ok=True)
            (folder / item["path"]).write_text(relocate(config[item["key"]], root))


def variables(container: Any, pod_name: str, root: Path) -> dict[str, str]:
    given = {one["name"]: one.get("value", pod_name).replace("$(POD_NAME)", pod_name) for one in container["env"]}
    return {name: relocate(value, root) for name, value in given.items()} | {"HOSTNAME": pod_name}


def check_scrape(monitor: Any, labels: dict[str, str]) -> None:
    """The operator names the job by the pod's label `jobLabel`, or else by the monitor."""
    job = labels.get(monitor["spec"].get("jobLabel"), monitor["metadata"]["name"])
    selected = set(re.findall(r'job="(.*?)"', RULES.read_text()))
    assert selected == {job}, f"the alerts select the jobs {selected}, but the pods are scraped as {job}"


def check_account(values: str, pod: Any, created: Any) -> None:
    """The default values name no account, because a release may depend on the namespace's default one."""
    name = {"everything": "test-flotilla", "plain-ftp": "existing"}.get(values)
    assert pod.get("serviceAccountName") == pod.get("serviceAccount") == name, f"{values}: the account is not {name}"

    if values == "everything":
        assert created["metadata"]["name"] == name, created
        assert "eks.amazonaws.com/role-arn" in created["metadata"]["annotations"], created
    else:
        assert created is None, created


def check(program: str, manifest: Path, root: Path) -> None:
    """Checks every pod, and that the pods' blocks add up to the Service's passive ports."""
    objects = [one for one in yaml.safe_load_all(manifest.read_text()) if one]
    by_kind = {one["kind"]: one for one in objects}
    pods = by_kind["StatefulSet"]["spec"]
    container = pods["template"]["spec"]["containers"][0]
    check_account(manifest.stem, pods["template"]["spec"], by_kind.get("ServiceAccount"))
    mount_volumes(pods["template"]["spec"], by_kind["ConfigMap"]["data"], root)
    start = relocate(container["args"][0], root).partition("exec ")[0]

    def run(ordinal: int, script: str) -> str:
        path = f"{Path(program).parent}:{os.environ['PATH']}"
        return shell(script, root, PATH=path, PROGRAM=program, **variables(container, f"pod-{ordinal}", root))

    run(0, f'{start}"$PROGRAM" init {CONFIG}')
    # A command under `kubectl exec` lacks what the start script exports.
    shown = run(0, f'"$PROGRAM" config show {CONFIG}')
    if manifest.stem == "everything":
        assert all(setting in shown for setting in EVERYTHING), shown
        check_scrape(by_kind["PodMonitor"], pods["template"]["metadata"]["labels"])
    owned: list[int] = []
    for ordinal in range(pods["replicas"]):
        if block := run(ordinal, start + ENTRYPOINT).strip():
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
