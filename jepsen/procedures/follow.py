"""The manual's procedures, step by step. Each command and file comes from its page."""

import json
import re
import shutil

from machines import UID
from manual import assert_followed, section, steps
from support.processes import run, soon

CLUSTER = "docs/install-cluster.md"
CONFIG = "/etc/flotilla/flotilla.toml"
DATA = "/var/lib/flotilla/data"
# A share that squashes root gives it no more rights than others have.
SQUASHED = "setpriv --bounding-set -chown,-dac_override,-dac_read_search,-fowner"


def install_package(machine, version=2):
    machine.fetch_package(version)
    machine.run(section(CLUSTER, "1. The package, on each machine").code("apt install"))


def install_one_machine(site):
    machine = site.machines[0]
    install, init, start, _add_user = section("docs/install.md", "One machine").code("flotilla init").splitlines()
    machine.fetch_package(2)
    machine.run(install)
    machine.add_own_settings()
    machine.run(f"{init}\n{start}")


def prepare_node(machine, version=2):
    """Follows steps 1 and 2 of a cluster's installation."""
    install_package(machine, version)
    machine.mount_share("/srv/flotilla")
    machine.run(section(CLUSTER, "1. The package, on each machine").code("chown flotilla:"))

    machine.run(section(CLUSTER, "2. The configuration, on each machine").code("cp "))
    machine.run(f"sed -i 's/10.0.0.1:/{machine.address}:/; s/sftp1/{machine.name}/' {CONFIG}")
    machine.add_own_settings()


def install_cluster(site, version=2):
    first, *others = site.machines
    site.on_all(lambda machine: prepare_node(machine, version))

    making = section(CLUSTER, "3. The first machine makes the cluster")
    first.run(making.code("flotilla init"))
    connect_operator(site)

    joining = section(CLUSTER, "4. The others join, one after the other")
    for machine in others:
        machine.run(joining.code("flotilla join"), administer(site, joining.code("cluster token")))

    site.start_balancer()
    await_three_voters(site)


def connect_operator(site):
    for path in ["admin.token", "identity/ca.pem"]:
        shutil.copy(site.machines[0].file(f"{DATA}/{path}"), site.folder)


def administer(site, command):
    """Runs a command on the operator's machine, after the manual's first commands there."""
    export, status = section(CLUSTER, "3. The first machine makes the cluster").code("export ").splitlines()
    return site.operate(f"{export}\n{status} >&2\n{command}")


def await_three_voters(site):
    def voters():
        nodes = site.machines[0].ask("cluster status")["nodes"]
        return [node["name"] for node in nodes if node["role"] in ["leader", "voter"] and node["answers"]]

    soon(lambda: sorted(voters()) == [machine.name for machine in site.machines])
    site.await_balanced(site.machines)


def grow(site, work):
    first, *others = site.machines
    all_steps = steps(CLUSTER, "Grow from one machine to three")
    copy, rename, address, install, join, repeat, balance = all_steps

    copy.says("Stop the node.", "at `/mnt`", "The user `flotilla` must [own it]")
    first.run("systemctl stop flotilla")
    work.check_that_jobs_wait()
    first.mount_share("/mnt")
    shutil.chown(site.share, UID, UID)
    first.run(f"{SQUASHED} {copy.code('cp -a')}")

    rename.says("Rename `/srv/flotilla`", "Mount the share at that path, on all three machines.")
    first.run("mv /srv/flotilla /srv/flotilla.old")
    site.on_all(lambda machine: machine.mount_share("/srv/flotilla"))
    work.storage = site.share

    address.says(f"to `{CONFIG}`, and start the node")
    first.write(CONFIG, first.file(CONFIG).read_text() + address.code("[peers]"))
    first.run("systemctl start flotilla")

    install.says("Install the package", "Copy `/etc/flotilla` there with its owners", "write that machine's address")
    repeat.says("Repeat steps 4 and 5")
    site.on_all(install_package, others)
    for machine in others:
        run("cp", "-a", first.file("/etc/flotilla"), machine.file("/etc"))
        machine.run(f"sed -i s/{first.address}:/{machine.address}:/ {CONFIG}")
        machine.run(join.code("flotilla join"), first.run(join.code("cluster token")))

    balance.says("restart one node at a time")
    site.start_balancer()
    for machine in [*others, first]:
        machine.write(balance.code("balancer.toml"), balance.code("sftp.listen"))
        machine.run("systemctl restart flotilla")

    assert_followed(*all_steps)
    await_three_voters(site)


def reach_admin_listeners(site):
    """Asks for the metrics at Prometheus' targets, and for the status through the balancer."""
    connect_operator(site)
    scraping = section("docs/metrics.md", "Scraping")
    administer(site, scraping.code("token add").replace("flotilla", "flotilla --token-file admin.token", 1))

    curl = 'curl -sS --fail --noproxy "*" --cacert ca.pem -H "Authorization: Bearer $(cat flotilla.token)"'
    targets = re.findall(r'"([\d.]+:\d+)"', scraping.code("targets:"))
    assert len(targets) == 3
    for target in targets:
        assert "flotilla_build_info" in site.operate(f"{curl} https://{target}/metrics")

    # The balancer takes the nodes in turn.
    endpoint = section("docs/operate.md", "Admins behind a proxy").code(":8443")
    options = f"--endpoint https://{endpoint} --ca-file ca.pem --token-file admin.token"
    for _ in site.machines:
        site.operate(f"ip netns exec balancer flotilla {options} cluster status")


def replace(site, work, lost):
    """Loses a machine with its disk, and sets up another at its address."""
    survivor = site.machines[0]
    lost.lose()

    replacing = section("docs/cluster.md", "Replace a lost disk or machine")
    replacing.says("then join with an empty data folder")
    soon(lambda: survivor.run("flotilla user update partner --description 'a quorum answers'"))
    survivor.run(replacing.code("cluster remove N").replace(" N", f" {lost.number}"))
    work.check_that_jobs_wait()

    lost.boot()
    prepare_node(lost)
    token, join, start = steps("docs/cluster.md", "Add a node")
    lost.write("/root/token", survivor.run(token.code("cluster token")))
    lost.run("chmod 600 token; " + join.code("--join-token-file").replace("FILE", "token"))
    start.says("Start the node.")
    lost.run("systemctl enable --now flotilla")

    assert_followed(replacing, token, start)
    await_three_voters(site)


def save_backup(site):
    """Returns the backup's name."""
    administer(site, section("docs/backup.md", "Save").code("backup save"))
    key = section("docs/backup.md", "What is in it").code("identity/cluster.key")
    shutil.copy(site.machines[0].file(key), site.folder)

    (backup,) = site.folder.glob("*.backup")
    return backup.name


def inspect_backup(site, backup):
    site.operate(section("docs/backup.md", "Inspect").code("backup inspect").replace("FILE", backup))


def restore(site, work, backup):
    """Loses all machines, and follows the restore until its node serves. Returns the steps that are left."""
    first = site.machines[0]
    stop, configure, unpack, unmark, start, trust, *left = steps("docs/backup.md", "Restore")

    stop.says("Stop what is left of the old cluster")
    site.on_all(lambda machine: machine.lose())
    work.check_that_jobs_wait()

    configure.says("Write the first node's configuration.", "Mount the storages.")
    first.boot()
    prepare_node(first)

    for name in [backup, "backup.key", "cluster.key"]:
        shutil.copy(site.folder / name, first.file("/root"))
    first.run(unpack.code("backup restore").replace("FILE", backup).replace(" K ", " backup.key ").replace("OLD/", ""))

    unmark.says("from each storage", "as the user `flotilla`")
    first.run(f"{SQUASHED} runuser -u flotilla -- rm /srv/flotilla/{unmark.code('/marker')}")

    start.says("Start the node.")
    first.run("systemctl enable --now flotilla")

    trust.says("to admins")
    shutil.copy(first.file(f"{DATA}/{trust.code('ca.pem')}"), site.folder)
    administer(site, "")

    assert_followed(stop, configure, unpack, unmark, start, trust)
    site.await_balanced([first])
    return left


def release_automation(machine, work, name):
    after = section("docs/automations.md", "After a restore")

    def command(part):
        return after.code(part).partition("#")[0].replace("orders", name)

    queued = json.loads(machine.run(command("automation run") + " -o json"))

    after.says("dismiss the job of each file that the recipient already has")
    search = command("events")
    dismiss = command("automation dismiss")
    for path in [file["path"] for file in queued["files"] if work.has_delivered(file["path"])]:
        assert path in str(queued["warnings"])
        (found,) = (one for one in json.loads(machine.run(f"{search} -o json")) if one["details"]["path"] == path)
        machine.run(dismiss.replace("4711", str(found["number"])))

    machine.run(command("automation update"))
    machine.run(command("automation show"))
    assert_followed(after)

    after.says("resend or dismiss what is left")
    resend = section("docs/automations.md", "When something does not happen").code("automation resend")
    machine.run(resend.replace("orders", name))


def upgrade(site, work):
    all_steps = steps("docs/upgrade.md", "Upgrade")
    check, install, start, repeat = all_steps

    site.machines[0].run(check.code("cluster status"))
    check.says("Save a [backup]")
    save_backup(site)

    repeat.says("Upgrade the leader last")
    leader = site.machines[0].ask("cluster status")["leader"]
    for machine in sorted(site.machines, key=lambda machine: machine.number == leader):
        machine.fetch_package(2, "NEW")
        machine.run(install.code("apt install"))
        machine.run(start.code("systemctl start"))
        machine.run(start.code("systemctl status") + " --no-pager")

    work.check_that_jobs_wait()
    assert_followed(*all_steps)
    await_three_voters(site)
