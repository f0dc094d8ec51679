"""Reads a procedure from the manual, so that a change of its page changes the test or fails it."""

import re
import textwrap
from pathlib import Path

REPOSITORY = Path(__file__).parents[2]
CODE = re.compile(
    r"```\w*\n(?P<block>.*?)```|`(?P<span>[^`\n]+)`|^ {4}(?P<line>flotilla [^\n]*)", re.DOTALL | re.MULTILINE
)
COMMAND = re.compile(r"(flotilla|systemctl|apt|runuser|cp|mv|rm|chown) ")


class Passage:
    """A section of a page, or one of its steps."""

    def __init__(self, text):
        self.text = text
        self.codes = [textwrap.dedent(found[found.lastgroup]).strip() for found in CODE.finditer(text)]
        self.taken = set()

    def code(self, part):
        """Returns the first command or file that contains `part`."""
        found = [code for code in self.codes if part in code]
        assert found, f"the manual no longer has `{part}` here:\n{self.text}"
        self.taken.add(found[0])
        return found[0]

    def says(self, *phrases):
        """Checks the words of an instruction that the test follows by commands of its own."""
        for phrase in phrases:
            assert phrase in self.text, f"the manual no longer says {phrase!r} here:\n{self.text}"

    def untaken(self):
        return [code for code in self.codes if COMMAND.match(code) and code not in self.taken]


def section(page, heading):
    """Returns the text from a heading up to the next one."""
    parts = re.split(r"(?m)^#+ (.*)\n", (REPOSITORY / page).read_text())
    return Passage(parts[parts.index(heading) + 1])


def steps(page, heading):
    """Returns a section's numbered steps. Unpack them, so that a new step fails the test."""
    found = re.findall(r"(?m)^\d+\. (.*\n(?:\n? {3}.*\n)*)", section(page, heading).text)
    return [Passage(text) for text in found]


def assert_followed(*passages):
    assert [code for passage in passages for code in passage.untaken()] == [], "the test leaves out these commands"
