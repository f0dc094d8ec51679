"""The Compose file, by the manual's commands."""

import json
from pathlib import Path

import pytest
from sandbox import NETWORK, manual, shell, until
from steps import add_partner, greets, inspect, sftp, until_logged, until_ready

NODES = ["node1", "node2", "node3"]


def container(service):
    return f"docker-{service}-1"


def flotilla(words):
    return shell(f"docker compose exec node2 flotilla {words}")


def voters():
    nodes = json.loads(flotilla("cluster status -o json"))["nodes"]
    return {node["name"]: node["id"] for node in nodes if node["role"] in ["leader", "voter"]}


def until_whole():
    for node in NODES:
        until_ready(container(node))

    until("three voters", lambda: sorted(voters()) == NODES)
    until("the balancer reaches a node", lambda: greets("127.0.0.1"))


def serves_the_first_upload():
    until_whole()
    sftp("get key.pub copy")
    shell("cmp key.pub copy")


@pytest.fixture
def cluster(tmp_path):
    *start, add_user = manual("Compose")[0].splitlines()
    shell("\n".join(start), tmp_path)
    add_partner(add_user)

    until_whole()
    sftp("put key.pub")


def test_an_upload_through_the_balancer_survives_down_and_up(cluster):
    shell("docker compose down; docker compose up --detach")

    serves_the_first_upload()


def test_only_the_balancer_may_send_a_proxy_header(cluster):
    header = b"PROXY TCP4 192.0.2.1 192.0.2.2 40000 2022\r\n"

    for host in [201, 202, 203]:
        assert not greets(f"{NETWORK}.{host}", header)

        script = f'exec 3<>/dev/tcp/{NETWORK}.{host}/2022; printf "{header.decode()}" >&3; head -c 4 <&3'
        assert shell(f"docker compose exec balancer bash -c '{script}'") == "SSH-"


def test_numbers_follow_the_names_when_node2_is_late():
    shell("docker compose up --detach node1 node3 tokens")
    until("node2 has a token", lambda: "node2" in shell("docker compose exec node1 ls /join").split())
    until_logged(container("tokens"), "waiting until node2 has joined")

    shell("docker compose up --detach --no-recreate")

    until_whole()
    assert voters() == {"node1": 1, "node2": 2, "node3": 3}


def test_the_volume_of_node1_is_replaced(cluster):
    shell(manual("Replace a node's volume")[0].replace(" ID", " 1"))

    serves_the_first_upload()
    assert voters()["node1"] == 4


def test_a_restore_brings_a_removed_user_back(cluster):
    shell("".join(manual("Save a backup with Compose")))
    flotilla("user remove partner")

    shell("".join(manual("Restore a backup with Compose")))

    serves_the_first_upload()


def test_a_restore_with_a_wrong_cluster_key_erases_nothing(cluster):
    shell("".join(manual("Save a backup with Compose")))
    shell("openssl rand -hex 32 >cluster.key")

    # The manual avoids `compose run --rm`, with which Podman loses the exit code.
    with pytest.raises(AssertionError, match="does not open this backup"):
        shell(manual("Restore a backup with Compose")[0])

    shell("docker rm flotilla-restore; docker compose up --detach")
    serves_the_first_upload()


@pytest.mark.parametrize(
    "steps",
    ["".join(manual("Upgrade with Compose")), manual("From an older release", "upgrade.md")[1]],
    ids=["rolling", "all at once"],
)
def test_an_upgrade_gives_every_node_the_new_image(cluster, steps):
    with Path("Dockerfile").open("a") as dockerfile:
        dockerfile.write("LABEL version=next\n")

    shell(steps)

    serves_the_first_upload()
    assert [inspect(container(node), "Config.Labels.version") for node in NODES] == ["next"] * 3
