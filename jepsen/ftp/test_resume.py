"""Tests REST and APPE in the upload mode `resumable`.

A resumed upload never joins two versions, and never stores a head or a tail alone.
A download beside an unfinished upload is whole, or fails.
"""

import ftplib
import itertools
import os
import subprocess

import pytest
from support.cluster import RESUMABLE
from support.ftp_clients import refused, reset
from support.ftp_cluster import FtpCluster, FtpUser
from support.processes import CommandFailed, run, soon
from support.servers import ok

NEW = os.urandom(300_000)
OLD = {"shorter": os.urandom(200_000), "equal": os.urandom(300_000), "longer": os.urandom(400_000)}
ANY_OLD = ["none", *OLD]


@pytest.fixture
def user_with(user_with):
    return lambda filters=None, **fields: user_with(filters=RESUMABLE | (filters or {}), **fields)


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    file = tmp_path_factory.mktemp("source") / "new"
    file.write_bytes(NEW)
    return file


@pytest.fixture(scope="module")
def modes(tmp_path_factory):
    """A cluster in which each node's index is its `upload_mode`."""
    per_node = {mode: f"sftp.upload_mode = {mode}" for mode in range(3)}
    yield from FtpCluster(tmp_path_factory.mktemp("modes")).serve(per_node=per_node)


@pytest.fixture
def each(aside):
    """Runs a check on all combinations of its arguments at once, because an upload is kept only after a second."""

    def run(check, *choices):
        jobs = {case: aside(check, *case) for case in itertools.product(*choices)}
        for case, error in [(case, job.exception()) for case, job in jobs.items()]:
            if error:
                error.add_note(f"case: {case}")
                raise error

    return run


def stored(user):
    file = user.home / "f"
    return file.read_bytes() if file.exists() else None


def assert_stored(user, content):
    found = stored(user)
    is_right = found == content
    assert is_right, f"broken promise P5: {found and len(found)} wrong bytes, not {content and len(content)}"


def with_old(user, old):
    if old in OLD:
        user.ftp().write("f", OLD[old])
        user.leave()
    return user


def uploads(user):
    return user.cluster.get(f"uploads?username={user.name}")


def send_until_kept(user, send):
    """Sends the start of NEW, until the cluster has noted a length."""
    pieces = (NEW[at : at + 100] for at in range(0, len(NEW), 100))

    def is_kept():
        send(next(pieces))
        return bool(uploads(user))

    soon(is_kept)


def cut(ftp, data):
    reset(data)
    # The reply is 425 if the reset arrives before the server has ended its handshake.
    assert ftp.getmultiline()[:3] in ["425", "426"]


def interrupt(user):
    """Leaves a kept upload of NEW, and returns the session that began it."""
    ftp = user.ftp()
    data = ftp.transfercmd("STOR f")
    send_until_kept(user, data.sendall)
    cut(ftp, data)
    return ftp


def refusal(ftp, *arguments, **options):
    return str(pytest.raises(ftplib.Error, ftp.write, "f", *arguments, **options).value)[:3]


def curl(user, source, node=1):
    """Resumes with SIZE and APPE, and returns the number of bytes sent."""
    return int(user.curl("f", "-C", "-", "-T", source, "-w", "%{size_upload}", node=node))


def lftp(user, source, node=1):
    """Resumes with SIZE, REST and STOR. A refused REST needs the second attempt."""
    user.lftp(f"set net:max-retries 2; set net:reconnect-interval-base 0; put -c {source} -o f", node, timeout=60)


def openssh(user, source):
    user.cluster.sftp(user.name, f"reput {source} f")


def test_a_client_finishes_a_kept_upload_whatever_it_replaces(user_with, source, each):
    def check(resume, old):
        user = with_old(user_with(), old)
        kept = interrupt(user).size("f")
        assert 0 < kept < len(OLD["shorter"])
        assert_stored(user, OLD.get(old))
        # Zeros in the place of the kept bytes expose a client that starts again.
        tail = source.with_name(user.name)
        tail.write_bytes(bytes(kept) + NEW[kept:])
        resume(user, tail)
        assert_stored(user, NEW)

    each(check, [curl, lftp, openssh], ANY_OLD)


def test_ftp_finishes_what_sftp_began(user, source):
    file = with_old(user, "shorter").client().open("f", "w", 0)
    send_until_kept(user, file.write)
    user.leave()
    soon(lambda: not uploads(user)[0]["in_use"])
    assert curl(user, source) < len(NEW)
    assert_stored(user, NEW)


def test_rest_needs_the_exact_length_and_failed_attempts_leave_the_kept_upload(user_with, each):
    def check(old):
        user = with_old(user_with(), old)
        ftp = interrupt(user)
        kept = ftp.size("f")
        for at in [kept - 1, kept + 1, len(OLD["shorter"])]:
            assert refusal(ftp, NEW[at:], at=at) == "554"
        cut(ftp, ftp.transfercmd("APPE f"))
        assert ftp.size("f") == kept
        ftp.voidcmd(f"ALLO {len(NEW)}")
        ftp.write("f", NEW[kept:], at=kept)
        assert_stored(user, NEW)
        user.assert_holds({"f": len(NEW)})

    each(check, ["none", "shorter"])


def test_without_a_kept_upload_appe_creates_or_appends_and_rest_needs_the_end(user, source):
    ftp = user.ftp()
    assert refusal(ftp, b"tail", at=3) == "554"
    assert_stored(user, None)
    ftp.write("f", b"one", "APPE")
    ftp.write("f", b"two", "APPE")
    assert [refusal(ftp, b"tail", at=at) for at in [5, 7]] == ["554"] * 2
    ftp.write("f", b"three", at=6)
    assert_stored(user, b"onetwothree")
    ftp.write("f", NEW[:1000], at=0)
    # Zeros in the place of the stored bytes expose a client that starts again.
    tail = source.with_name(user.name)
    tail.write_bytes(bytes(1000) + NEW[1000:])
    lftp(user, tail)
    assert_stored(user, NEW)


def test_a_device_that_only_appends_goes_on_after_a_cut(user, user_with):
    ftp = user.ftp()
    data = ftp.transfercmd("APPE f")
    data.sendall(b"first reading\n")
    # An upload that begins later is kept, so this one has run long enough.
    interrupt(user_with())
    cut(ftp, data)
    user.ftp(1).write("f", b"second reading\n", "APPE")
    user.curl("f", "--append", "-T", "-", input="third reading\n")
    assert_stored(user, b"second reading\nthird reading\n")


def leave_nothing(user):
    """Cuts an upload over `f` before its first byte."""
    ftp = user.ftp()
    cut(ftp, ftp.transfercmd("STOR f"))


def lftp_by_sftp(user, script):
    ssh = " ".join(["ssh", *user.cluster.ssh_options(1)])
    start = f"set net:max-retries 1; set sftp:connect-program '{ssh}'; open sftp://{user.name}:@127.0.0.1"
    run("lftp", "--norc", "-c", f"{start}; {script}")


def test_a_mirror_keeps_its_copy_beside_an_unfinished_upload(user_with, tmp_path, each):
    def check(unfinished, client):
        user = with_old(user_with(), "shorter")
        copy = tmp_path / user.name
        client(user, f"mirror -e . {copy}")
        unfinished(user)
        client(user, f"mirror -e . {copy}")
        assert (copy / "f").read_bytes() == OLD["shorter"]

    each(check, [leave_nothing, interrupt], [FtpUser.lftp, lftp_by_sftp])


def test_a_download_beside_an_unfinished_upload_is_whole_or_fails(user_with, tmp_path, each):
    downloads = {
        "curl": lambda user, copy: user.curl("f", "-C", "-", "-o", copy),
        "lftp": lambda user, copy: user.lftp(f"get -c f -o {copy}"),
        "lftp by SFTP": lambda user, copy: lftp_by_sftp(user, f"get -c f -o {copy}"),
        "OpenSSH": lambda user, copy: user.cluster.sftp(user.name, f"reget f {copy}"),
    }

    def check(unfinished, client):
        user = with_old(user_with(), "shorter")
        copy = tmp_path / user.name
        # This start of a copy is longer than the kept upload.
        copy.write_bytes(OLD["shorter"][:-10])
        unfinished(user)
        if unfinished is leave_nothing and client != "OpenSSH":
            downloads[client](user, copy)
            assert copy.read_bytes() == OLD["shorter"]
        else:
            pytest.raises(CommandFailed, downloads[client], user, copy)

    each(check, [leave_nothing, interrupt], downloads)


def test_only_clients_that_resume_from_listings_see_the_kept_length_there(user):
    def listed(ftp):
        facts = ftp.sendcmd("MLST f").split("size=")[1].split(";")[0]
        lines = [ftp.read(name, "LIST").split()[4] for name in ["", "f", "f*"]]
        return {int(size) for size in [facts, *lines, dict(ftp.mlsd())["f"]["size"]]}

    with_old(user, "shorter")
    plain, named = user.ftp(1), user.ftp(1)
    named.voidcmd("CLNT FileZilla")
    for unfinished in [leave_nothing, interrupt]:
        unfinished(user)
        kept = plain.size("f") if unfinished is interrupt else 0
        assert (listed(plain), listed(named)) == ({len(OLD["shorter"])}, {kept})
        # A script may take the listed size for its progress, and append in another session.
        assert refusal(user.ftp(), NEW[len(OLD["shorter"]) :], "APPE") == "554"
    named.write("f", NEW[kept:], "APPE")
    assert_stored(user, NEW)


def test_each_client_resumes_a_download(user, tmp_path):
    ftp, copy = user.ftp(), tmp_path / "f"
    ftp.write("f", NEW)
    for at in [len(NEW), 1, None]:
        assert ftp.read("f", at=at) == NEW[at:]
    for resume in [lambda: user.curl("f", "-C", "-", "-o", copy), lambda: user.lftp(f"get -c f -o {copy}")]:
        copy.write_bytes(b"head")
        resume()
        assert copy.read_bytes() == b"head" + NEW[4:]


def test_a_client_starts_again_after_a_cut_before_the_first_byte(user_with, source, each):
    def check(resume, old):
        user = with_old(user_with(), old)
        ftp = user.ftp()
        cut(ftp, ftp.transfercmd("STOR f"))
        assert_stored(user, OLD.get(old))
        resume(user, source)
        assert_stored(user, NEW)

    each(check, [curl, lftp], ANY_OLD)


def test_lftp_retries_by_itself_after_a_kick(cluster, user_with, source, each, request):
    def check(old):
        user = with_old(user_with(), old)
        cluster.cli("user", "update", user.name, "--upload-bandwidth", 20)
        script = f"set net:max-retries 5; set net:reconnect-interval-base 0; put {source} -o f"
        client = subprocess.Popen(cluster.listeners[0]["required"].lftp(user.name, script))
        request.addfinalizer(client.kill)
        soon(lambda: uploads(user)[0])
        (session,) = user.sessions()
        ok(cluster.rest("DELETE", f"connections/{session['connection_id']}"))
        cluster.cli("user", "update", user.name, "--upload-bandwidth", 0)
        assert client.wait(60) == 0
        assert_stored(user, NEW)

    each(check, ANY_OLD)


def test_a_retry_beside_its_old_connection_stores_the_file_or_fails(user_with, source, each):
    def check(resume, old):
        user = with_old(user_with(), old)
        ftp, expected = user.ftp(), NEW
        data = ftp.transfercmd("STOR f")
        data.sendall(NEW[:1000])
        try:
            resume(user, source)
        except CommandFailed:
            expected = OLD[old]
        cut(ftp, data)
        assert_stored(user, expected)

    each(check, [curl, lftp], ANY_OLD)


def test_after_a_failed_replacement_clients_fetch_the_old_file_and_start_again(user_with, source, each):
    def check(resume, old):
        user = with_old(user_with(filters={"max_upload_file_size": 500_000}), old)
        assert refusal(user.ftp(), NEW * 2) == "552"
        copy = source.with_name(user.name)
        if resume is curl:
            user.curl("f", "-o", copy)
        else:
            user.lftp(f"get f -o {copy}")
        assert copy.read_bytes() == OLD[old]
        resume(user, source)
        assert_stored(user, NEW)

    each(check, [curl, lftp], OLD)


def test_a_tail_is_refused_if_the_kept_upload_has_changed_since_size(cluster, user_with, each):
    def deleted(user, _):
        user.ftp().delete("f")

    def removed_by_an_admin(user, _):
        ok(cluster.rest("DELETE", f"uploads/{user.name}/{uploads(user)[0]['id']}"))

    def evicted(user, _):
        user.ftp().write("g", NEW)
        user.ftp().delete("g")

    def replaced(user, kept):
        user.ftp().write("f", bytes(kept))

    def finished(user, kept):
        user.ftp().write("f", NEW[kept:], at=kept)

    def check(change):
        user = user_with(quota_size=len(NEW) if change is evicted else 0)
        kept, appends, restarts, lists = interrupt(user).size("f"), user.ftp(1), user.ftp(1), user.ftp()
        lists.sendcmd("CLNT FileZilla")
        assert appends.size("f") == restarts.size("f") == int(dict(lists.mlsd())["f"]["size"]) == kept
        change(user, kept)
        before = stored(user)
        # A reply of 450 invites the same command again.
        for _ in range(2):
            assert refusal(appends, NEW[kept:], "APPE") in ["450", "554"]
            assert refusal(lists, NEW[kept:], "APPE") in ["450", "554"]
            assert refusal(restarts, NEW[kept:], at=kept) in ["450", "554"]
        assert_stored(user, before)

    each(check, [deleted, removed_by_an_admin, evicted, replaced, finished])


def test_an_interrupted_resume_adds_nothing_and_curl_repeats_it(user, source):
    ftp = user.ftp()
    ftp.write("f", NEW[:1000])
    data = ftp.transfercmd("APPE f")
    data.sendall(NEW[1000:2000])
    user.await_bytes()
    cut(ftp, data)
    assert curl(user, source) == len(NEW) - 1000
    assert_stored(user, NEW)


@pytest.mark.parametrize("resume", [curl, lftp])
def test_mode_0_resumes_in_place_up_to_the_size(resume, modes, source):
    user = with_old(FtpUser(modes, modes.files), "longer")
    ftp = user.ftp(0)
    data = ftp.transfercmd("STOR f")
    data.sendall(b"headless")
    soon(lambda: stored(user) == b"headless")
    cut(ftp, data)
    assert refusal(ftp, b"gap", at=9) == "554"
    ftp.write("f", NEW[4:100], at=4)
    resume(user, source, 0)
    assert_stored(user, b"head" + NEW[4:])
    user.leave()


def test_mode_1_keeps_nothing_and_clients_start_again(modes, source, each):
    def check(resume):
        user = with_old(FtpUser(modes, modes.files), "shorter")
        ftp = user.ftp(1)
        data = ftp.transfercmd("STOR f")
        data.sendall(NEW[:1000])
        # An upload that begins later is kept in mode 2, so this one has run long enough.
        witness = FtpUser(modes, modes.files)
        send_until_kept(witness, witness.ftp(2).transfercmd("STOR f").sendall)
        witness.leave()
        cut(ftp, data)
        assert refusal(ftp, NEW[1000:], "APPE") == refusal(ftp, NEW[999:], at=999) == "554"
        refused(554, ftp.size, "f")
        assert_stored(user, OLD["shorter"])
        resume(user, source, 1)
        assert_stored(user, NEW)
        user.leave()

    each(check, [curl, lftp])


def test_another_node_finishes_the_uploads_of_a_killed_node(modes, source, each):
    users = [with_old(FtpUser(modes, modes.files, filters=RESUMABLE), old) for old in ["none", "equal"]]
    connections = {user: user.ftp(2).transfercmd("STOR f") for user in users}
    each(lambda user: send_until_kept(user, connections[user].sendall), users)
    modes.restart(2)
    for user in users:
        connections[user].close()
        user.leave()
        assert 0 < curl(user, source, 1) < len(NEW)
        assert_stored(user, NEW)
