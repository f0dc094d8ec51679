"""The recommended deployment under load: three nodes on one share, behind HAProxy, beside a back office."""

import contextlib
import json
import os
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
from balancer import BALANCER
from checker import Outcome, check_quota
from history import acknowledged, assert_explained
from support.processes import soon
from workload import QUOTA_BYTES, QUOTA_FILES, VERBS, OfficeTeam, QuotaTeam

ROUNDS = int(os.environ.get("FLOTILLA_ROUNDS", "10"))


class Run:
    def __init__(self, bed):
        self.bed = bed
        self.limited = QuotaTeam(bed)
        self.teams = [OfficeTeam(bed), self.limited]
        self.workers = []

    @contextlib.contextmanager
    def working(self):
        with ThreadPoolExecutor() as pool:
            self.workers = [pool.submit(team.work) for team in self.teams]
            try:
                yield
            finally:
                for team in self.teams:
                    team.must_stop = True
        for worker in self.workers:
            worker.result()

    def advance(self, rounds, teams=None):
        """Waits until the nodes have acknowledged something in that many more short rounds of each team."""

        def served(team):
            return sum(any(one.note != "Office" for one in acknowledged([played])) for played in team.rounds)

        def has_failed():
            return any(worker.done() for worker in self.workers)

        goals = {team: served(team) + rounds / team.round_length for team in teams or self.teams}
        soon(lambda: has_failed() or all(served(team) >= goal for team, goal in goals.items()), 300 + 10 * rounds)

    def operations(self):
        return [one for team in self.teams for played in team.rounds for one in played]

    def check(self):
        print(dict(Counter(one.outcome.name for one in self.operations())))
        for team in self.teams:
            assert_explained(self.bed.server, team.user, team.rounds, 30)
        assert not check_quota(self.limited.samples, QUOTA_BYTES, QUOTA_FILES), "broken promise P2"
        soon(self.assert_usage_is_counted, 60)
        self.assert_conclusive()

    def assert_usage_is_counted(self):
        quota = self.bed.json("quota", "show", self.limited.user)
        stored = sum(self.bed.server.sizes(f"/files/{self.limited.user}").values())
        assert quota["used_size"] + quota["granted_size"] >= stored, f"broken promise P2: {quota}"

    def assert_conclusive(self):
        done = acknowledged([self.operations()])
        assert {one.note for one in done} == {"OpenSsh", "Paramiko", "Office"}
        assert {one.verb for one in done if one.note != "Office"} == set(VERBS)
        assert any("quota" in one.note.lower() for one in self.operations()), "the quota was never reached"

        for node in self.bed.nodes:
            lines = node.log(f"--grep '{'|'.join(team.user for team in self.teams)}'").splitlines()
            uploads = [json.loads(line) for line in lines if '"Upload"' in line]
            assert any(not upload.get("error") for upload in uploads), f"{node.name} stored nothing"


@pytest.mark.parametrize("kind", ["nfs4"])
def test_files_and_quota_outlast_a_power_cut_and_a_restart_of_the_server(three_nodes, kind):
    server = three_nodes.server
    victim = three_nodes.nodes[2]
    soon(lambda: "learner" not in three_nodes.cli("cluster", "status"))
    run = Run(three_nodes)

    with run.working():
        run.advance(ROUNDS)
        server.run("systemctl restart nfs-server")
        run.advance(ROUNDS // 2)

        victim.cut_power()
        try:
            # HAProxy would keep these connections until TCP gives up.
            BALANCER.command("shutdown sessions server nodes/node3")
            # The lost node may hold the rest of the quota, so only the other team must make progress.
            run.advance(ROUNDS, run.teams[:1])
        finally:
            victim.install()
            victim.mount(kind)
            victim.start()

        BALANCER.await_all_nodes()
        for team in run.teams:
            team.must_log_in = True
        run.advance(ROUNDS // 2)

    run.check()
    assert any(one.outcome is Outcome.UNKNOWN for one in run.operations()), "the power cut hit no client"


@pytest.mark.parametrize("kind", ["nfs3", "smb"])
def test_files_and_quota_are_right_on_other_shares(three_nodes):
    run = Run(three_nodes)
    with run.working():
        run.advance(ROUNDS)
    run.check()
