"""The checker accepts what a right server may do, and finds each kind of fault."""

import pytest
from checker import Operation, Outcome, check_files, check_quota


def at(start, verb, name, argument=None, outcome=Outcome.ACKNOWLEDGED):
    return Operation(verb, name, argument, start, start + 0.5, outcome)


OLD = at(0, "upload", "a", "old")
NEW = at(1, "upload", "a", "new")
TAKE = at(1, "rename", "a", "b")
# The operations after OLD, some right results, and some wrong ones.
STORIES = {
    "upload": ([], [{"a": "old"}], [{}, {"a": "damaged"}, {"a": "old", ".nfs01": "old"}]),
    "replacement": ([NEW], [{"a": "new"}], [{"a": "old"}]),
    "refused replacement": ([at(1, "upload", "a", "new", Outcome.REFUSED)], [{"a": "old"}], [{}, {"a": "new"}]),
    "cut replacement": ([at(1, "upload", "a", "new", Outcome.UNKNOWN)], [{"a": "old"}, {"a": "new"}], [{}]),
    "removal": ([at(1, "remove", "a")], [{}], [{"a": "old"}]),
    "removal before an upload": ([at(1, "remove", "a"), at(2, "upload", "a", "new")], [{"a": "new"}], [{}]),
    "rename beside an upload": ([NEW, TAKE], [{"a": "new", "b": "old"}, {"b": "new"}], [{"b": "old"}]),
    "one winner": ([TAKE, at(1, "rename", "a", "c", Outcome.REFUSED)], [{"b": "old"}], [{"b": "old", "c": "old"}]),
    "two winners": ([TAKE, at(1, "rename", "a", "c")], [], [{"b": "old"}, {"b": "old", "c": "old"}]),
    "cut rename": (
        [at(1, "rename", "a", "b", Outcome.UNKNOWN)],
        [{"a": "old"}, {"b": "old"}],
        [{}, {"a": "old", "b": "old"}],
    ),
    "rename over a file": ([at(0, "upload", "b", "other"), TAKE], [], [{"b": "old"}]),
    "posix-rename over a file": (
        [at(0, "upload", "b", "other"), at(1, "posix_rename", "a", "b")],
        [{"b": "old"}],
        [{"b": "other"}],
    ),
}


@pytest.mark.parametrize("story", STORIES)
def test_only_the_right_results_pass(story):
    operations, right, wrong = STORIES[story]
    assert [stored for stored in right + wrong if not check_files([[OLD, *operations]], stored)] == right


def test_one_byte_or_file_over_the_quota_is_found_in_any_sample():
    assert not check_quota([{"a": 4, "b": 6}], 10, 2)
    assert check_quota([{"a": 5, "b": 6}, {}], 10, 2)
    assert check_quota([{}, {"a": 0, "b": 0, "c": 0}], 10, 2)
