"""Builds the image, and gives each test an empty engine and a folder with a partner's key."""

import os
import shutil

import pytest
from sandbox import REPOSITORY, manual, shell

pytest.register_assert_rewrite("steps")


@pytest.fixture(scope="session")
def tree(tmp_path_factory):
    """A source tree with only `deploy` and the licence, because the manual's commands write keys and backups into it."""
    assert os.getppid() == 1 and "CONTAINERS_STORAGE_CONF" in os.environ, "use run.sh: the tests erase all containers"

    root = tmp_path_factory.mktemp("tree")
    shutil.copytree(REPOSITORY / "deploy", root / "deploy")
    shutil.copy(REPOSITORY / ".dockerignore", root)
    shutil.copy(REPOSITORY / "LICENSE", root)
    shell(manual("The image")[0], root)
    return root


@pytest.fixture(autouse=True)
def operator_folder(tree, tmp_path, monkeypatch):
    shutil.copytree(tree, tmp_path, dirs_exist_ok=True)
    monkeypatch.chdir(tmp_path / "deploy/docker")
    shell("ssh-keygen -q -t ed25519 -N '' -f key")

    yield

    print(shell("podman ps --all --quiet | xargs -r -n 1 podman logs --timestamps --tail 40 2>&1"))
    shell("""podman pod rm --all --force --time 0
        podman rm --all --force --time 0
        podman volume rm --all
        podman network prune --force""")
