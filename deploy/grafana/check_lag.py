"""Checks the board's query for the lag with promtool, on made-up series: `check_lag.py`."""

import json
import subprocess
import tempfile
from pathlib import Path
from typing import NamedTuple

BOARD = Path(__file__).with_name("flotilla.json")


class Node(NamedTuple):
    """`applied` has a value for every 5 s, or `_` where the node was not scraped. `lag` is the expected result."""

    leads: bool
    applied: str
    lag: int | None


LEADER = Node(leads=True, applied="_ 100 _ _ 400 _", lag=0)
CASES = {
    "a healthy node is scraped before the leader": [LEADER, Node(leads=False, applied="0 _ _ 300 _ _", lag=0)],
    "a healthy node is scraped after the leader": [LEADER, Node(leads=False, applied="_ _ 200 _ _ 500", lag=0)],
    "a node gets no entries": [LEADER, Node(leads=False, applied="30 _ _ 30 _ _", lag=70)],
    "a node that is cut off still claims to lead": [LEADER, Node(leads=True, applied="30 _ _ 30 _ _", lag=70)],
    "no node leads": [Node(leads=False, applied="30 _ _ 30 _ _", lag=None)],
}


def lag_query() -> str:
    panels = json.loads(BOARD.read_text())["panels"]
    panel = next(panel for panel in panels if panel["title"].startswith("Lag"))
    query: str = panel["targets"][0]["expr"]
    return query.replace("$job", "flotilla")


def promtool_test(name: str, nodes: list[Node]) -> dict[str, object]:
    series = []
    expected = []
    for number, node in enumerate(nodes):
        labels = f'{{job="flotilla", instance="{number}"}}'
        series.append({"series": f"flotilla_raft_applied{labels}", "values": node.applied})
        series.append({"series": f"flotilla_raft_is_leader{labels}", "values": str(int(node.leads))})
        if node.lag is not None:
            expected.append({"labels": labels, "value": node.lag})

    query = {"expr": lag_query(), "eval_time": "25s", "exp_samples": expected}
    return {"name": name, "interval": "5s", "input_series": series, "promql_expr_test": [query]}


if __name__ == "__main__":
    tests = [promtool_test(name, nodes) for name, nodes in CASES.items()]
    with tempfile.NamedTemporaryFile("w") as file:
        json.dump({"evaluation_interval": "5s", "tests": tests}, file)
        file.flush()
        subprocess.run(["promtool", "test", "rules", file.name], check=True)
