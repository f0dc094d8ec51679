"""Types the manual's commands on the operator's machine, and looks at the result."""

import json
import re
import shutil
import subprocess
from pathlib import Path

from support.processes import run, soon

REPOSITORY = Path(__file__).parents[2]
BED = Path(__file__).with_name("bed.sh")
STORE = "10.202.0.2:9000"
STORE_KEY = "tester"
STORE_SECRET = "the-secret-of-the-tester"
IMAGE = "image.repository=localhost/flotilla,image.tag=latest"
UPGRADE = "helm upgrade sftp deploy/helm/flotilla --reset-then-reuse-values"
SSH = "-F none -i key -oHostKeyAlias=cluster -oUserKnownHostsFile=known -oStrictHostKeyChecking=accept-new"
PATIENCE_SECONDS = 240


def manual(heading, name="kubernetes.md"):
    """Returns the blocks of commands in a section of a page."""
    page = (REPOSITORY / "docs" / name).read_text()
    section = page.split(f"# {heading}\n")[1].split("\n##")[0]
    return re.findall(r"```sh\n(.*?)```", section, re.DOTALL)


class Operator:
    """Works in a new namespace, with a bucket of the same name."""

    def __init__(self, folder, namespace):
        self.folder = folder
        self.namespace = namespace
        (folder / "deploy").symlink_to(REPOSITORY / "deploy")
        (folder / "s3.secret").write_text(STORE_SECRET)

        # MinIO's client stands in for `aws s3 rm s3://partners/KEY`.
        self.functions = f"""
            mc() {{ MC_HOST_store=http://{STORE_KEY}:{STORE_SECRET}@{STORE} {shutil.which("mc")} --quiet "$@"; }}
            aws() {{ mc "$2" "store/{namespace}/${{3#s3://partners/}}"; }}
            {manual("Without the secret")[0]}"""
        self.run(f"""ssh-keygen -q -t ed25519 -N '' -f key
            kubectl create namespace {namespace}
            kubectl config set-context --current --namespace {namespace}
            kubectl label namespace {namespace} pod-security.kubernetes.io/enforce=restricted
            kubectl wait --for=create serviceaccount/default --timeout=2m""")
        soon(lambda: self.run(f"mc mb store/{namespace}"))

    def command(self, *blocks):
        return [BED, "run", "bash", "-euo", "pipefail", "-c", "\n".join([self.functions, *blocks])]

    def run(self, *blocks):
        return run(*self.command(*blocks), cwd=self.folder, stdin=subprocess.DEVNULL)

    def succeeds(self, *blocks):
        command = self.command(*blocks)
        done = subprocess.run(command, cwd=self.folder, stdin=subprocess.DEVNULL, capture_output=True, check=False)
        return done.returncode == 0

    def flotilla(self, pod, words):
        return json.loads(self.run(f"kubectl exec sftp-flotilla-{pod} -- flotilla {words} -o json"))

    def node_id(self, pod, asked):
        nodes = self.flotilla(asked, "cluster status")["nodes"]
        return next(node["id"] for node in nodes if node["name"] == f"sftp-flotilla-{pod}")

    def address(self, service="sftp"):
        field = "{.status.loadBalancer.ingress[0].ip}"
        self.run(f"kubectl wait --for=jsonpath='{field}' service/sftp-flotilla-{service}")
        return self.run(f"kubectl get service sftp-flotilla-{service} -o jsonpath='{field}'")

    def pod_address(self, pod):
        return self.run(f"kubectl get pod sftp-flotilla-{pod} -o jsonpath='{{.status.podIP}}'")

    def sftp(self, commands, target, port=22):
        """Returns the shell's words for a batch of commands. The host key must never change."""
        return f"printf '{commands}\\n' | sftp {SSH} -oConnectTimeout=10 -P {port} -b - {target}"

    def bucket_values(self):
        """Returns the manual's commands that write the secrets and `sftp.yaml`, for this test's store."""
        prepare = manual("Install")[0].replace("REGISTRY", "localhost").replace('"partners"', f'"{self.namespace}"')
        return prepare.replace('access_key = "AKIA..."', f'access_key = "{STORE_KEY}", endpoint = "http://{STORE}"')

    def install_on_bucket(self):
        self.run(self.bucket_values(), manual("Install")[1])
        self.add_partner()

    def add_user(self, name, options=""):
        add = f"flotilla user add {name} --no-password --key-file /dev/stdin {options}"
        self.run(f"kubectl exec -i sftp-flotilla-0 -- {add} <key.pub")

    def add_partner(self):
        self.add_user("partner")
        self.run(self.sftp("put key.pub", f"partner@{self.pod_address(0)}", 2022))

    def wait_for_log(self, pod, text):
        soon(lambda: text in self.run(f"kubectl logs sftp-flotilla-{pod}"), PATIENCE_SECONDS)

    def finds_a_whole_cluster(self, pods=3):
        """Checks that exactly these pods are the voters, and that each serves the partner's first file."""
        whole = [(f"sftp-flotilla-{pod}", "alive", True) for pod in range(pods)]

        def members():
            nodes = self.flotilla(0, "cluster status")["nodes"]
            return sorted((node["name"], node["state"], node["role"] in ["leader", "voter"]) for node in nodes)

        soon(lambda: members() == whole, PATIENCE_SECONDS)
        self.run("kubectl rollout status statefulset/sftp-flotilla --timeout=4m")
        for pod in range(pods):
            self.run(self.sftp("get key.pub copy", f"partner@{self.pod_address(pod)}", 2022), "cmp key.pub copy")

    def save_logs(self, file):
        logs = "kubectl logs --selector app.kubernetes.io/name=flotilla --prefix --tail=200 --ignore-errors || true"
        file.write_text(self.run("kubectl get pods,events -o wide", logs))
