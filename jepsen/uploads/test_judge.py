"""Tests that the judge rejects wrong runs, and accepts the right run of the same steps. No node takes part."""

from dataclasses import replace

import pytest
from judge import first_loss
from steps import Answer, Case, Event, Step

REFUSED = Answer(False)
OLD_FILE = ["A open h0 a write,creat,trunc", "A write h0 0 4", ("A close h0", {"a": b"AAAA"})]
REPLACEMENT = [*OLD_FILE, "B open h1 a write,creat,trunc", "B write h1 0 3"]
APPEND = [*OLD_FILE, "C open h1 a write,creat,append", "C write h1 0 1"]
DOWNLOAD = ("A get a", Answer(value=b"AAAA"))
ARRIVAL = ["C open h1 a write,creat,trunc", "C write h1 0 2", ("C close h1", {"a": b"CC"})]
JSCH = [("B stat a", Answer(value=4)), "B open h2 a write,creat"]
APPENDS = ["A open h1 a write,creat,append", "B open h2 a write,creat,append", "A write h1 0 1", "B write h2 0 1"]

# Each has the earlier steps, the last step, its right outcome and a wrong one.
RUNS = {
    "a lost append": ([*APPENDS, ("A close h1", {"a": b"A"})], "B close h2", {"a": b"AB"}, {"a": b"B"}),
    "a lost folder": (
        [("A mkdir d", {"d": "folder"}), "A open h1 d/a write,creat,trunc", ("C rmdir d", {})],
        "A close h1",
        {"d": "folder", "d/a": b""},
        REFUSED,
    ),
    "a mixture by scp": ([*OLD_FILE, "B open h1 a write,creat"], "B write h1 0 2", Answer(), {"a": b"BBAA"}),
    "a lost fsync": (["A open h1 a write,creat", "A write h1 0 1"], "A fsync h1", {"a": b"A"}, {}),
    "a published cut": (REPLACEMENT, "B cut", Answer(), {"a": b"BBB"}),
    "half a download": (REPLACEMENT, "C get a", Answer(value=b"AAAA"), Answer(value=b"BBB")),
    "joined versions": ([*REPLACEMENT, "A open h2 a write,creat"], "A write h2 4 1", REFUSED, {"a": b"AAAAA"}),
    "a refused resume": (
        [*REPLACEMENT, "B cut", ("A stat a", Answer(value="no size"))],
        "A open h2 a write,creat,append",
        Answer(),
        REFUSED,
    ),
    "a lost APPE": (
        [*OLD_FILE, "F open h1 a write,creat,append", "F write h1 0 1"],
        "F close h1",
        {"a": b"AAAAF"},
        Answer(),
    ),
    "half a record": (APPEND[:-1], "C write h1 0 1", Answer(), {"a": b"AAAAC"}),
    "half a record by JSch": ([*OLD_FILE, *JSCH], "B write h2 4 1", Answer(), {"a": b"AAAAB"}),
    "half an exclusive file": ([("A open h1 a write,creat,excl", {"a": b""})], "A write h1 0 1", Answer(), {"a": b"A"}),
    "a shared draft": (
        ["A open h1 a write,creat,trunc", "A write h1 0 1", "A open h2 a write,creat,trunc"],
        "A close h1",
        {"a": b"A"},
        {"a": b""},
    ),
    "a resume by default": ([*OLD_FILE, ("A stat a", Answer(value=4))], "A open h1 a write", REFUSED, Answer()),
    "a write after a refused one": (
        [*OLD_FILE, "B open h1 a write", ("A remove a", {}), ("B write h1 0 1", REFUSED)],
        "B write h1 1 1",
        REFUSED,
        Answer(),
    ),
    "a refused collector": ([*OLD_FILE, DOWNLOAD], "A remove a", {}, REFUSED),
    "a refused pool": (
        [*OLD_FILE, DOWNLOAD, *ARRIVAL, ("B get a", Answer(value=b"CC"))],
        "A remove a",
        {},
        REFUSED,
    ),
}

# In each, the wrong outcome is what `sftp-server` does.
LOSSES = {
    "a collector removes a new file": ([*OLD_FILE, DOWNLOAD, *ARRIVAL], "A remove a", REFUSED, {}),
    "a collector removes a new record": (
        [*APPEND, DOWNLOAD, ("C close h1", {"a": b"AAAAC"})],
        "A remove a",
        REFUSED,
        {},
    ),
    "an append ends in a removed file": ([*APPEND, DOWNLOAD, ("A remove a", {})], "C close h1", {"a": b"C"}, Answer()),
    "an edit ends in a removed file": (
        [*OLD_FILE, "B open h1 a write", ("C remove a", {}), "B write h1 0 1"],
        "B close h1",
        REFUSED,
        Answer(),
    ),
    "JSch overwrites a record": (
        [*APPEND, *JSCH, ("C close h1", {"a": b"AAAAC"}), "B write h2 4 1"],
        "B close h2",
        {"a": b"AAAACB"},
        {"a": b"AAAAB"},
    ),
}


def events_of(lines):
    """A line may come with its answer, or with the files after it. Each session writes its own letter."""
    events, stored = [], {}
    for line in lines:
        text, outcome = line if isinstance(line, tuple) else (line, Answer())
        if isinstance(outcome, dict):
            stored, outcome = outcome, Answer()
        events.append(Event(replace(Step.parse(text), letter=text[0].encode()), outcome, stored))
    return events


@pytest.mark.parametrize("name", LOSSES)
def test_a_loss_is_found_although_openssh_shares_it(verdict, name):
    earlier, last, right, wrong = LOSSES[name]
    case = Case("folder", 0, ())

    assert first_loss(case, events_of([*earlier, (last, right)])) is None
    assert verdict(case, events_of([*earlier, (last, wrong)])).statement == "no loss"


def test_a_session_without_a_download_may_remove_any_version(verdict):
    events = events_of([*OLD_FILE, DOWNLOAD, *ARRIVAL, ("B remove a", {})])

    assert verdict(Case("folder", 0, ()), events) is None


@pytest.mark.parametrize("name", RUNS)
def test_only_the_wrong_outcome_is_a_violation(verdict, name):
    earlier, last, right, wrong = RUNS[name]
    case = Case("folder", 0, ())

    assert verdict(case, events_of([*earlier, (last, right)])) is None
    assert verdict(case, events_of([*earlier, (last, wrong)])) is not None


@pytest.mark.parametrize(
    "quota_bytes, last, is_right", [(8, "B write h1 3 9", True), (40, "B write h1 3 1", False), (8, "C get a", False)]
)
def test_the_quota_excuses_only_bytes_that_may_not_fit(verdict, quota_bytes, last, is_right):
    events = events_of([*REPLACEMENT, (last, Answer(False, reason="quota exceeded"))])

    assert (verdict(Case("folder", quota_bytes, ()), events) is None) == is_right


def test_a_refused_close_is_excused_only_if_no_earlier_request_could_fail(verdict):
    append = ["A open h1 a write,creat,append", "A write h1 0 1"]
    put = ["B open h2 a write,creat,trunc", "B write h2 0 1", ("B close h2", {"a": b"B"})]

    def is_excused(*lines):
        return verdict(Case("vault", 0, ()), events_of([*lines, ("A close h1", REFUSED)])) is None

    assert is_excused(*append, *put)
    assert not is_excused(*append, *put, "A write h1 1 1")
    assert not is_excused(*APPENDS, ("B close h2", {"a": b"B"}))
