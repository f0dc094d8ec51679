"""The image alone, as the manual's one node."""

import os
import subprocess
from pathlib import Path

import pytest
from sandbox import manual, shell, until
from steps import SFTP, add_partner, inspect, sftp, until_logged, until_ready, uploads_leave_no_zombies, write_hook


def start(options=""):
    shell(manual("One node")[0].replace("docker run", f"docker run {options}"))
    until_ready("flotilla")


@pytest.fixture
def node():
    write_hook(Path("conf.d"))
    start("--volume $PWD/conf.d:/etc/flotilla/conf.d:ro")
    add_partner(manual("One node")[1])


def test_a_new_container_has_the_users_files_and_host_key_of_the_old_one():
    start()
    add_partner(manual("One node")[1])
    sftp("put key.pub")

    shell("docker stop flotilla; docker rm flotilla")
    start()

    sftp("get key.pub copy")
    shell("cmp key.pub copy")


def test_the_image_has_its_licence_and_those_of_its_libraries():
    read = "docker run --rm --entrypoint cat flotilla:latest /usr/share/doc/flotilla"

    assert "Apache License" in shell(f"{read}/LICENSE")
    assert "\nrussh " in shell(f"{read}/THIRD-PARTY.txt")


def test_background_jobs_of_hooks_leave_no_zombies(node):
    uploads_leave_no_zombies("flotilla")


def test_sighup_reloads(node):
    Path("conf.d/limit.toml").write_text("[sftp]\nmax_connections = 77\n")

    shell("docker kill --signal HUP flotilla")

    until_logged("flotilla", "sftp.max_connections")
    assert inspect("flotilla", "RestartCount") == "0"


def test_sigterm_lets_an_upload_finish(node):
    files = shell("podman volume inspect --format '{{.Mountpoint}}' flotilla-files").strip()
    Path("large").write_bytes(os.urandom(2_000_000))

    with subprocess.Popen(f"echo put large | {SFTP} -l 2000 partner@127.0.0.1", shell=True) as upload:
        until("the upload has begun", lambda: shell(f"find {files} -type f -size +30k"))
        assert upload.poll() is None
        shell("docker stop flotilla")

    assert upload.returncode == 0
    assert inspect("flotilla", "State.ExitCode") == "0"
    until_logged("flotilla", "drained")
    shell(f"cmp large {files}/partner/large")


def test_sigterm_ends_the_wait_for_a_token():
    shell("docker run --detach --name flotilla --env FLOTILLA_JOIN_TOKEN_FILE=/join/token flotilla:latest")
    until_logged("flotilla", "waiting for a join token")

    shell("docker stop flotilla")

    assert inspect("flotilla", "State.ExitCode") == "143"
