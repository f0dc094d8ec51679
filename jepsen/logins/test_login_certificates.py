"""SSH user certificates and their revocation."""

import json
import uuid
from pathlib import Path

import pytest
from support.directories import Hooks, whole
from support.ftp_cluster import FtpCluster, FtpUser
from support.logins import CUT, TWO_STEPS, Console, Steps, new_admin, openssh, putty, reasons
from support.processes import CommandFailed, run
from support.servers import ok

ALLOWED, KEYS_ONLY = {"allow_certificates": True}, "PreferredAuthentications=publickey"


def new_key(folder, kind="ed25519"):
    key = folder / uuid.uuid4().hex
    run("ssh-keygen", "-q", "-N", "", "-f", key, "-t", *kind.split())
    return key


def signed(authority, *words):
    """Returns a new key with a certificate beside it."""
    key = new_key(authority.parent)
    run("ssh-keygen", "-s", authority, "-I", "test", *words, f"{key}.pub")
    return key


@pytest.fixture
def authority(cluster, tmp_path):
    key = new_key(tmp_path, "rsa -b 2048")
    cluster.cli("authority", "add", key.name, "--key-file", f"{key}.pub")
    return key


def test_a_certificate_logs_in_the_principals_who_allow_it(user_with, authority):
    two_steps = user_with(filters=ALLOWED | {"denied_login_methods": TWO_STEPS})
    user, other = user_with(filters=ALLOWED), user_with()
    names = f"{other.name},{user.name},{two_steps.name}"
    key = signed(authority, "-n", names, "-O", "source-address=192.0.2.0/24,127.0.0.1")
    assert [openssh(one, KEYS_ONLY, key=key) for one in [user, other, two_steps]] == [True, False, False]
    assert openssh(two_steps, key=key)
    assert putty(user, "-cert", f"{key}-cert.pub", key=key)
    assert openssh(user, KEYS_ONLY), "the user's own key still works"
    guesses = [line for line in user.cluster.log() if line.get("sender") == "connection_failed"]
    assert user.name not in str(guesses)


def test_a_certificate_must_meet_all_its_terms(user_with, authority, tmp_path):
    user = user_with(filters=ALLOWED)
    own = ["-n", user.name]
    for key, reason in [
        (new_key(tmp_path), "none of the user's"),
        (signed(authority), "principals"),
        (signed(new_key(tmp_path), *own), "is unknown"),
        (signed(authority, "-n", f"*,{user.name.upper()}"), "principals"),
        (signed(authority, *own, "-t", "ssh-rsa"), "SHA-1"),
        (signed(authority, *own, "-O", "source-address=192.0.2.0/24"), "source-address"),
        (signed(authority, *own, "-O", "force-command=true"), "force-command"),
        (signed(authority, *own, "-V", "-2d:-1d"), "the certificate is expired"),
        (signed(authority, *own, "-V", "+1d:+2d"), ""),
        (signed(authority, *own, "-h"), ""),
    ]:
        assert not openssh(user, KEYS_ONLY, key=key)
        assert reason in reasons(user)


def test_an_offer_does_not_tell_who_allows_certificates(cluster, user_with, authority, tmp_path):
    def is_invited(name, key):
        """Offers a key or a certificate whose private half the client lacks."""
        options = ["-v", "-F", "/dev/null", "-oIdentityAgent=none", "-oIdentitiesOnly=yes", "-oBatchMode=yes"]
        options += ["-oStrictHostKeyChecking=no", "-oUserKnownHostsFile=/dev/null", "-p", cluster.ports[0], "-i", key]
        failure = pytest.raises(CommandFailed, run, "ssh", *options, f"{name}@127.0.0.1")
        return "Server accepts key" in str(failure.value)

    keys = [new_key(tmp_path), signed(new_key(tmp_path), "-n", "any"), signed(authority, "-n", "any")]
    offers = [f"{keys[0]}.pub", f"{keys[1]}-cert.pub", f"{keys[2]}-cert.pub"]
    for key in keys:
        key.unlink()

    for name in [user_with(filters=ALLOWED).name, user_with().name, "nobody"]:
        assert [is_invited(name, offer) for offer in offers] == [False, False, True]


def test_revocations_end_their_sessions_on_every_node_before_the_answer(cluster, user_with, authority):
    user = user_with(filters=ALLOWED)
    keys = [signed(authority, "-n", user.name, "-z", serial) for serial in range(3)]
    by_own_key, clients = user.client(), []
    for node, key in enumerate(keys):
        (line := Steps(user, node)).key(key)
        clients.append(line.open_sftp_client())
    fingerprint = run("ssh-keygen", "-lf", f"{keys[1]}.pub").split()[1]
    changes = [["revoke", authority.name, "0"], ["revoke", authority.name, fingerprint], ["remove", authority.name]]
    for client, key, change in zip(clients, keys, changes, strict=True):
        client.listdir()
        cluster.cli("authority", *change)
        pytest.raises(CUT, client.listdir)
        assert not openssh(user, KEYS_ONLY, key=key)
    by_own_key.listdir()


def test_revoking_the_authoritys_own_key_revokes_all_its_certificates(cluster, user_with, authority, tmp_path):
    user, other = user_with(filters=ALLOWED), new_key(tmp_path)
    key, fingerprint = signed(authority, "-n", user.name), run("ssh-keygen", "-lf", f"{authority}.pub").split()[1]
    (line := Steps(user, 1)).key(key)
    client = line.open_sftp_client()
    cluster.cli("authority", "add", other.name, "--key-file", f"{other}.pub")
    pytest.raises(CommandFailed, cluster.cli, "authority", "revoke", other.name, fingerprint).match(authority.name)
    cluster.cli("authority", "revoke", authority.name, fingerprint)
    pytest.raises(CUT, client.listdir)
    assert not openssh(user, KEYS_ONLY, key=key)
    assert f"{fingerprint} is revoked" in reasons(user)


def test_a_hook_can_refuse_a_valid_certificate_and_admits_no_other(tmp_path):
    hooks, authority = Hooks(), new_key(tmp_path)
    section = f"[[directory]]\nname = 'auth'\nkind = 'external-auth'\nhook = '{hooks.url}/auth'\n"
    section += f"home_below = '{tmp_path}/files'\n"

    for cluster in FtpCluster(tmp_path).serve(section, nodes=1):
        cluster.cli("authority", "add", "ours", "--key-file", f"{authority}.pub")
        user = FtpUser(cluster, cluster.files, filters=ALLOWED | {"checked_by": "auth"})
        key, forged = (signed(signer, "-n", user.name) for signer in [authority, new_key(tmp_path)])
        certificate = " ".join(Path(f"{key}-cert.pub").read_text().split()[:2])

        accepted = whole(user.name, home_dir=str(user.home), filters=ALLOWED)
        hooks.answers["auth", user.name] = lambda asked, yes=accepted: yes if "-cert-" in asked["public_key"] else 403
        assert openssh(user, KEYS_ONLY, key=key) and not openssh(user, KEYS_ONLY, key=forged)
        assert f"{certificate}\n" in [asked["public_key"] for asked in hooks.asked["auth", user.name]]

        hooks.answers["auth", user.name] = lambda _: 403
        assert not openssh(user, KEYS_ONLY, key=key)


def test_the_console_manages_authorities(cluster, tmp_path):
    console, key, path = Console(cluster, new_admin(cluster)), new_key(tmp_path), "logins/authorities"

    def submit(action="", **fields):
        status = console.submit(console.page(path), path + action, authority=key.name, confirmed="yes", **fields)
        listed = json.loads(cluster.cli("authority", "list"))
        return status.status_code, [one["revoked"] for one in listed if one["name"] == key.name]

    ok(console.log_in())
    pytest.raises(CommandFailed, cluster.cli, "authority", "add", "private", "--key-file", key).match("public key")
    assert submit(name=key.name, public_key="nonsense") == (400, [])
    assert submit(name=key.name, public_key=Path(f"{key}.pub").read_text()) == (200, [[]])
    assert submit("/revoke", certificates="7 seven") == (400, [[]])
    assert submit("/revoke", certificates="8\n7") == (200, [["7", "8"]])
    assert submit("/remove") == (200, [])
