"""The faults that stay. `docs/limits.md` has the same list, and a test compares them.

A fault on sshd needs an entry too, so the runs check what each entry says about sshd.
"""

from collections.abc import Callable
from dataclasses import dataclass

from outcome import HALF_FILE, RECORD_BYTES, WRONG_SUCCESS, Outcome, Run

MODES = ["direct", "whole", "resumable"]
SAME = "the same"
RESUMERS = "`curl -C -`, lftp's `put -c`, a resuming paramiko script"


@dataclass(frozen=True)
class KnownFault:
    kind: str
    programs: str
    modes: list[str]
    circumstance: str
    on_sshd: str
    applies: Callable[[Outcome, Run], bool]

    def covers(self, outcome: Outcome, kind: str, run: Run) -> bool:
        has_mode = self.on_sshd == SAME if outcome.mode == "sshd" else outcome.mode in self.modes
        return kind == self.kind and has_mode and self.applies(outcome, run)

    def row(self) -> str:
        modes = "all" if self.modes == MODES else ", ".join(f"`{mode}`" for mode in self.modes)
        return f"| {self.kind} | {self.programs} | {modes} | {self.circumstance} | {self.on_sshd} |"


def resumes_other_file(outcome: Outcome, run: Run) -> bool:
    is_other = bool(outcome.scenario.old_file) or run.export != outcome.runs[0].export
    return outcome.scenario.job.task == "resume" and run.has_met_file and is_other


def resumes_other_part(outcome: Outcome, run: Run) -> bool:
    return outcome.scenario.job.task == "resume" and outcome.scenario.is_cut and run.export != outcome.runs[0].export


def resumes_unnoted_upload(outcome: Outcome, _: Run) -> bool:
    return outcome.scenario.name == "offsets resume" and outcome.scenario.is_cut and outcome.scenario.moment == "early"


def never_closes(outcome: Outcome, _: Run) -> bool:
    return outcome.scenario.job.task == "unclosed"


def loses_close(outcome: Outcome, run: Run) -> bool:
    scenario = outcome.scenario
    is_lost = scenario.is_cut and scenario.moment == "close" and run is outcome.runs[0]
    return is_lost and scenario.job.program == "curl" and scenario.job.task != "temporary"


def overlaps(outcome: Outcome, run: Run) -> bool:
    return run.rival is not None and outcome.scenario.job.task not in ["temporary", "append"]


def is_collected_while_open(outcome: Outcome, run: Run) -> bool:
    scenario = outcome.scenario
    return scenario.trouble == "collector" and run is outcome.runs[0] and scenario.job.task != "temporary"


def appends_to_collected_file(outcome: Outcome, run: Run) -> bool:
    return outcome.scenario.job.task == "append" and run.has_met_file and is_collected_while_open(outcome, run)


def is_disturbed(outcome: Outcome, _: Run) -> bool:
    return bool(outcome.scenario.trouble) and outcome.scenario.job.task != "temporary"


def extends_stored_file(outcome: Outcome, run: Run) -> bool:
    if outcome.scenario.job.task not in ["append", "resume"] or not run.has_met_file:
        return False
    return bool(outcome.scenario.trouble) or resumes_other_file(outcome, run)


def cannot_finish_fragment(outcome: Outcome, run: Run) -> bool:
    is_refused = run.code != 0 and "changing a stored file" in run.output
    return outcome.scenario.name in ["lftp put", "lftp resume"] and outcome.scenario.is_cut and is_refused


def sends_stale_buffer(outcome: Outcome, run: Run) -> bool:
    """lftp 4.9.2 seeks back after a lost connection, but may first write the bytes that it has already read."""
    has_reconnected = outcome.scenario.job.program == "lftp" and outcome.scenario.is_cut and run is outcome.runs[0]
    return has_reconnected and any(has_one_later_block(file, run.export) for file in run.files)


def has_one_later_block(file: bytes, export: bytes) -> bool:
    """Whether the file differs from the export in one block only, which holds a later part of the export."""
    if len(file) != len(export) or file == export:
        return False

    starts = range(0, len(file), RECORD_BYTES)
    wrong = [at for at in starts if file[at : at + RECORD_BYTES] != export[at : at + RECORD_BYTES]]
    block = file[wrong[0] : wrong[-1] + RECORD_BYTES]
    return export.find(block) > wrong[0]


KNOWN_FAULTS = [
    KnownFault(
        WRONG_SUCCESS,
        RESUMERS,
        MODES,
        "Another file has the name. The job adds its own tail, or sends nothing.",
        SAME,
        resumes_other_file,
    ),
    KnownFault(
        WRONG_SUCCESS,
        RESUMERS,
        ["resumable"],
        "The job has a new export, and resumes the interrupted upload of an earlier one.",
        "right if a collector has taken the incomplete file, else the same",
        resumes_other_part,
    ),
    KnownFault(
        WRONG_SUCCESS,
        "a job that resumes from its own count of bytes",
        ["whole", "resumable"],
        "The upload of a new file was interrupted in its first second. Zeros stand for the first bytes.",
        "stores the file",
        resumes_unnoted_upload,
    ),
    KnownFault(
        WRONG_SUCCESS,
        "a paramiko script that closes no file",
        ["whole", "resumable"],
        "The script logs out, and nothing is stored.",
        "stores the file",
        never_closes,
    ),
    KnownFault(
        WRONG_SUCCESS,
        "curl and asyncssh without a temporary name",
        ["whole", "resumable"],
        "The connection or the node is lost after the last byte, and the client ignores its failed CLOSE.",
        "stores the file",
        loses_close,
    ),
    KnownFault(
        WRONG_SUCCESS,
        "all, without a temporary name",
        ["direct"],
        "Two jobs write one name at once, and the file has bytes of both.",
        SAME,
        overlaps,
    ),
    KnownFault(
        WRONG_SUCCESS,
        "all, without a temporary name",
        ["direct"],
        "A collector removes the open file, and the later bytes are lost.",
        SAME,
        is_collected_while_open,
    ),
    KnownFault(
        WRONG_SUCCESS,
        "`curl -a`, an appending paramiko script",
        MODES,
        "A collector removes the stored file during the append.",
        SAME,
        appends_to_collected_file,
    ),
    KnownFault(
        WRONG_SUCCESS,
        "lftp",
        MODES,
        "After a lost connection or node, lftp sometimes sends a later part of the file in place of an earlier one.",
        SAME,
        sends_stale_buffer,
    ),
    KnownFault(
        HALF_FILE,
        "lftp",
        MODES,
        "A collector takes a file in which lftp has misplaced a part.",
        SAME,
        sends_stale_buffer,
    ),
    KnownFault(
        HALF_FILE,
        "all, without a temporary name",
        ["direct"],
        "A collector takes a file that is open, interrupted or written by two jobs.",
        SAME,
        is_disturbed,
    ),
    KnownFault(
        HALF_FILE,
        "curl, lftp and paramiko",
        MODES,
        "The job appends to a stored file or resumes one, and so writes in place.",
        SAME,
        extends_stored_file,
    ),
    KnownFault(
        HALF_FILE,
        "lftp without a temporary name",
        MODES,
        "After a lost connection or node, lftp itself closes an incomplete file. "
        "On Swift or Ceph it cannot add the rest, and fails.",
        "lets it add the rest",
        cannot_finish_fragment,
    ),
]


def explanations(outcome: Outcome) -> list[KnownFault | None]:
    """Returns the first entry that covers each fault, or None."""
    return [
        next((known for known in KNOWN_FAULTS if known.covers(outcome, *fault)), None) for fault in outcome.faults()
    ]
