"""The manual's procedures, on its first example."""

from operator_desk import BED, UPGRADE, manual
from support.processes import run, soon
from traffic import traffic


def cluster_id(operator, pod=0):
    return operator.flotilla(pod, "cluster status")["cluster_id"]


def lose_volumes(operator, *pods):
    claims = " ".join(f"data-sftp-flotilla-{pod}" for pod in pods)
    operator.run(f"kubectl delete pvc {claims} --wait=false", f"kubectl delete pod {claims.replace('data-', '')}")


def test_pod_0_with_a_new_volume_waits_for_its_removal_and_then_joins(installed):
    lose, remove = manual("Replace a pod's volume")
    cluster = cluster_id(installed)
    old = installed.node_id(0, asked=1)

    with traffic(installed):
        installed.run(lose)
        installed.wait_for_log(0, f"flotilla cluster remove {old}")
        installed.run(remove.replace(" ID", f" {old}"))
        installed.finds_a_whole_cluster()

    assert cluster_id(installed) == cluster


def test_the_cluster_grows_to_five_and_shrinks_back(installed):
    grow, shrink, remove = manual("Change the number of pods")
    for node in [4, 5]:
        run(BED, "boot", node)

    with traffic(installed):
        installed.run(grow)
        installed.finds_a_whole_cluster(pods=5)
        beyond = {pod: installed.node_id(pod, asked=0) for pod in [3, 4]}

        installed.run(shrink)
        named = [f"flotilla cluster remove {node}" for node in beyond.values()]
        soon(lambda: all(words in str(installed.flotilla(0, "cluster status")["notes"]) for words in named))

        installed.run(remove.replace("ID3", str(beyond[3])).replace("ID4", str(beyond[4])))
        installed.finds_a_whole_cluster()

    assert installed.flotilla(0, "cluster status")["notes"] == []


def test_a_drained_node_costs_no_upload_and_the_pods_spread_over_zones(installed):
    run(BED, "boot", 4)
    run(BED, "boot", 5)
    installed.run("kubectl wait --for=create node/node4 node/node5", "kubectl wait --for=condition=Ready node --all")

    def machine(pod):
        return installed.run(f"kubectl get pod sftp-flotilla-{pod} -o jsonpath='{{.spec.nodeName}}'")

    used = [machine(pod) for pod in range(3)]
    crowded, free = sorted({f"node{number}" for number in range(1, 6)} - set(used))
    for node, zone in {used[0]: "a", used[1]: "b", used[2]: "c", crowded: "b", free: "a"}.items():
        installed.run(f"kubectl label --overwrite node {node} topology.kubernetes.io/zone={zone}")

    with traffic(installed):
        installed.run(f"kubectl drain {used[0]} --delete-emptydir-data --timeout=3m")
        installed.finds_a_whole_cluster()

    installed.run(f"kubectl uncordon {used[0]}")
    assert machine(0) == free


def test_a_changed_secret_reaches_the_members_without_a_restart(installed):
    old = installed.node_id(0, asked=1)
    installed.run("kubectl get secret join -o jsonpath='{.data.secret}' | base64 -d >old.secret")

    remove, change, lose = manual("After a theft")

    def thiefs_refusal():
        thief = f"""cd "$(mktemp -d)"; umask 077; cat >secret
            FLOTILLA_NODE__NAME=sftp-flotilla-0 FLOTILLA_NODE__DATA=$PWD/data FLOTILLA_JOIN__SECRET_FILE=$PWD/secret \\
              flotilla join --with-secret --timeout 1 --contact {installed.pod_address(1)}:8082"""
        return installed.run(f"! kubectl exec -i sftp-flotilla-2 -- sh -c '{thief}' <old.secret 2>&1")

    installed.run(remove.replace(" ID", f" {old}"))
    assert "a removed node knows this join secret" in thiefs_refusal()
    installed.run(change)
    assert "has another join secret" in thiefs_refusal()

    installed.run(lose)
    installed.finds_a_whole_cluster()


def test_the_configuration_changes_under_traffic(installed):
    values = (installed.folder / "sftp.yaml").read_text()
    (installed.folder / "sftp.yaml").write_text(values + "  [sftp]\n  drain_seconds = 120\n")

    with traffic(installed):
        installed.run(manual("Change the configuration")[0])
        installed.finds_a_whole_cluster()

    shown = installed.run("kubectl exec sftp-flotilla-0 -- flotilla config show")
    assert "drain_seconds = 120" in shown


def test_a_survivor_recovers_and_the_others_join_it(installed):
    cluster = cluster_id(installed)
    lose_volumes(installed, 0, 2)
    installed.wait_for_log(0, "not creating a cluster")

    installed.run(*manual("Recover from a lost quorum"))

    installed.finds_a_whole_cluster()
    assert cluster_id(installed) == cluster


def test_after_all_volumes_are_lost_the_pods_wait_for_a_restore(installed):
    installed.run(*manual("Save a backup"))
    installed.run(f"{UPGRADE} --set maintenance=true")
    lose_volumes(installed, 0, 1, 2)
    installed.run(f"{UPGRADE} --set maintenance=false")

    installed.wait_for_log(0, "has the marker of cluster")
    for pod in range(3):
        installed.wait_for_log(pod, "flotilla backup restore")
        assert not installed.succeeds(f"kubectl exec sftp-flotilla-{pod} -- test -e /var/lib/flotilla/node/identity")

    installed.run(*manual("Restore a backup"))
    installed.finds_a_whole_cluster()


def test_after_all_volumes_are_lost_the_operator_can_start_anew(installed):
    cluster = cluster_id(installed)
    installed.run(f"{UPGRADE} --set maintenance=true")
    lose_volumes(installed, 0, 1, 2)
    installed.run(f"{UPGRADE} --set maintenance=false")
    installed.wait_for_log(0, "has the marker of cluster")

    installed.run(*manual("All volumes are lost"))

    # A new cluster has new host keys.
    (installed.folder / "known").unlink()
    installed.add_partner()
    installed.finds_a_whole_cluster()
    assert cluster_id(installed) != cluster
