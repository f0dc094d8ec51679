"""Runs the suites of `.ci/suites` that have no pass for their inputs, and records the results."""

import argparse
import os
import re
import signal
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

from git import git
from passes import Passes, Result
from suites import Suite, committed_files, read_suites

FAILED_BEFORE = "the whole suite, which has failed in an earlier run"
LOG = "output.log"
# `.ci/run` prints this file last, because the core's tests may run after the suites.
NOT_RUN = "target/gate-reports/not-run"
# The line of a skip, as our scripts and pytest, a Rust test, and Node's test runner print it.
SKIP = re.compile(r"^(?:SKIPPED\b|skipped: | *﹣ ).*", re.MULTILINE)


@dataclass
class Job:
    """A running suite."""

    suite: Suite
    process: subprocess.Popen[bytes]
    reports: Path
    begun: float


class Run:
    def __init__(self, checkout: Path, passes: Passes, is_full: bool, ignores_passes: bool) -> None:
        self.checkout = checkout
        self.passes = passes
        self.files = committed_files(checkout)

        listed = read_suites(checkout)
        self.suites = [suite for suite in listed if is_full or suite.short]
        self.left_out = [suite.name for suite in listed if suite not in self.suites]
        self.due = [suite for suite in self.suites if ignores_passes or not self.result(suite).has_passed]

        self.is_stopped = False
        self.has_failed = False
        self.skips: list[str] = []
        self.verdicts = {suite.name: "has passed with the same inputs" for suite in self.suites}
        for suite in self.due:
            self.verdicts[suite.name] = f"is due: about {suite.minutes:g} min"

    def result(self, suite: Suite) -> Result:
        return self.passes.read(suite.name, suite.key(self.files))

    def print_table(self) -> None:
        for suite in self.suites:
            print(f"   {suite.name:<16}{self.verdicts[suite.name]}")

            result = self.result(suite)
            if result.has_passed:
                for name in result.second_tries:
                    print(f"   {'':<16}FLAKY, passed only on a second try: {name}")

    def write_what_did_not_run(self) -> None:
        with open(self.checkout / NOT_RUN, "w") as file:
            if self.left_out:
                print(f"== left to `make check`: {', '.join(self.left_out)}", file=file)

            for skip in self.skips:
                print(skip, file=file)

    def run_all(self) -> None:
        # The running suites get the same signal. This process waits until they have stopped their servers.
        signal.signal(signal.SIGINT, self.stop)

        running: dict[int, Job] = {}
        while True:
            for suite in self.due.copy():
                if not self.is_stopped and all(job.suite.lane != suite.lane for job in running.values()):
                    job = self.start(suite)
                    running[job.process.pid] = job

            if not running:
                return

            pid, status = os.wait()
            self.finish(running.pop(pid), status)

    def stop(self, *_: object) -> None:
        self.is_stopped = True

    def start(self, suite: Suite) -> Job:
        self.due.remove(suite)
        reports = self.checkout / "target/gate-reports" / suite.name
        reports.mkdir(parents=True)
        print(f"== {suite.name} begins, and writes to {reports / LOG}")

        environment = os.environ | {"FLOTILLA_TEST_REPORTS": str(reports)}
        with open(reports / LOG, "w") as log:
            process = subprocess.Popen(["bash", "-ec", suite.command], env=environment, stdout=log, stderr=log)
        return Job(suite, process, reports, time.monotonic())

    def finish(self, job: Job, status: int) -> None:
        output = (job.reports / LOG).read_text(errors="replace")
        flaky_tests = sorted(report.stem for report in job.reports.glob("*.flaky"))
        verdict = self.record(job.suite, status, output, flaky_tests)

        print(output, end="")
        # The next run removes the reports, so the output must show why a flaky test has failed.
        if flaky_tests:
            subprocess.call([".ci/flaky"], env=os.environ | {"FLOTILLA_TEST_REPORTS": str(job.reports)})

        name = job.suite.name
        self.verdicts[name] = f"{verdict} after {(time.monotonic() - job.begun) / 60:.1f} min"
        print(f"== {name} {self.verdicts[name]}")

    def record(self, suite: Suite, status: int, output: str, flaky_tests: list[str]) -> str:
        """Stores what a suite's run has proved, and returns the verdict."""
        key = suite.key(self.files)
        skips = SKIP.findall(output)
        for line in skips:
            self.skips.append(f"== not run in {suite.name}: {line.strip()}")

        # An interrupted program may end with any code.
        if self.is_stopped:
            return "was stopped"

        if committed_files(self.checkout) != self.files or git(self.checkout, "diff", "--name-only", "HEAD"):
            self.has_failed = True
            return "FAILED, because the checkout was changed,"

        if status != 0:
            self.has_failed = True
            self.passes.write(suite.name, key, Result(second_tries=[FAILED_BEFORE]))
            return "FAILED"

        second_tries = sorted({*self.result(suite).second_tries, *flaky_tests})
        if skips:
            self.has_failed = True
            self.passes.write(suite.name, key, Result(second_tries=second_tries))
            return "has SKIPPED tests, and gets no pass,"

        self.passes.write(suite.name, key, Result(has_passed=True, second_tries=second_tries))
        return "passed"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--full", action="store_true", help="also run the suites that are not marked `short`")
    parser.add_argument("--all", action="store_true", help="ignore the passes")
    parser.add_argument("--plan", action="store_true", help="only list the suites")
    arguments = parser.parse_args()

    passes = Passes(Path(os.environ["FLOTILLA_GATE"], "passes"))
    run = Run(Path.cwd(), passes, is_full=arguments.full, ignores_passes=arguments.all)
    if not arguments.plan:
        run.run_all()
        run.write_what_did_not_run()

    run.print_table()
    return int(run.has_failed or run.is_stopped)


if __name__ == "__main__":
    sys.exit(main())
