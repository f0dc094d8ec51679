"""One Kubernetes cluster for all tests, and a namespace with a bucket for each installation."""

import os
import shutil
import subprocess
import uuid
from contextlib import contextmanager
from pathlib import Path

import pytest
from operator_desk import BED, REPOSITORY, STORE, STORE_KEY, STORE_SECRET, Operator
from support.processes import TOOLS, run

FOLDER = TOOLS / "kubernetes"
os.environ["TB_DIR"] = str(FOLDER)


@pytest.fixture(scope="session")
def bed():
    run(BED, "stop")
    for old in ["state", "log"]:
        shutil.rmtree(FOLDER / old, ignore_errors=True)

    try:
        run(BED, "start")
        run(BED, "image", os.environ["FLOTILLA_BIN"], "latest")

        # The store keeps its data on the operator's machine, and ends with it.
        settings = [f"MINIO_ROOT_USER={STORE_KEY}", f"MINIO_ROOT_PASSWORD={STORE_SECRET}", "MINIO_UPDATE=off"]
        server = [shutil.which("minio"), "server", "--address", STORE, FOLDER / "state/store"]
        with open(FOLDER / "log/store.log", "w") as log:
            store = subprocess.Popen([BED, "run", "env", *settings, *server], stdout=log, stderr=log)
        yield
    finally:
        run(BED, "stop")
    store.wait()


@pytest.fixture(scope="session")
def released(bed, tmp_path_factory):
    """Builds the last release's image, and returns the folder of its chart."""
    source = tmp_path_factory.mktemp("released")
    run("git", "-C", REPOSITORY, "archive", "--output", source / "deploy.tar", os.environ["RELEASED"], "deploy")
    run("tar", "-xf", "deploy.tar", cwd=source)

    run(BED, "image", os.environ["RELEASED_BIN"], "released", env=os.environ | {"K8S_SOURCE": str(source)})
    return source / "deploy/helm/flotilla"


@contextmanager
def new_namespace(folder: Path):
    operator = Operator(folder, "test-" + uuid.uuid4().hex[:8])
    try:
        yield operator
    finally:
        operator.save_logs(FOLDER / "log" / f"{operator.namespace}.log")
        operator.run(f"""kubectl delete statefulset --all
            kubectl delete pods --all --grace-period=1
            kubectl delete namespace {operator.namespace} --wait=false""")


@pytest.fixture
def operator(bed, tmp_path):
    with new_namespace(tmp_path) as operator:
        yield operator


@pytest.fixture(scope="module")
def installed(bed, tmp_path_factory):
    """The manual's first example. Each test leaves it with three voters."""
    with new_namespace(tmp_path_factory.mktemp("installed")) as operator:
        operator.install_on_bucket()
        yield operator
