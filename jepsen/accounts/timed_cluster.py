"""A cluster whose wall clock the tests set."""

import math
import os
import signal
import time
from pathlib import Path

from ftp_cluster import FtpCluster


class TimedCluster(FtpCluster):
    def start(self, settings="", nodes=3, **options):
        self.clock = self.folder.with_suffix(".clock")
        self.clock.write_text("+0")
        environment = {
            "LD_PRELOAD": str(next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))),
            "FAKETIME_TIMESTAMP_FILE": str(self.clock),
            "TZ": "UTC",
        }
        switches = dict.fromkeys(["FAKETIME_NO_CACHE", "DONT_FAKE_MONOTONIC", "NO_FAKE_STAT"], "1")
        super().start(settings, nodes, environment | switches, **options)

    def stop(self):
        # The last leader's drain would wait for a successor.
        for pid in getattr(self, "pids", []):
            os.kill(pid, signal.SIGKILL)
        super().stop()

    def set_clock(self, seconds):
        """Stops the nodes' wall clock at a Unix time."""
        draft = self.clock.with_suffix(".draft")
        draft.write_text(time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(seconds)))
        draft.replace(self.clock)

    def age_files(self):
        """Makes all present files older than an hour. Later files stay younger."""
        boundary = math.ceil(time.time())
        # The kernel's clock for files lags by a tick.
        time.sleep(max(0, boundary + 0.02 - time.time()))
        self.set_clock(boundary + 3600)
