"""The chart's first pod under `podman kube play`, which knows no StatefulSet, Service or `fsGroup`."""

from pathlib import Path

import pytest
import yaml
from sandbox import shell
from steps import add_partner, sftp, until_logged, until_ready, uploads_leave_no_zombies, write_hook

POD = "sftp-flotilla-0"
CONTAINER = f"{POD}-flotilla"
PLATFORM_UID = 1000680000


def render(values):
    text = shell(f"helm template sftp ../helm/flotilla --set replicas=1,image.tag=latest,{values}")
    return {one["kind"]: one for one in yaml.safe_load_all(text.replace("$(POD_NAME)", POD)) if one}


def host_volume(volume, config, group):
    folder = Path("volumes", volume["name"]).resolve()
    shell(f"install -d -g {group} -m 2775 {folder}")

    for item in volume.get("configMap", {}).get("items", []):
        (folder / item["path"]).write_text(config[item["key"]])

    return {"name": volume["name"], "hostPath": {"path": str(folder)}}


def play(values=""):
    objects = render(values)
    spec = objects["StatefulSet"]["spec"]["template"]["spec"]

    # A platform that assigns ids fills in those that the pod leaves open.
    security = spec["securityContext"]
    security.setdefault("runAsUser", PLATFORM_UID)
    security.setdefault("runAsGroup", 0)
    group = security.get("fsGroup", PLATFORM_UID)
    security["supplementalGroups"] = [group]

    write_hook(Path("volumes/config/conf.d"))
    volumes = [*spec["volumes"], {"name": "data"}]
    spec["volumes"] = [host_volume(volume, objects["ConfigMap"]["data"], group) for volume in volumes]
    spec["hostAliases"] = [{"ip": "127.0.0.1", "hostnames": ["sftp-flotilla-peers", f"{POD}.sftp-flotilla-peers"]}]
    spec["restartPolicy"] = "Never"

    container = spec["containers"][0]
    container["ports"] = [{"containerPort": 2022, "hostPort": 2022}]
    container["imagePullPolicy"] = "Never"
    # Podman would probe with curl, which the image lacks.
    del container["livenessProbe"]

    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": POD}, "spec": spec}
    Path("pod.yaml").write_text(yaml.safe_dump(pod))
    shell("podman kube play pod.yaml")


def install(values=""):
    play(values)
    until_ready(CONTAINER)
    add_partner(f"podman exec -i {CONTAINER} flotilla user add partner")


def stop_and_widen_modes():
    """Changes the volumes as a kubelet does for `fsGroup`."""
    shell("""podman kube down pod.yaml
        chmod -R g+rwX volumes/data volumes/files
        find volumes/data volumes/files -type d -exec chmod g+s {} +""")


def test_background_jobs_of_hooks_leave_no_zombies():
    install()

    uploads_leave_no_zombies(CONTAINER)


@pytest.mark.parametrize(("value", "uid"), [("null", 10022), ("2000000", 2000000), ("platform", PLATFORM_UID)])
def test_the_pod_serves_under_the_chosen_uid(value, uid):
    install(f"uid={value}")

    sftp("put key.pub")

    assert Path("volumes/files/partner/key.pub").stat().st_uid == uid


def test_the_node_starts_after_its_modes_were_widened():
    install()
    stop_and_widen_modes()

    play()

    until_ready(CONTAINER)
    sftp("put key.pub")
    assert shell("find volumes/data/node/identity -perm /070") == ""


def test_a_pod_in_maintenance_has_private_keys_for_a_recovery():
    install()
    stop_and_widen_modes()

    play("maintenance=true")

    until_logged(CONTAINER, "maintenance")
    assert shell("find volumes/data/node -perm /070") == ""
