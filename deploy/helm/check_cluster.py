"""Runs the Kubernetes procedures of docs/containers.md word for word: `check_cluster.py FLOTILLA`.

Helm, kubectl, etcd, the API server and its controllers are the real programs. The class `Kubelet` runs the pods in
docker/sandbox.py, which must be on PYTHONPATH. It also stands in for the scheduler, DNS, volumes and `kubectl exec`.
"""

import base64
import json
import os
import re
import signal
import ssl
import subprocess
import sys
import threading
import time
import traceback
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

from sandbox import NETWORK, REPOSITORY, UID, Container, isolated, manual, sftp, shell, until

SERVER = "https://127.0.0.1:6443"
CERTIFICATE = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1"
VOTERS = ["leader", "voter"]
KUBECTL = """
kubectl() {
  [ "$1" != -n ] || shift 2
  case "$1 $2" in
    "exec -i") sh "$SANDBOX/$3.exec" "${@:5}" ;;
    "exec "*) sh "$SANDBOX/$2.exec" "${@:4}" </dev/null ;;
    *) command kubectl "$@" ;;
  esac
}
"""
CONTROL_PLANE = {
    "etcd": "--data-dir etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379",
    "kube-apiserver": f"""--etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address {NETWORK}.1
        --tls-cert-file tls.crt --tls-private-key-file tls.key --token-auth-file tokens
        --service-account-issuer test --service-account-key-file tls.crt --service-account-signing-key-file tls.key
        --service-cluster-ip-range 10.96.0.0/24""",
    "kube-controller-manager": """--kubeconfig kubeconfig --leader-elect=false --secure-port 0
        --controllers statefulset,serviceaccount,pvc-protection""",
}


def start_control_plane(scratch: Path) -> None:
    os.environ |= {"KUBECONFIG": str(scratch / "kubeconfig"), "HOME": str(scratch)}
    shell(
        f"""{CERTIFICATE} -out tls.crt -keyout tls.key; echo test,test,test,system:masters >tokens
        kubectl config set-cluster test --server {SERVER} --certificate-authority tls.crt
        kubectl config set-credentials test --token test
        kubectl config set-context test --cluster test --user test; kubectl config use-context test""",
        scratch,
    )
    for program, flags in CONTROL_PLANE.items():
        with (scratch / f"{program}.out").open("w") as log:
            subprocess.Popen([program, *flags.split()], cwd=scratch, stdout=log, stderr=log)
        if program == "kube-apiserver":
            until("the API server is ready", lambda: shell("kubectl get --raw /readyz || true") == "ok")
    shell("""kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
        kubectl wait --for=create serviceaccount/default --timeout=2m""")


class Kubelet(threading.Thread):
    """Runs the pods of the namespace `default`. A claim is a folder, so a new claim is an empty volume."""

    def __init__(self, scratch: Path, program: Path) -> None:
        super().__init__(daemon=True)
        self.scratch, self.program = scratch, program
        self.tls = ssl.create_default_context(cafile=scratch / "tls.crt")
        self.containers: dict[str, Container] = {}
        self.suspended: set[str] = set()
        peers = "sftp-flotilla-peers"
        names = [
            f"{NETWORK}.{10 + pod} sftp-flotilla-{pod}.{peers}\n{NETWORK}.{10 + pod} {peers}\n" for pod in range(3)
        ]
        (scratch / "hosts").write_text("".join(names))

    def call(self, path: str, method: str = "GET", body: Any = None) -> Any:
        """Returns None if the object is missing or has changed meanwhile."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": "Bearer test", "Content-Type": kind}
        data = json.dumps(body).encode() if body else None
        request = urllib.request.Request(f"{SERVER}/api/v1/namespaces/default/{path}", data, headers, method=method)
        try:
            with urllib.request.urlopen(request, context=self.tls) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            if error.code in (404, 409):
                return None
            raise

    def run(self) -> None:
        try:
            while True:
                for pod in self.call("pods")["items"]:
                    if "deletionTimestamp" in pod["metadata"]:
                        self.stop(pod["metadata"]["name"])
                    else:
                        self.keep_running(pod)
                time.sleep(0.3)
        finally:
            traceback.print_exc()
            os._exit(1)

    def stop(self, name: str) -> None:
        entry = self.scratch / f"{name}.exec"
        container = self.containers.get(name)
        # A second SIGTERM would cut the drain short.
        if container and entry.exists():
            container.send(signal.SIGTERM)
        entry.unlink(missing_ok=True)
        if not (container and container.runs()):
            self.containers.pop(name, None)
            self.suspended.discard(name)
            self.call(f"pods/{name}", "DELETE", {"gracePeriodSeconds": 0})

    def keep_running(self, pod: Any) -> None:
        name, spec = pod["metadata"]["name"], pod["spec"]
        if name not in self.containers:
            self.containers[name] = Container(self.scratch, self.program, name, 10 + int(name.rpartition("-")[2]))
        container = self.containers[name]
        volumes = {volume["name"]: self.volume(volume, container.folder) for volume in spec["volumes"]}
        folders = {volume: folder for volume, folder in volumes.items() if folder}
        if folders != volumes:
            return
        if "nodeName" not in spec:
            self.call(f"pods/{name}/binding", "POST", {"metadata": {"name": name}, "target": {"name": "machine"}})
            return
        if not container.runs() and name not in self.suspended:
            self.launch(container, spec["containers"][0], folders)
        ready = {"type": "Ready", "status": str(container.is_ready()), "lastTransitionTime": "2020-01-01T00:00:00Z"}
        status = {"phase": "Running", "conditions": [ready]}
        self.call(f"pods/{name}/status", "PATCH", {"metadata": {"uid": pod["metadata"]["uid"]}, "status": status})

    def launch(self, container: Container, spec: Any, folders: dict[str, Path]) -> None:
        for mount in spec["volumeMounts"]:
            container.mounts[mount["mountPath"]] = (folders[mount["name"]], "ro" if mount.get("readOnly") else "rw")
        known = container.environment
        for variable in spec["env"]:
            if "valueFrom" in variable:
                assert variable["valueFrom"]["fieldRef"]["fieldPath"] == "metadata.name"
            value = variable.get("value", container.name)
            known[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda found: known[found[1]], value)
        container.start(spec["command"] + spec["args"])
        (self.scratch / f"{container.name}.exec").write_text(f'exec {container.enter()} "$@"')

    def volume(self, volume: Any, pod_folder: Path) -> Path | None:
        """Brings a volume's folder up to date, with the owners and modes of `fsGroup`. Returns None if it must wait."""
        folder: Path = pod_folder / volume["name"]
        files, mode = {}, 0
        if source := volume.get("persistentVolumeClaim"):
            claim = self.call(f"persistentvolumeclaims/{source['claimName']}")
            if not claim or "deletionTimestamp" in claim["metadata"]:
                return None
            folder = self.scratch / claim["metadata"]["uid"]
        elif source := volume.get("configMap"):
            data, mode = self.call(f"configmaps/{source['name']}")["data"], source["defaultMode"]
            files = {item["path"]: data[item["key"]].encode() for item in source["items"]}
        elif source := volume.get("secret"):
            secret, mode = self.call(f"secrets/{source['secretName']}"), source["defaultMode"]
            assert secret or source.get("optional"), source
            files = {key: base64.b64decode(value) for key, value in (secret or {}).get("data", {}).items()}
        if not folder.exists():
            shell(f"install -d -g {UID} -m 2775 {folder}")
        for path, content in files.items():
            new = folder / "..new"
            new.write_bytes(content)
            new.chmod(mode)
            (folder / path).parent.mkdir(exist_ok=True)
            new.rename(folder / path)
        for old in folder.iterdir() if mode else []:
            if old.is_file() and old.name not in files:
                old.unlink()
        return folder

    def break_down(self, name: str) -> None:
        """Kills a pod's node, and does not start it again until the pod is deleted."""
        self.suspended.add(name)
        self.containers[name].send(signal.SIGKILL)


class Operator:
    """Types the manual's commands, and checks the cluster."""

    def __init__(self, scratch: Path) -> None:
        self.scratch = scratch
        (scratch / "deploy").symlink_to(REPOSITORY / "deploy")
        shell("ssh-keygen -q -t ed25519 -N '' -f key", scratch)

    def run(self, *blocks: str) -> str:
        admit = manual("Kubernetes")[1]
        return shell(KUBECTL + admit + "\n".join(blocks), self.scratch)

    def flotilla(self, pod: int, words: str) -> Any:
        return json.loads(self.run(f"kubectl exec sftp-flotilla-{pod} -- flotilla {words} -o json"))

    def finds_a_whole_cluster(self, after: str) -> None:
        """Checks for three voters with their own addresses, and that each pod serves the first upload."""
        whole = [(f"sftp-flotilla-{pod}", f"sftp-flotilla-{pod}.sftp-flotilla-peers:8082", True) for pod in range(3)]

        def is_whole() -> bool:
            nodes = self.flotilla(0, "cluster status")["nodes"]
            return sorted((node["name"], node["address"], node["role"] in VOTERS) for node in nodes) == whole

        until(f"three voters after {after}", is_whole)
        for pod in range(3):
            sftp(self.scratch, f"{NETWORK}.{10 + pod}", "get key.pub copy")
        print(f"ok: {after}", flush=True)


def objects_are_accepted(operator: Operator) -> None:
    """The API server does not know a PodMonitor. It only warns of pods that break the restricted security standard."""
    for values in (REPOSITORY / "deploy/helm/flotilla/ci").glob("*.yaml"):
        operator.run(f"""helm template test deploy/helm/flotilla -f {values} --set podMonitor.enabled=false |
            kubectl create --dry-run=server --validate=strict --warnings-as-errors -f -""")


def install(operator: Operator) -> None:
    """Installs with a certificate for admins, and joins by the notes that Helm prints."""
    operator.run("kubectl create secret tls admin --cert tls.crt --key tls.key")
    command = manual("Kubernetes")[0].replace("REGISTRY", "registry.example").replace("CLASS", "shared")
    notes = operator.run(f"{command.strip()} --set admin.tlsSecret=admin")
    operator.run("until kubectl exec sftp-flotilla-0 -- flotilla ping; do sleep 0.2; done")
    operator.run(*re.findall(r"^    .*", notes, re.MULTILINE))
    for step in ["", manual("Kubernetes")[2]]:
        secret = json.loads(operator.run(f"{{ :\n{step} }} >&2; kubectl get secret sftp-flotilla-join -o json"))
        assert sorted(secret["data"]) == ["pod-1", "pod-2"], "one pod's token has replaced the other's"
    operator.run("""kubectl exec -i sftp-flotilla-0 -- sh -c \
        'cat >/tmp/key; flotilla user add partner --no-password --key-file /tmp/key' <key.pub""")
    sftp(operator.scratch, f"{NETWORK}.10", "put key.pub")
    operator.finds_a_whole_cluster("the installation")


def configure(operator: Operator) -> None:
    operator.run(*manual("Configuration, secrets and volumes"))
    shown = operator.run("kubectl exec sftp-flotilla-0 -- flotilla config show --config /etc/flotilla/flotilla.toml")
    assert "drain_seconds = 120" in shown and "/etc/flotilla-secrets/hook/key" in shown, shown
    operator.finds_a_whole_cluster("a change of the configuration")


def replace(operator: Operator, pod: int, says: str, meanwhile: str = "") -> None:
    """Pod 0 has no token at first. Another pod finds the one that it has used."""
    lose, admit = (block.replace("admit 0", f"admit {pod}") for block in manual("Replace a pod's volume"))
    name = f"sftp-flotilla-{pod}"
    old = next(node["id"] for node in operator.flotilla(1, "cluster status")["nodes"] if node["name"] == name)
    operator.run(lose.replace("sftp-flotilla-0", name))
    until(f"{name} says: {says}", lambda: says in (operator.scratch / f"{name}.log").read_text())
    # A waiting container must end on SIGTERM, because `Kubelet` never kills one.
    operator.run(f"kubectl delete pod {name}", meanwhile)
    operator.run(admit.replace(" ID", f" {old}"))
    operator.finds_a_whole_cluster(f"the replacement of pod {pod}")


def replace_without_any_sign_on_disk(operator: Operator) -> None:
    """Only the living pods show that the cluster exists."""
    operator.run("""kubectl delete secret sftp-flotilla-join
        kubectl exec sftp-flotilla-1 -- mv /srv/flotilla/.flotilla /srv/flotilla/away""")
    put_back = "kubectl exec sftp-flotilla-1 -- mv -T /srv/flotilla/away /srv/flotilla/.flotilla"
    replace(operator, 0, "a node answers at", put_back)


def recover(operator: Operator, kubelet: Kubelet) -> None:
    kubelet.break_down("sftp-flotilla-0")
    kubelet.break_down("sftp-flotilla-2")
    operator.run(*manual("Recover from a lost quorum"))
    operator.finds_a_whole_cluster("a recovery")


def restore(operator: Operator) -> None:
    operator.run(*manual("Save a backup"))
    operator.run("kubectl exec sftp-flotilla-0 -- flotilla user remove partner")
    operator.run(*manual("Restore a backup"))
    operator.finds_a_whole_cluster("a restore")


def check(scratch: Path, program: Path) -> None:
    start_control_plane(scratch)
    operator, kubelet = Operator(scratch), Kubelet(scratch, program)
    kubelet.start()
    objects_are_accepted(operator)
    install(operator)
    configure(operator)
    replace(operator, 0, "shows that one exists")
    replace(operator, 2, "refuses")
    replace_without_any_sign_on_disk(operator)
    recover(operator, kubelet)
    restore(operator)


if __name__ == "__main__":
    with isolated() as folder:
        check(folder, Path(sys.argv[1]).resolve())
