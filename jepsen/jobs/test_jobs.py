"""Runs partners' jobs with real programs, and judges them by their exit codes and the files that arrive."""

import itertools
import os
from collections import Counter
from pathlib import Path

import pytest
from exceptions import CHOSEN_MODES, KNOWN_FAULTS, MODES, explanations, has_one_later_block
from outcome import HALF_FILE, WRONG_SUCCESS, content_of
from play import THREADS, play_all
from programs import JOBS
from scenarios import Scenario, scenario_of
from sites import DEFAULT_MODE
from support.proxy import Proxy, unreliably

FIRST_SEED = int(os.environ.get("FLOTILLA_SEED", "1"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("FLOTILLA_SEEDS", len(JOBS))))
STORAGES = ["folder", "encrypted", "s3"]
STORES = ["s3", "like_aws", "minio", "ceph_s3", "azure", "swift", "ceph_swift", "tahoe"]


def on_storages(in_gate):
    """Runs a test on each storage. Those that are not `in_gate` run only with `-m long`, to keep the gate short."""
    storages = [pytest.param(name, marks=[] if name in in_gate else [pytest.mark.long]) for name in STORAGES]
    return pytest.mark.parametrize("storage", storages)


def assert_none(outcomes):
    if text := "\n".join(map(str, outcomes)):
        pytest.fail(text, pytrace=False)


def assert_stored(outcomes):
    assert_none(one for one in outcomes if one.faults() or one.runs[-1].code != 0)


def is_stuck(outcome):
    """Whether a job that sends whole files has failed to the end. A server that refuses all has no wrong success."""
    return outcome.scenario.job.task in ["put", "temporary"] and all(run.code != 0 for run in outcome.runs)


def assert_only_known_faults(label, site, seeds, threads=THREADS):
    outcomes = play_all(site, [scenario_of(seed) for seed in seeds], threads)

    counts = Counter(kind for one in outcomes for kind, _ in one.faults())
    faults = f"{counts[WRONG_SUCCESS]} wrong successes, {counts[HALF_FILE]} incomplete files"
    print(f"{label}: {len(outcomes)} jobs, {faults}")
    for row, count in Counter(known.row() for one in outcomes for known in explanations(one) if known).items():
        print(f"{count:5} {row}")
    assert_none(one for one in outcomes if None in explanations(one) or is_stuck(one))


def behind_faults(cluster, store):
    proxy = Proxy(store.url)
    proxy.usual = unreliably
    return cluster.site(DEFAULT_MODE, store, proxy.url)


@pytest.mark.parametrize("storage", STORAGES)
def test_seeded_jobs_in_the_default_mode_have_only_the_known_faults(site_for, storage):
    assert_only_known_faults(f"default, {storage}", site_for(DEFAULT_MODE, storage), SEEDS)


@pytest.mark.parametrize("mode", [*CHOSEN_MODES, "sshd"])
def test_seeded_jobs_have_only_the_known_faults(site_for, mode):
    assert_only_known_faults(mode, site_for(mode), SEEDS)


@pytest.mark.long
@pytest.mark.parametrize("name", STORES)
def test_a_store_with_passing_faults_adds_none(request, cluster, name):
    # These two servers are slow. With more jobs, a rename outlasts lftp's timeout after a silence.
    threads = 4 if name in ["swift", "tahoe"] else THREADS

    assert_only_known_faults(name, behind_faults(cluster, request.getfixturevalue(name)), SEEDS[:100], threads)


@pytest.mark.long
def test_a_slow_client_loses_nothing_on_any_store(request, cluster, aside):
    sites = [behind_faults(cluster, request.getfixturevalue(name)) for name in STORES if name != "tahoe"]
    # The proxy waits for a whole body, and so would hide the gateway's timeout.
    sites.append(cluster.site(DEFAULT_MODE, request.getfixturevalue("tahoe")))
    slow = Scenario("curl put", trouble="slow", export_bytes=17 << 20)

    plays = [aside(play_all, site, [slow]) for site in sites]

    assert_none(one for play in plays for one in play.result() if one.faults() or one.runs[0].code != 0)


def test_the_default_mode_joins_no_new_export_to_an_interrupted_one(site_for):
    scenarios = [
        Scenario(name, trouble="break", is_emptied=True, new_export=size)
        for name in ["curl resume", "paramiko resume"]
        for size in ["shorter", "longer"]
    ]

    assert_stored(play_all(site_for(DEFAULT_MODE), scenarios))


@on_storages(in_gate=["folder"])
def test_a_collector_removes_no_bytes_that_it_has_not_got(site_for, storage):
    scenarios = [
        Scenario(name, old_file="equal", trouble=trouble, moment="early")
        for name in ["sftp put", "sftp temporary", "curl append"]
        for trouble in ["collector", "late removal"]
    ]

    assert_stored(play_all(site_for(DEFAULT_MODE, storage), scenarios))


@pytest.mark.parametrize(("mode", "name"), [(DEFAULT_MODE, "paramiko unclosed"), ("direct", "paramiko abandoned")])
def test_a_file_that_is_never_closed_is_stored(site_for, mode, name):
    scenarios = [Scenario(name, old_file=size) for size in ["", "equal"]]

    assert_stored(play_all(site_for(mode), scenarios))


def test_a_script_that_leaves_like_a_killed_one_keeps_the_old_file(site_for):
    (outcome,) = play_all(site_for(DEFAULT_MODE), [Scenario("paramiko abandoned", old_file="equal")])

    assert outcome.runs[0].files == outcome.contents[:1]
    assert None not in explanations(outcome)


def test_a_retry_after_a_silent_loss_stores_its_file_or_fails(site_for):
    scenarios = [
        Scenario(name, old_file=size, trouble="silence")
        for name in ["scp reput", "sftp reput", "lftp put"]
        for size in ["shorter", "equal"]
    ]

    outcomes = play_all(site_for("resumable"), scenarios)

    failed_retries = [one for one in outcomes if one.scenario.name == "lftp put" and one.runs[0].code != 0]
    assert_none(one for one in outcomes if one.faults() or one in failed_retries)
    assert_stored(one for one in outcomes if one.scenario.name == "sftp reput")


@on_storages(in_gate=["encrypted", "s3"])
def test_overlapping_appends_lose_no_record(site_for, storage):
    scenarios = [
        Scenario(name, old_file=size, trouble="overlap", moment="close")
        for name in ["curl append", "paramiko append"]
        for size in ["", "shorter"]
    ]

    assert_stored(play_all(site_for(DEFAULT_MODE, storage), scenarios))


@on_storages(in_gate=["folder", "encrypted"])
def test_an_append_at_an_offset_costs_no_other_append_its_record(site_for, storage):
    scenarios = [
        Scenario(name, old_file=size, trouble="overlap", moment="close", rival_name=rival_name)
        for name, rival_name in itertools.product(["paramiko append", "offsets append"], repeat=2)
        for size in ["", "shorter"]
    ]

    outcomes = play_all(site_for(DEFAULT_MODE, storage), scenarios)

    assert_none(one for one in outcomes if one.faults() or all(run.code != 0 for run in one.runs))


@pytest.mark.parametrize("mode", [*MODES, "sshd"])
def test_jobs_without_trunc_store_no_zeros_and_can_send_again(site_for, mode):
    scenarios = [
        Scenario(name, trouble="break", moment=moment)
        for name in ["offsets resume", "offsets put"]
        for moment in ["early", "late"]
    ]

    outcomes = play_all(site_for(mode), scenarios)

    assert_none(one for one in outcomes if None in explanations(one) or is_stuck(one))


@pytest.mark.parametrize("mode", [DEFAULT_MODE, "resumable"])
def test_jobs_on_one_connection_mix_no_files(site_for, mode):
    scenarios = [
        Scenario("slow multiplexed put", old_file=size, trouble="overlap", rival_name="multiplexed put")
        for size in ["", "equal"]
    ]

    assert_stored(play_all(site_for(mode), scenarios))


def test_only_lftps_own_damage_is_excused():
    export = content_of("a", 160)

    assert has_one_later_block(export[:16] + export[96:128] + export[48:], export)
    for other in [bytes(32), content_of("o", 32), export[:32], export[128:144] + export[112:128]]:
        assert not has_one_later_block(export[:64] + other + export[96:], export)
    assert not has_one_later_block(export[:16] + export[96:], export)


def test_the_manual_lists_the_known_faults():
    lines = (Path(__file__).parents[2] / "docs/limits.md").read_text().splitlines()

    rows = [line for line in lines if line.startswith((f"| {WRONG_SUCCESS} |", f"| {HALF_FILE} |"))]

    assert rows == [known.row() for known in KNOWN_FAULTS]
