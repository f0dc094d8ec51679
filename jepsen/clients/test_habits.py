"""Tests that the default guards punish guessing, and no habit of a partner or its pipeline."""

import contextlib
import socket

import paramiko
import pytest
from support.ftp_clients import PASSWORD
from support.processes import soon
from test_keys import update

OFTEN = 20
HABITS = {
    "a key scan": "ssh-keyscan $HOST",
    "a look at the login methods": "! ssh -o PreferredAuthentications=none $LOGIN",
    "an unknown host key in batch mode": "! sftp -b - -o UserKnownHostsFile=/dev/null $LOGIN",
    "a script that lacks its key": "! sftp -b - $LOGIN",
    "the same without batch mode, which sends empty passwords": "! sftp $LOGIN",
    "a test of the login": "ssh -i .ssh/partner $LOGIN exit",
    "a browser's anonymous login": "! curl -s ftp://$HOST/",
}


@pytest.mark.parametrize("habit", HABITS)
def test_a_habit_bans_nobody(machine, flotilla, habit):
    machine.run(f"for _ in $(seq {OFTEN}); do {HABITS[habit]}; done", HOST=flotilla.address, LOGIN=flotilla.login)
    assert machine.sftp(flotilla).returncode == 0


@pytest.mark.parametrize("port", [21, 22])
def test_a_port_check_bans_nobody(machine, flotilla, port):
    for number in range(5 * OFTEN):
        with socket.create_connection((flotilla.address, port)) as line:
            assert number % 2 or line.recv(4) in {b"SSH-", b"220 "}
    assert machine.sftp(flotilla).returncode == 0


def test_a_job_outside_its_hours_bans_nobody(machine, flotilla):
    flotilla.cluster.cli("user", "update", flotilla.user, "--access-time", "mon=00:00-00:01")
    machine.run(f"for _ in $(seq 6); do ! curl -s -u {flotilla.user}:$PASSWORD sftp://{flotilla.address}/; done")
    flotilla.cluster.cli("user", "update", flotilla.user, "--access-time", "")
    assert machine.sftp(flotilla).returncode == 0


def test_a_pipeline_opens_many_connections_at_once(machine, flotilla, aside):
    line = f"echo pwd | sftp -b - -i {machine.key} {flotilla.login}"
    assert all("Remote working directory" in one.result() for one in [aside(machine.run, line) for _ in range(32)])


def test_a_login_directly_after_a_logout_is_never_refused(flotilla):
    update(flotilla, max_sessions=1)
    for number in range(60):
        sftp = flotilla.cluster.client(flotilla.user, number // 2 % 2)
        sftp.write("f", b"x")
        sftp.leave()


def test_idle_connections_make_room_on_a_crowded_node(flotilla_with):
    """They go after 30 s. Without a crowd they would stay for 120 s."""
    server = flotilla_with("[sftp]\nstartups_begin = 3\n")
    with contextlib.ExitStack() as stack:
        idle = [stack.enter_context(paramiko.Transport((server.address, 22))) for _ in range(4)]
        for line in idle:
            line.start_client()
        soon(lambda: sum(line.is_active() for line in idle) < 3, 90)


def test_guessing_is_banned(machine, flotilla_with):
    server = flotilla_with()
    for _ in range(4):
        with paramiko.Transport((server.address, 22)) as line:
            pytest.raises(paramiko.AuthenticationException, line.connect, username=server.user, password=PASSWORD[1:])
    soon(lambda: server.cluster.get("logins/held")["addresses"] != [])
    assert machine.sftp(server).returncode != 0


@pytest.mark.parametrize(
    ("command", "printed"),
    [("true", ""), ("exit 0", ""), ("echo it works", "it works\n"), ("uname", "Linux\n"), ("/bin/echo a", "a\n")],
)
def test_a_script_tests_its_login(machine, server, command, printed):
    assert machine.run(f"ssh -i {machine.key} {server.login} {command}") == printed
    assert machine.run(f"ssh -tt -i {machine.key} {server.login} {command}").replace("\r", "") == printed


@pytest.mark.parametrize("command", ["exit 1", "echo $HOME", "true; rm file", "echo a >file", "sftp-server -R"])
def test_what_needs_a_shell_fails(machine, flotilla, command):
    assert machine.attempt(f"ssh -i {machine.key} {flotilla.login} '{command}'").returncode != 0


def test_programs_are_started_by_their_usual_paths(machine, server):
    login = f"-i {machine.key} {server.login}"
    machine.run(f"printf 'C0644 2 one\\na\\n\\0' | ssh {login} /usr/bin/scp -qt .")
    machine.run(f"echo get one | sftp -b - -s /usr/lib/openssh/sftp-server {login}")
    assert (machine.home / "one").read_text() == "a\n"


def test_scp_copies_a_folder_to_a_new_name_that_ends_with_a_slash(machine, server):
    machine.run(f"mkdir tree; cp file tree; for _ in 1 2; do scp -Or -i {machine.key} tree {server.login}:new/; done")
    assert {str(path.relative_to(server.home)) for path in server.home.rglob("file")} == {"new/file", "new/tree/file"}
    assert machine.attempt(f"scp -O -i {machine.key} file {server.login}:missing/").returncode != 0
