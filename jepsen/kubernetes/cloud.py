"""Plays the two parts of a cloud that the chart needs: volumes and load balancers. bed.sh starts it.

A claim gets a folder as a `local` volume that every node can mount, so the kubelet applies fsGroup.
A Service of the type LoadBalancer gets an address in 10.201.0.0/24. New connections go in turn to the nodes that pass
the Service's health check, and keep the client's address. Only the Service's source ranges get through.
"""

import json
import os
import shutil
import ssl
import subprocess
import time
import traceback
import urllib.request
from pathlib import Path

TLS = ssl.create_default_context(cafile="tls.crt")
TOKEN = Path("tokens").read_text().split(",")[0]
CHECK_SECONDS = float(os.environ["K8S_CHECK_SECONDS"])
checks = {}


def call(path, method="GET", body=None):
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind}
    data = json.dumps(body).encode() if body else None
    request = urllib.request.Request(f"https://10.200.0.1:6443/api/v1/{path}", data, headers, method=method)
    with urllib.request.urlopen(request, context=TLS, timeout=30) as response:
        return json.load(response)


def provide_volumes():
    volumes = {volume["metadata"]["name"]: volume for volume in call("persistentvolumes")["items"]}
    for name, volume in volumes.items():
        if volume["status"].get("phase") == "Released" and name.startswith("pvc-"):
            call(f"persistentvolumes/{name}", "DELETE")
            shutil.rmtree(f"volumes/{name}", ignore_errors=True)
    for claim in call("persistentvolumeclaims")["items"]:
        meta, spec = claim["metadata"], claim["spec"]
        name = f"pvc-{meta['uid']}"
        if name in volumes or spec.get("volumeName"):
            continue
        os.makedirs(f"volumes/{name}/lost+found", 0o700, exist_ok=True)
        anywhere = [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]
        volume = {
            "accessModes": spec["accessModes"],
            "capacity": spec["resources"]["requests"],
            "claimRef": {key: meta[key] for key in ("namespace", "name", "uid")},
            "local": {"path": os.path.abspath(f"volumes/{name}")},
            "nodeAffinity": {"required": {"nodeSelectorTerms": anywhere}},
            "storageClassName": spec.get("storageClassName", ""),
        }
        call("persistentvolumes", "POST", {"metadata": {"name": name}, "spec": volume})


def is_healthy(address, port):
    """Checks the node if that is due. Two equal results in a row change its state."""
    due, last, state = checks.get((address, port), (0, False, False))
    if time.monotonic() >= due:
        try:
            result = urllib.request.urlopen(f"http://{address}:{port}/healthz", timeout=1).status == 200
        except OSError:
            result = False
        state = result if result == last else state
        checks[address, port] = (time.monotonic() + CHECK_SECONDS, result, state)
    return state


def balancer_rules():
    nodes = [node["status"]["addresses"][0]["address"] for node in call("nodes")["items"]]
    for service in call("services")["items"]:
        meta, spec = service["metadata"], service["spec"]
        if spec["type"] != "LoadBalancer":
            continue
        address = "10.201.0." + spec["clusterIP"].rpartition(".")[2]
        if not service["status"]["loadBalancer"]:
            status = {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}}
            call(f"namespaces/{meta['namespace']}/services/{meta['name']}/status", "PATCH", status)
        healthy = [node for node in nodes if is_healthy(node, spec.get("healthCheckNodePort", 10256))]
        turns = ", ".join(f"{turn} : {node}" for turn, node in enumerate(healthy))
        sources = ", ".join(spec.get("loadBalancerSourceRanges", ["0.0.0.0/0"]))
        for port in spec["ports"] if healthy else []:
            target = f"numgen inc mod {len(healthy)} map {{ {turns} }} : {port['nodePort']}"
            yield f"ip saddr {{ {sources} }} ip daddr {address} tcp dport {port['port']} dnat to {target}"


applied = None
while True:
    try:
        provide_volumes()
        rules = "\n".join(balancer_rules())
        if rules != applied:
            chain = f"chain balance {{\ntype nat hook prerouting priority -100;\n{rules}\n}}"
            script = f"table ip cloud\ndelete table ip cloud\ntable ip cloud {{\n{chain}\n}}\n"
            subprocess.run(["nft", "-f", "-"], input=script, text=True, check=True)
            print(time.strftime("%T"), rules, flush=True)
            applied = rules
    except (OSError, KeyError, subprocess.CalledProcessError):
        traceback.print_exc()
    time.sleep(1)
