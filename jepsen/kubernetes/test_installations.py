"""Other ways to a cluster: from rendered files, with a share, with tokens, and from the last release."""

import re

import pytest
from operator_desk import IMAGE, REPOSITORY, STORE_KEY, UPGRADE, manual
from traffic import traffic


def test_the_api_server_accepts_all_objects(operator):
    """It knows no object of the Prometheus operator. It only warns of pods that break the restricted level."""
    for values in (REPOSITORY / "deploy/helm/flotilla/ci").glob("*.yaml"):
        operator.run(f"""helm template test deploy/helm/flotilla -f {values} \\
              --set podMonitor.enabled=false,prometheusRule.enabled=false |
            kubectl create --dry-run=server --validate=strict --warnings-as-errors -f -""")


def test_rendered_files_give_a_cluster_once_the_bucket_exists(operator):
    operator.run(f"mc rb store/{operator.namespace}", operator.bucket_values())
    operator.run("helm template sftp deploy/helm/flotilla -f sftp.yaml | kubectl apply -f -")

    operator.wait_for_log(0, "the bucket does not exist")
    assert not operator.succeeds("kubectl exec sftp-flotilla-0 -- test -e /var/lib/flotilla/node/identity")

    operator.run(f"mc mb store/{operator.namespace}", "kubectl rollout status statefulset/sftp-flotilla --timeout=4m")
    operator.add_partner()
    operator.finds_a_whole_cluster()


def test_an_installation_with_a_wrong_key_can_be_corrected(operator):
    operator.run(operator.bucket_values().replace(f'"{STORE_KEY}"', '"wrong"'))
    operator.run(manual("Install")[1].replace("--wait", ""))
    operator.wait_for_log(0, "the access key or its secret is wrong")

    operator.run(f"sed -i s/wrong/{STORE_KEY}/ sftp.yaml", manual("Change the configuration")[1])

    operator.run("kubectl rollout status statefulset/sftp-flotilla --timeout=4m")
    operator.add_partner()
    operator.finds_a_whole_cluster()


def test_a_share_and_the_secret_need_no_token(operator):
    secret = manual("Install")[0].splitlines()[0]
    operator.run(secret, manual("With a share")[0].replace("REGISTRY", "localhost").replace("CLASS", "shared"))

    operator.add_partner()
    operator.finds_a_whole_cluster()


def install_the_release(operator, released):
    notes = operator.run(f"helm install sftp {released} --set {IMAGE},image.tag=released")
    operator.run("until kubectl exec sftp-flotilla-0 -- flotilla ping; do sleep 1; done")
    operator.run(*re.findall(r"^    .*", notes, re.MULTILINE))
    operator.add_partner()
    operator.finds_a_whole_cluster()


def test_all_pods_are_upgraded_at_once(operator, released):
    install_the_release(operator, released)
    *replace, wait = manual("From an older release", "upgrade.md")[0].splitlines()

    operator.run("echo 'image: {tag: latest}' >sftp.yaml", *replace)

    for pod in range(3):
        operator.run(f"kubectl wait --for=create pod/sftp-flotilla-{pod}")
    images = operator.run("kubectl get pods -o jsonpath='{.items[*].spec.containers[*].image}'")
    assert images.split() == ["localhost/flotilla:latest"] * 3

    operator.run(wait)
    operator.finds_a_whole_cluster()
    assert operator.flotilla(0, "cluster status")["feature_level"] >= 16


@pytest.mark.parametrize("values", ["--reuse-values", "--reset-then-reuse-values"])
def test_the_last_release_is_upgraded_under_traffic(operator, released, values):
    install_the_release(operator, released)
    upgrade = f"helm upgrade sftp deploy/helm/flotilla --wait {values}"

    with traffic(operator):
        if values == "--reuse-values":
            # An operator may pin the image, and upgrade the chart first.
            operator.run(upgrade)
            operator.finds_a_whole_cluster()

        operator.run(f"{upgrade} --set image.tag=latest")
        operator.finds_a_whole_cluster()

    assert operator.flotilla(0, "cluster status")["feature_level"] >= 16
    if values == "--reuse-values":
        replace_with_a_token(operator)
    else:
        replace_with_the_secret(operator)


def replace_with_a_token(operator):
    lose, remove = manual("Replace a pod's volume")
    old = operator.node_id(0, asked=1)

    operator.run(lose)
    operator.wait_for_log(0, "shows that one exists")
    operator.run(remove.splitlines()[0].replace(" ID", f" {old}"), "admit 0 1")

    operator.finds_a_whole_cluster()


def replace_with_the_secret(operator):
    """Pod 2 still finds the token that it has used."""
    operator.run(manual("Install")[0].splitlines()[0], f"{UPGRADE} --wait --set join.existingSecret=join")
    lose, remove = (block.replace("flotilla-0", "flotilla-2") for block in manual("Replace a pod's volume"))
    old = operator.node_id(2, asked=1)

    operator.run(lose, remove.replace(" ID", f" {old}"))

    operator.finds_a_whole_cluster()
