"""Runs scenarios with real programs, many at once, and records what happens. It checks nothing."""

# mypy: disable-error-code="import-not-found, import-untyped"
import contextlib
import os
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from line import Line
from outcome import Outcome, Run, content_of
from programs import NAME
from scenarios import SIZES, Scenario
from sites import Site
from support.processes import soon

# An account keeps only 16 parts.
THREADS = 16
# A node keeps an upload that has run for a second. The server may also let an overlapping job wait.
PAUSE_SECONDS = 2
# A Tahoe-LAFS gateway ends a request after 60 silent seconds.
SLOW_SECONDS = 75
RUN_SECONDS = 90
# The reasons for which a node may refuse the collector's `rm`.
REFUSALS = ["has changed since this session downloaded it", "being written"]


def play_all(site: Site, scenarios: list[Scenario], threads: int = THREADS) -> list[Outcome]:
    """One death of the server serves many scenarios."""
    dying = [one for one in scenarios if one.trouble == "death"]
    others = [one for one in scenarios if one.trouble != "death"]

    with ThreadPoolExecutor(threads) as pool:
        outcomes = list(pool.map(partial(play, site, site.kill), others))
        for start in range(0, len(dying), threads):
            batch = dying[start : start + threads]
            death = threading.Barrier(len(batch), site.kill, timeout=2 * RUN_SECONDS)
            outcomes += pool.map(partial(play, site, death.wait), batch)
    return outcomes


def play(site: Site, await_death: Callable[[], object], scenario: Scenario) -> Outcome:
    with tempfile.TemporaryDirectory() as local, contextlib.closing(Play(site, scenario, Path(local))) as one:
        one.first_run(await_death)
        if scenario.is_emptied:
            one.collect()
        one.next_run()
        return one.outcome


@dataclass
class Started:
    export: Path
    has_met_file: bool
    process: subprocess.Popen[bytes]


class Play:
    def __init__(self, site: Site, scenario: Scenario, local: Path) -> None:
        self.site = site
        self.scenario = scenario
        self.local = local
        self.outcome = Outcome(scenario, site.mode)

        self.folder = f"{site.root}/{local.name}"
        self.target = f"{self.folder}/{NAME}"
        self.reader = site.log_in_reader()
        self.reader.mkdir(self.folder)
        if scenario.old_file:
            self.reader.write(self.target, self.make_export("o", SIZES[scenario.old_file]).read_bytes())
        self.export = self.make_export("a", scenario.export_bytes)

        port = site.dying_port if scenario.trouble == "death" else site.balancer_port
        holds_close = scenario.moment == "close"
        self.line = Line(port, scenario.export_bytes if holds_close else scenario.export_bytes // 2, holds_close)

    def close(self) -> None:
        self.line.close()
        self.reader.leave()

    def make_export(self, letter: str, size: int) -> Path:
        self.outcome.contents.append(content_of(letter, size))
        file = self.local / letter
        file.write_bytes(self.outcome.contents[-1])

        # rclone skips a file of the same size and time.
        modified = time.time() - 3600 + 600 * len(self.outcome.contents)
        os.utime(file, (modified, modified))
        return file

    def first_run(self, await_death: Callable[[], object]) -> None:
        job = self.scenario.job
        running = [self.start(job.command, self.export)]
        while running[0].process.poll() is None and not self.line.is_held.wait(0.05):
            pass
        if self.scenario.trouble and self.scenario.moment != "early":
            time.sleep(PAUSE_SECONDS)

        self.line.server_port = self.site.balancer_port
        match self.scenario.trouble:
            case "break":
                self.line.cut()
            case "silence":
                self.line.silence(tells_client=job.program != "lftp")
            case "death":
                await_death()
                self.line.cut()
            case "collector":
                self.collect()
            case "late removal":
                self.download()
            case "slow":
                self.line.slow_until = time.monotonic() + SLOW_SECONDS
            case "overlap":
                export = self.make_export("b", self.scenario.export_bytes)
                running.append(self.start(self.scenario.rival_job.command, export))
                with contextlib.suppress(subprocess.TimeoutExpired):
                    running[1].process.wait(2 * PAUSE_SECONDS)

        self.line.release()
        if self.scenario.trouble == "late removal":
            self.await_end(running)
            self.remove_download()
        self.finish(running)

    def next_run(self) -> None:
        job = self.scenario.job
        if self.scenario.new_export:
            self.finish([self.start(job.command, self.make_export("n", SIZES[self.scenario.new_export]))])
        elif self.outcome.runs[0].code != 0:
            self.finish([self.start(job.retry or job.command, self.export)])

    def start(self, command: str, export: Path) -> Started:
        values = {
            "PATH": os.environ["PATH"],
            "PYTHONPYCACHEPREFIX": os.environ["PYTHONPYCACHEPREFIX"],
            "HOME": str(self.local),
            "EXPORT": str(export),
            "FOLDER": self.folder,
            "KEY": str(self.site.key),
            "LOGIN": self.site.login,
            "PORT": str(self.line.port),
            # Only a silent line needs a short timeout. After one, lftp repeats a slow store's rename, and then fails.
            "LFTP_TIMEOUT": "10" if self.scenario.trouble == "silence" else "60",
        }
        seconds = RUN_SECONDS + (SLOW_SECONDS if self.scenario.trouble == "slow" else 0)
        words = ["timeout", "--signal", "KILL", str(seconds), "sh", "-c", command]
        has_met_file = self.has_file()
        with export.with_suffix(".log").open("w") as log:
            process = subprocess.Popen(words, env=values, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        return Started(export, has_met_file, process)

    def await_end(self, running: list[Started]) -> None:
        for one in running:
            one.process.wait()

        # These scripts wait for no answer at their logout, so the server may still be storing their files.
        if self.scenario.job.task in ["unclosed", "abandoned"]:
            soon(lambda: self.line.audible_ports().isdisjoint(self.site.session_ports()))

    def finish(self, running: list[Started]) -> None:
        self.await_end(running)

        files = self.outcome.removed + self.read()
        for one in running:
            rival = next((other.export.read_bytes() for other in running if other is not one), None)
            output = one.export.with_suffix(".log").read_text()
            run = Run(one.export.read_bytes(), one.has_met_file, one.process.returncode, output, files, rival)
            self.outcome.runs.append(run)

    def has_file(self) -> bool:
        return NAME in self.reader.listdir(self.folder)

    def read(self) -> list[bytes]:
        return [self.reader.read(self.target)] if self.has_file() else []

    def collect(self) -> None:
        """Takes the file as a back office does, which leaves temporary names alone."""
        if self.download():
            self.remove_download()

    def download(self) -> bool:
        files = self.read()
        self.outcome.taken += files
        return bool(files)

    def remove_download(self) -> None:
        """A refusal tells the collector that its download does not count. Its next run would fetch the file again."""
        try:
            self.reader.remove(self.target)
        except OSError as error:
            if not any(reason in str(error) for reason in REFUSALS):
                raise
        else:
            self.outcome.removed.append(self.outcome.taken[-1])
