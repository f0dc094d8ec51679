"""What the manual's first example gives: a cluster with both limits, a console, and the usual values."""

import json
import os
import subprocess
import sys

import yaml
from operator_desk import REPOSITORY, SSH, UPGRADE, manual
from support.openid import SECRET
from support.processes import soon

CERTIFICATE = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout portal.key -out portal.pem"


def test_one_install_gives_three_voters_without_a_share(installed):
    installed.finds_a_whole_cluster()

    claims = installed.run("kubectl get pvc -o name").split()
    assert claims == [f"persistentvolumeclaim/data-sftp-flotilla-{pod}" for pod in range(3)]
    assert "key.pub" in installed.run(f"mc ls store/{installed.namespace}/sftp/partner/")


def test_the_session_limit_holds_across_pods(installed):
    installed.add_user("single", "--max-sessions 1")
    second = installed.sftp("pwd", f"single@{installed.pod_address(1)}", 2022)
    first = installed.command(f"exec sftp {SSH} -P 2022 -b - single@{installed.pod_address(0)}")

    with subprocess.Popen(first, cwd=installed.folder, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL):
        soon(lambda: "single" in json.dumps(installed.flotilla(2, "session list")))
        assert "has 1 of 1 sessions" in installed.run(f"! {second} 2>&1")

    soon(lambda: installed.run(second))


def test_the_quota_holds_across_pods(installed, aside):
    installed.add_user("small", "--quota-size 4MiB")
    (installed.folder / "large").write_bytes(os.urandom(3_000_000))
    uploads = [installed.sftp(f"put large {pod}", f"small@{installed.pod_address(pod)}", 2022) for pod in range(3)]

    at_once = [aside(installed.succeeds, upload) for upload in uploads]
    stored = {pod for pod, upload in enumerate(at_once) if upload.result()}
    assert len(stored) <= 1

    # Three uploads at once may all run out of room, but one alone must fit.
    def store_in_turn():
        stored.update(pod for pod, upload in enumerate(uploads) if installed.succeeds(upload))
        return len(stored) > 0

    soon(store_in_turn)
    listing = installed.run(f"mc ls --json store/{installed.namespace}/small/")
    assert len(stored) == 1
    assert sum(json.loads(line)["size"] for line in listing.splitlines()) <= 4 << 20


def console_answers(operator, service):
    """Asks through a node's kube-proxy, and checks the certificate against the Service's name."""
    name = f"sftp-flotilla-{service}.{operator.namespace}.svc"
    address = operator.run(f"kubectl get service sftp-flotilla-{service} -o jsonpath='{{.spec.clusterIP}}'")
    curl = f"curl --cacert ca.pem --resolve {name}:8080:{address} --max-time 10 --location --fail"
    return operator.succeeds(f"{curl} https://{name}:8080/web/admin")


def test_the_console_has_a_fitting_certificate_and_answers_during_an_outage(installed):
    installed.run(manual("The console")[0].partition("kubectl port-forward")[0])
    soon(lambda: console_answers(installed, "admin"))

    installed.run(f"{UPGRADE} --set replicas=1")
    installed.run("kubectl wait --for=condition=Ready=false pod/sftp-flotilla-0 --timeout=2m")
    soon(lambda: not console_answers(installed, "admin"))
    soon(lambda: console_answers(installed, "admin-all"))

    installed.run(f"{UPGRADE} --wait --set replicas=3")
    installed.finds_a_whole_cluster()


def test_only_the_source_ranges_reach_the_port(installed):
    def logs_in(source):
        return installed.succeeds(installed.sftp("pwd", f"-oBindAddress={source} partner@{installed.address()}"))

    installed.run(f"{UPGRADE} --set 'sftp.service.loadBalancerSourceRanges={{10.202.0.2/32}}'")

    soon(lambda: not logs_in("10.202.0.3"))
    soon(lambda: logs_in("10.202.0.2"))


def test_a_renewed_certificate_is_served_without_a_restart(installed):
    def served_subject():
        connect = f"openssl s_client -connect {installed.pod_address(1)}:8443"
        return installed.run(f"{connect} 2>/dev/null | openssl x509 -noout -subject")

    create, enable = manual("The portal")[0].split("\n", 1)
    installed.run(f"{CERTIFICATE} -subj /CN=first", create, f"{enable.strip()} --set ipv6=true")
    installed.finds_a_whole_cluster()
    assert "first" in served_subject()
    started = "kubectl get pods -o jsonpath='{.items[*].status.containerStatuses[0].containerID}'"
    containers = installed.run(started)

    installed.run(f"{CERTIFICATE} -subj /CN=second", f"{create} --dry-run=client -o yaml | kubectl replace -f -")

    soon(lambda: "second" in served_subject())
    assert installed.run(started) == containers


def test_a_sign_on_begins_on_one_pod_and_ends_on_another(installed):
    """It needs the portal of the test before. The provider is down until the pods are ready."""
    values = (REPOSITORY / "docs/sign-on.md").read_text().split("```yaml\n")[1].split("```")[0]
    ours = yaml.safe_load(values.replace("https://id.example.com/realms/corp", "https://10.202.0.2:9443"))
    theirs = json.loads(installed.run("helm get values sftp -o json"))
    ours["secrets"] += theirs["secrets"]
    ours["extraConfig"] = f"{theirs['extraConfig']}\n{ours['extraConfig']}ca_file = '/etc/flotilla-secrets/sign-on/ca'"
    (installed.folder / "sign-on.json").write_text(json.dumps(ours))

    names = "-subj /CN=provider -addext subjectAltName=IP:10.202.0.2 -addext basicConstraints=CA:false"
    installed.run(f"""{CERTIFICATE.replace("portal", "provider")} {names}
        kubectl create secret generic sign-on --from-literal secret='{SECRET}' --from-file ca=provider.pem
        {UPGRADE} --wait -f sign-on.json""")
    installed.finds_a_whole_cluster()
    installed.run("kubectl exec sftp-flotilla-0 -- flotilla user update partner --portal all")
    installed.run("kubectl exec sftp-flotilla-0 -- flotilla sign-on bind partner ann@example.com")

    addresses = f"{installed.pod_address(0)}:8443 {installed.pod_address(1)}:8443 {installed.address('portal')}"
    script = f"PYTHONPATH={REPOSITORY}/jepsen {sys.executable} {REPOSITORY}/jepsen/kubernetes/sign_on.py"
    assert "key.pub" in installed.run(f"{script} {addresses}")


def test_ftp_goes_through_any_pod_also_with_ipv6(installed):
    installed.run(f"{CERTIFICATE.replace('portal', 'ftp')} -subj /CN=ftp")
    installed.run(manual("FTP")[0].replace("ADDRESS", "192.0.2.1,ipv6=true"))
    installed.finds_a_whole_cluster()
    installed.run("kubectl exec -i sftp-flotilla-0 -- flotilla user add clerk --password-file /dev/stdin <s3.secret")

    # The balancer sends each data connection to the pod after that of its session.
    curl = 'curl --ssl-reqd --insecure --max-time 20 --user "clerk:$(cat s3.secret)"'
    url = f"ftp://{installed.address('ftp')}"
    soon(lambda: installed.run(f"{curl} -T key.pub {url}/"))
    for _ in range(6):
        installed.run(f"{curl} {url}/key.pub | cmp - key.pub")
