"""A cluster whose wall clock the tests set."""

import math
import time
from pathlib import Path

from support.cluster import PROGRAM
from support.ftp_cluster import FtpCluster


class TimedCluster(FtpCluster):
    initial_shift = 0

    def start(self, settings="", nodes=3, **options):
        self.clock = self.folder.with_suffix(".clock")
        self.shift_clock(self.initial_shift)
        environment = {
            "LD_PRELOAD": str(next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))),
            "FAKETIME_TIMESTAMP_FILE": str(self.clock),
            "TZ": "UTC",
        }
        switches = dict.fromkeys(["FAKETIME_NO_CACHE", "DONT_FAKE_MONOTONIC", "NO_FAKE_STAT"], "1")
        super().start(settings, nodes, environment | switches, **options)

    def set_clock(self, seconds):
        """Stops the nodes' wall clock at a Unix time."""
        self.write_clock(time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(seconds)))

    def shift_clock(self, seconds):
        """Lets the nodes' wall clock run this far ahead of the real one."""
        self.write_clock(f"{round(seconds):+d}")

    def write_clock(self, text):
        draft = self.clock.with_suffix(".draft")
        draft.write_text(text)
        draft.replace(self.clock)

    def restore(self, backup, *storages):
        """Kills the only node, and restores a backup in its place. Returns what the restore has said."""
        config, key, said = self.folder / "node1/flotilla.toml", self.folder / "old.key", self.folder / "restore.log"
        markers = " ".join(f"{storage.folder}/.flotilla/marker" for storage in storages)
        script = f"""mv {self.folder}/node1/data/identity/cluster.key {key}
            rm -r {self.folder}/node1/data {markers}
            sed -i /^cluster_id/d {config}
            {PROGRAM} backup restore {backup} --old-cluster-key-file {key} --config {config} >{said} 2>&1 && exec "$@" """
        self.restart(0, "sh", "-c", script, "sh")
        return said.read_text()

    def age_files(self):
        """Makes all present files older than an hour. Later files stay younger."""
        boundary = math.ceil(time.time())
        # The kernel's clock for files lags by a tick.
        time.sleep(max(0, boundary + 0.02 - time.time()))
        self.set_clock(boundary + 3600)
