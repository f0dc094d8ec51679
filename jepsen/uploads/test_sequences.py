"""Compares seeded and written sequences on real nodes with OpenSSH and vsftpd."""

import os
from pathlib import Path

import pytest
from sequences import Generator
from shrink import shrink
from steps import STORAGES, Case

FIRST_SEED = int(os.environ.get("FLOTILLA_SEED", "1"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("FLOTILLA_SEEDS", "15")))
BATCHES = [SEEDS[start : start + 100] for start in range(0, len(SEEDS), 100)]


def report(case, violation):
    return f"{violation}\nto replay: FLOTILLA_REPLAY='{case}' make test-uploads ARGS='-k written'\n"


@pytest.mark.parametrize("storage", STORAGES)
@pytest.mark.parametrize("seeds", BATCHES, ids=lambda seeds: str(seeds.start))
def test_seeded_sequences_match_the_reference(check, storage, seeds):
    cases = [Generator(storage, seed).case() for seed in seeds]

    failures = [(seed, case, found) for seed, case, found in zip(seeds, cases, check(cases), strict=True) if found]

    if failures:
        print(*(f"seed {seed}: {found.kind}" for seed, _, found in failures), sep="\n")
        seed, case, found = min(failures, key=lambda failure: len(failure[2].events))
        pytest.fail(f"seed {seed}, shrunk: {report(*shrink(case, found, check))}", pytrace=False)


def test_written_sequences_match_the_reference(check):
    text = os.environ.get("FLOTILLA_REPLAY") or Path(__file__).with_name("regressions.txt").read_text()
    cases = [Case.parse(line) for line in text.splitlines() if line and not line.startswith("#")]

    reports = [report(case, found) for case, found in zip(cases, check(cases), strict=True) if found]

    if reports:
        pytest.fail("\n".join(reports), pytrace=False)
