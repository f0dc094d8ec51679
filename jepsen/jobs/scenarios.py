"""A job, and what the world does to it."""

import random
from dataclasses import dataclass

from programs import JOBS, RARE_JOBS, Job

EXPORT_BYTES = 640_000
SIZES = {"shorter": 160_000, "equal": EXPORT_BYTES, "longer": 800_000}


@dataclass(frozen=True)
class Scenario:
    name: str
    # The size of the file that has the name at the start: a key of SIZES, or empty.
    old_file: str = ""
    # What happens during the first run: `break`, `silence`, `death`, `overlap`, `collector`, `slow`, or nothing.
    # A `late removal` is a collector that downloads the old file during the run, and removes it after the run.
    trouble: str = ""
    # When it happens: `early` within the first second, `late` after it, or at the `close` after the last byte.
    moment: str = "late"
    # Whether a collector empties the folder before the next run.
    is_emptied: bool = False
    # The size of the next run's export. Without one, only a failed run is repeated.
    new_export: str = ""
    export_bytes: int = EXPORT_BYTES
    # The name of the overlapping job, if it is another one.
    rival_name: str = ""

    @property
    def job(self) -> Job:
        return (JOBS | RARE_JOBS)[self.name]

    @property
    def rival_job(self) -> Job:
        return (JOBS | RARE_JOBS)[self.rival_name or self.name]

    @property
    def is_cut(self) -> bool:
        return self.trouble in ["break", "silence", "death"]


def scenario_of(seed: int) -> Scenario:
    dice = random.Random(seed)
    return Scenario(
        name=list(JOBS)[seed % len(JOBS)],
        old_file=dice.choice(["", "", "", *SIZES]),
        trouble=dice.choice(["", "break", "break", "silence", "silence", "death", "overlap", "collector"]),
        moment=dice.choice(["early", "late", "late", "late", "close"]),
        is_emptied=dice.random() < 0.4,
        new_export=dice.choice(["", "", "", *SIZES]),
    )
