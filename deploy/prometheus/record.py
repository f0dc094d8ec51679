#!/usr/bin/env python3
"""Records the metrics of three nodes as input for the alert rules' tests: record.py PROGRAM [DAY...]

A day is one scenario, healthy or faulty. The script starts `flotilla dev`, gives each node `[admin.tls]`, and scrapes
the nodes as docs/metrics.md describes. It writes each day's series under the test of the same name in
flotilla.rules.test.yml. It does not generate the tests' expectations.

It takes some minutes, and needs root to mount a small file system for the storage. It uses only Python's standard
library, and runs on loopback in a temporary folder.
"""

import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request

HERE = pathlib.Path(__file__).resolve().parent
RULES, TESTS, PAGE = HERE / "flotilla.rules.yml", HERE / "flotilla.rules.test.yml", HERE / "../../docs/metrics.md"
STEP = 5
# How many samples extend a day's final state. Three hours are enough for alerts that wait one hour.
GOES_ON = 3 * 3600 // STEP
STORAGE = 64 << 20
QUIET = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}

program = os.path.abspath(sys.argv[1])
work = pathlib.Path(tempfile.mkdtemp(prefix="flotilla-record-"))
files = work / "dev/files"
processes = []


def run(*arguments, **options):
    process = subprocess.Popen(arguments, stdin=subprocess.DEVNULL, **options)
    processes.append(process)
    return process


def until(what, holds, seconds=60):
    end = time.monotonic() + seconds
    while not holds():
        if time.monotonic() > end:
            sys.exit(f"waited in vain: {what}")
        time.sleep(0.2)


class Node:
    def __init__(self, number, pid, sftp, admin, restart):
        self.number, self.pid, self.sftp, self.admin, self.restart = number, int(pid), sftp, admin, restart.split()
        self.folder = work / f"dev/node{number}"

    def stop(self, how=signal.SIGKILL):
        os.kill(self.pid, how)
        if how == signal.SIGKILL:
            own = [process for process in processes if process.pid == self.pid]
            own[0].wait() if own else until("the process is gone", lambda: not os.path.exists(f"/proc/{self.pid}"))

    def start(self):
        self.pid = run(*self.restart).pid

    def is_ready(self):
        believed = ssl.create_default_context(cafile=self.folder / "data/identity/ca.pem")
        try:
            return urllib.request.urlopen(f"https://{self.admin}/readyz", context=believed, timeout=5).status == 200
        except OSError:
            return False

    def configure(self, name, text):
        (self.folder / "conf.d").mkdir(exist_ok=True)
        (self.folder / "conf.d" / name).write_text(text)


def begin():
    files.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={STORAGE}", "tmpfs", files], check=True)
    dev = run(program, "dev", "--dir", str(work / "dev"), stdout=subprocess.PIPE, text=True)
    said = "".join(itertools.takewhile(lambda line: line != "ready\n", dev.stdout))
    line = re.compile(r"node (\d) pid (\d+) sftp \S+:(\d+) admin http://(\S+) restart: (.*)")
    nodes = [Node(*found.groups()) for found in line.finditer(said)]
    for node in nodes:
        node.configure("tls.toml", "[admin.tls]\n")
        node.stop()
        node.start()
        until("the node is ready, and its certificate names its address", node.is_ready)
    ca, token = nodes[0].folder / "data/identity/ca.pem", work / "dev/admin.token"
    limit = ["user", "update", "demo", "--quota-size", str(STORAGE)]
    subprocess.run([program, "--endpoint", f"https://{nodes[0].admin}", "--ca-file", ca, "--token-file", token, *limit], check=True, **QUIET)
    return nodes


def prometheus(nodes):
    """Starts Prometheus with the example of docs/metrics.md, changing only addresses and paths."""
    example = re.search(r"```yaml\n(scrape_configs:.*?)```", PAGE.read_text(), re.S).group(1)
    example = re.sub(r"targets: .*", "targets: " + json.dumps([node.admin for node in nodes]), example)
    example = re.sub(r"ca_file: .*", f"ca_file: {nodes[0].folder}/data/identity/ca.pem", example)
    example = re.sub(r"rule_files: .*", f"rule_files: [{RULES}]", example)
    example = re.sub(r"credentials_file: .*", f"credentials_file: {work}/dev/admin.token", example)
    (work / "prometheus.yml").write_text(f"global: {{scrape_interval: {STEP}s, scrape_timeout: {STEP}s}}\n{example}")
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = "127.0.0.1:%d" % free.getsockname()[1]
    options = [f"--config.file={work}/prometheus.yml", f"--storage.tsdb.path={work}/series", f"--web.listen-address={address}"]
    run("prometheus", *options, "--log.level=warn")
    return f"http://{address}/api/v1"


def ask(api, path, **what):
    with urllib.request.urlopen(f"{api}/{path}?{urllib.parse.urlencode(what)}", timeout=10) as answer:
        return json.load(answer)["data"]


def are_up(api, count):
    try:
        up = ask(api, "query", query='sum(up{job="flotilla"})')["result"]
    except OSError:
        return False
    return bool(up) and up[0]["value"][1] == str(count)


def shown(name, value, begun):
    """Formats a value compactly. Times are relative to the start of the day, as in the tests."""
    value = float(value)
    if name == "flotilla_certificate_expires_seconds":
        value = value - begun
    return f"{value:.2g}" if value < 100 else str(int(float(f"{value:.2g}")))


def series(api, nodes, begun, ended):
    used = set(re.findall(r"\b(?:up|flotilla_[a-z_]+)\b(?=\{)", RULES.read_text()))
    matching = '{job="flotilla",__name__=~"%s"}' % "|".join(sorted(used))
    found = ask(api, "query_range", query=matching, start=begun, end=ended, step=STEP)["result"]
    machines = {node.admin: f"n{number}" for number, node in enumerate(nodes, 1)}
    for one in found:
        labels = dict(one["metric"])
        name = labels.pop("__name__")
        labels["instance"] = machines[labels["instance"]]
        at = {round((when - begun) / STEP): shown(name, value, begun) for when, value in one["values"]}
        samples = [at.get(number) for number in range(int((ended - begun) // STEP) + 1)]
        said = ",".join(f'{key}="{value}"' for key, value in sorted(labels.items()))
        yield f"      - {{series: '{name}{{{said}}}', values: '{written(samples)}'}}\n"


def written(samples):
    words = []
    for sample, same in itertools.groupby(samples + samples[-1:] * GOES_ON):
        count = len(list(same))
        if sample is None:
            # Prometheus marks a series as stale when it disappears from a scrape.
            words += ["stale"] * bool(words) + [f"_x{count}"]
        else:
            words.append(f"{sample}x{count - 1}" if count > 1 else sample)
    return " ".join(words)


def by_role(api, nodes):
    """Returns the nodes with the leader first, because the tests call it n1."""
    leads = ask(api, "query", query="flotilla_raft_is_leader == 1")["result"][0]["metric"]["instance"]
    return sorted(nodes, key=lambda node: (node.admin != leads, node.number))


def upload(node, size, seconds):
    """Starts an upload that is slow enough to interrupt."""
    source = work / "source"
    source.write_bytes(bytes(size))
    options = ["-q", "-l", "8000", "-P", node.sftp, "-i", str(work / "dev/demo.key"), "-oStrictHostKeyChecking=no"]
    sftp = subprocess.Popen(["sftp", *options, "-oUserKnownHostsFile=/dev/null", "demo@127.0.0.1"], stdin=subprocess.PIPE, **QUIET)
    sftp.stdin.write(f"put {source} {node.number}\n".encode())
    sftp.stdin.flush()
    time.sleep(seconds)
    return sftp


def all_is_well(leader, *others):
    yield 60


def a_node_is_lost_while_it_takes_an_upload(leader, lost, other):
    client = upload(lost, 32 << 20, 3)
    lost.stop()
    client.kill()
    client.wait()
    # The next login finds the lost node's leftovers.
    time.sleep(10)
    client = upload(other, 1 << 10, 2)
    client.kill()
    client.wait()
    yield 60
    lost.start()


def only_the_leader_is_left(leader, *others):
    [node.stop() for node in others]
    yield 60
    [node.start() for node in others]


def a_node_stands_still_for_a_while(leader, still, other):
    still.stop(signal.SIGSTOP)
    time.sleep(12)
    still.stop(signal.SIGCONT)
    yield 30


def the_storage_is_another_one(*nodes):
    marker = files / ".flotilla"
    marker.rename(files / "away")
    yield 45
    shutil.rmtree(marker, ignore_errors=True)
    (files / "away").rename(marker)


def the_storage_fills_up(*nodes):
    filling = files / "filling"
    filling.write_bytes(bytes(STORAGE * 93 // 100))
    time.sleep(30)
    with filling.open("ab") as more:
        more.write(bytes(STORAGE * 6 // 100))
    yield 30
    filling.unlink()


def a_certificate_ends_soon(leader, other, node):
    """Adds a name, so that the node renews its certificate with the shorter lifetime."""
    node.configure("tls.toml", '[peers]\ncertificate_hours = 2\n[admin.tls]\nnames = ["sftp.test"]\n')
    node.stop()
    node.start()
    yield 90


def record(api, nodes, day):
    """Records a day, after three samples of a calm cluster that give rates a baseline."""
    until("all nodes are scraped", lambda: are_up(api, 3))
    until("all are ready", lambda: ask(api, "query", query="sum(flotilla_ready)")["result"][0]["value"][1] == "3")
    time.sleep(2 * STEP)
    nodes = by_role(api, nodes)
    begun = time.time()
    time.sleep(3 * STEP)
    # A day sets up its scenario, yields the number of seconds to record, and then cleans up.
    going = day(*nodes)
    time.sleep(next(going))
    lines = sorted(series(api, nodes, begun, time.time()))
    next(going, None)
    return lines


def write(name, lines):
    """Writes the series under the named test, whose last key must be `input_series`."""
    text = TESTS.read_text()
    head, found, rest = text.partition(f"  - name: {name}\n")
    if not found:
        sys.exit(f"{TESTS.name} has no test of the name {name!r}")
    test, follows, others = rest.partition("  - name: ")
    expected = test.partition("    input_series:\n")[0]
    TESTS.write_text(head + found + expected + "    input_series:\n" + "".join(lines) + follows + others)


DAYS = [
    all_is_well,
    a_node_is_lost_while_it_takes_an_upload,
    only_the_leader_is_left,
    a_node_stands_still_for_a_while,
    the_storage_is_another_one,
    the_storage_fills_up,
    a_certificate_ends_soon,
]


def main():
    wanted = sys.argv[2:]
    nodes = begin()
    api = prometheus(nodes)
    for day in DAYS:
        name = day.__name__.replace("_", " ")
        if not wanted or name in wanted:
            write(name, record(api, nodes, day))
            print(f"recorded: {name}", flush=True)


try:
    main()
finally:
    for process in reversed(processes):
        process.kill()
        process.wait()
    subprocess.run(["umount", "-l", files], check=False)
    shutil.rmtree(work, ignore_errors=True)
