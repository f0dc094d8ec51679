"""Checks what the chart renders for single values, and what it does with unknown ones. It needs only Helm."""

import shutil
import subprocess
import tempfile
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped]

HERE = Path(__file__).resolve().parent
CHART = HERE / "flotilla"
BUCKET = ["--values", str(CHART / "ci/bucket.yaml")]
NEWER_THAN_0_4 = "join files.enabled ipv6 preStopSeconds affinity topologySpreadConstraints podLabels prometheusRule"
MISSPELLED = [
    "sftp.service.loadBalancerSourceRange={192.0.2.0/24}",
    "sftp.service.loadbalancersourceranges={192.0.2.0/24}",
    "sftp.service.loadBalancerSorceRnages={2001:db8::/32}",
    "sftp.service.sourceRanges={192.0.2.1}",
    "sftp.service.allowedCidrs={192.0.2.0/24}",
    "sftp.loadBalancerSourceRanges={192.0.2.0/24}",
    "service.loadBalancerSourceRanges={192.0.2.0/24}",
    "portal.service.load_balancer_source_ranges={192.0.2.0/24}",
    "ftp.service.loadBalancerSourceRange={192.0.2.0/24}",
    "networkPolicy.enable=true",
    "networkPolicy.create=true",
    "networkpolicy.enabled=true",
    "networkPolicies.enabled=true",
    "netwrokPolciy.enabled=true",
    "ntworkPolicy.enabled=true",
    "sftp.service.loadBalancerSoruceRanges={192.0.2.1}",
]


def helm(*arguments: str, chart: Path = CHART) -> subprocess.CompletedProcess[str]:
    command = ["helm", "template", "test", str(chart), *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def render(*arguments: str, chart: Path = CHART) -> dict[str, Any]:
    """Returns the objects by their kind and the end of their name, such as `Service-sftp`."""
    done = helm(*arguments, chart=chart)
    assert done.returncode == 0, done.stderr

    objects = [one for one in yaml.safe_load_all(done.stdout) if one]
    return {one["kind"] + one["metadata"]["name"].removeprefix("test-flotilla"): one for one in objects}


def refusal(*arguments: str) -> str:
    done = helm(*arguments)
    assert done.returncode != 0, f"{arguments} is accepted"
    return done.stderr


def pod(objects: dict[str, Any]) -> Any:
    return objects["StatefulSet"]["spec"]["template"]


def pause(objects: dict[str, Any]) -> Any:
    return pod(objects)["spec"]["containers"][0]["lifecycle"]["preStop"]["exec"]["command"]


def paths(values: dict[str, Any], prefix: str = "") -> Iterator[str]:
    for key, value in values.items():
        yield prefix + key
        if isinstance(value, dict):
            yield from paths(value, f"{prefix}{key}.")


def every_value_is_known_and_no_other() -> None:
    listed = (CHART / "templates/_checks.tpl").read_text().split("-}}")[1].split("{{-")[0].split()
    defaults = yaml.safe_load((CHART / "values.yaml").read_text())
    assert set(listed) - set(paths(defaults)) == {"global"}

    for values in CHART.glob("ci/*.yaml"):
        assert "WARNING" not in helm("--values", str(values)).stdout, values


def a_misspelled_restriction_is_refused_and_other_unknown_values_are_named() -> None:
    for value in MISSPELLED:
        key = value.partition("=")[0].rpartition(".")[2]
        assert key in refusal("--set", f"networkPolicy.enabled=false,{value}"), value

    for value in ["replica=5", "sftp.service.nodePort=30022", "networkPolicy.enable=false", "resource.cpu=1"]:
        assert f"WARNING: the value {value.partition('=')[0]} is unknown" in helm("--set", value).stdout, value

    assert "LoadBalancer" in refusal(*BUCKET, "--set", "sftp.service.type=NodePort")
    assert "a list" in refusal("--set", "sftp.service.loadBalancerSourceRanges=192.0.2.0/24")
    assert "terminationGracePeriodSeconds to 85" in helm("--set", "preStopSeconds=25").stdout


def the_ports_between_nodes_are_closed_unless_the_policy_is_turned_off() -> None:
    assert "NetworkPolicy" in render()
    assert "NetworkPolicy" not in render("--set", "networkPolicy.enabled=false")


def the_share_can_go_only_beside_an_object_store() -> None:
    for config in ["", '[[storage]]\nname = "s3"\npath = "/s3"', "[[storage]]\n# s3 = { bucket = 'b' }"]:
        assert "needs a [[storage]]" in refusal("--set", "files.enabled=false", f"--set-literal=extraConfig={config}")

    objects = render(*BUCKET)
    assert "PersistentVolumeClaim-files" not in objects
    assert "/srv/flotilla" not in str(objects)


def absent_values_mean_the_old_behaviour() -> None:
    """Under `--reuse-values`, the old chart's values take the place of values.yaml."""
    defaults = yaml.safe_load((CHART / "values.yaml").read_text())
    for path in NEWER_THAN_0_4.split():
        parent, _, key = path.rpartition(".")
        del (defaults[parent] if parent else defaults)[key]

    with tempfile.TemporaryDirectory() as folder:
        chart = shutil.copytree(CHART, Path(folder, "chart"))
        (chart / "values.yaml").write_text(yaml.safe_dump(defaults))
        objects = render(chart=chart)

    assert objects == render("--set-json", "topologySpreadConstraints=[]")
    assert "PersistentVolumeClaim-files" in objects
    assert pause(objects) == ["sleep", "5"]


def the_usual_values_reach_their_objects() -> None:
    objects = render(*BUCKET)
    for name, network in [("sftp", "192.0.2.0/24"), ("ftp", "198.51.100.0/24"), ("portal", "203.0.113.0/24")]:
        assert objects[f"Service-{name}"]["spec"]["loadBalancerSourceRanges"] == [network]
    sftp = objects["Service-sftp"]["spec"]
    assert (sftp["loadBalancerClass"], sftp["loadBalancerIP"]) == ("example.com/class", "192.0.2.1")
    assert sftp["ipFamilyPolicy"] == "PreferDualStack"

    spec = pod(objects)["spec"]
    own_pods = objects["StatefulSet"]["spec"]["selector"]
    apart = spec["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
    assert [term["labelSelector"] for term in apart] == [own_pods, {"matchLabels": {"app": "database"}}]
    assert [one["labelSelector"] for one in spec["topologySpreadConstraints"]] == [own_pods]
    assert spec["priorityClassName"] == "high"
    assert pod(objects)["metadata"]["labels"] == own_pods["matchLabels"] | {"team": "files", "tier": "1"}
    assert pause(objects) == ["sleep", "0"]

    alerts = yaml.safe_load((HERE.parent / "prometheus/flotilla.rules.yml").read_text())
    assert objects["PrometheusRule"]["spec"] == alerts, "copy prometheus/flotilla.rules.yml to the chart's alerts.yml"


def the_portals_brand_reaches_its_configuration_as_it_was_typed() -> None:
    contact = 'Müller & Söhne, "EDI" \\ <edi@example.com>'
    values = {"title": "Acme's files", "logoConfigMap": "brand", "accentColor": "#b00020", "contact": contact}
    objects = render(*BUCKET, *(f"--set-literal=portal.{key}={value}" for key, value in values.items()))

    (text,) = [text for text in objects["ConfigMap-config"]["data"].values() if "[portal]" in text]
    portal = tomllib.loads(text)["portal"]
    assert (portal["title"], portal["accent_color"], portal["contact"]) == ("Acme's files", "#b00020", contact)

    spec = pod(objects)["spec"]
    mounts = {mount["name"]: mount["mountPath"] for mount in spec["containers"][0]["volumeMounts"]}
    (volume,) = [volume["name"] for volume in spec["volumes"] if volume.get("configMap") == {"name": "brand"}]
    assert portal["logo_file"] == f"{mounts[volume]}/logo"
    assert "accentColor" in refusal(*BUCKET, "--set", "portal.accentColor=red")


def more_replicas_restart_no_pod() -> None:
    five = render("--set", "join.existingSecret=join,replicas=5")

    assert pod(five) == pod(render("--set", "join.existingSecret=join"))
    assert five["ConfigMap-config"]["data"]["names"].split() == [f"test-flotilla-{number}" for number in range(5)]


if __name__ == "__main__":
    every_value_is_known_and_no_other()
    a_misspelled_restriction_is_refused_and_other_unknown_values_are_named()
    the_ports_between_nodes_are_closed_unless_the_policy_is_turned_off()
    the_share_can_go_only_beside_an_object_store()
    absent_values_mean_the_old_behaviour()
    the_usual_values_reach_their_objects()
    the_portals_brand_reaches_its_configuration_as_it_was_typed()
    more_replicas_restart_no_pod()
