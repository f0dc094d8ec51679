"""The faults that stay. `docs/limits.md` has the same list, and a test compares them.

The default mode has an entry only where the requests leave a node no way to do better.
A fault on sshd needs an entry too, unless only sshd has it. So the runs check what each entry says about sshd.
"""

from collections.abc import Callable
from dataclasses import dataclass

from outcome import HALF_FILE, RECORD_BYTES, WRONG_SUCCESS, Outcome, Run

MODES = ["direct", "whole", "resumable"]
# The modes that an operator must choose. They allow resumes and lftp's retry.
CHOSEN_MODES = ["direct", "resumable"]
SAME = "the same"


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


def script_resumes_other_file(outcome: Outcome, run: Run) -> bool:
    return outcome.scenario.job.program == "paramiko" and resumes_other_file(outcome, run)


def script_has_joined_files(outcome: Outcome, run: Run) -> bool:
    """Whether the collector has come after the script's wrong success, and not during its upload."""
    is_later = outcome.scenario.is_emptied and outcome.taken[-1:] == run.files[-1:]
    has_only_that = all(outcome.is_whole(file) for file in outcome.taken[:-1])
    return script_resumes_other_file(outcome, run) and is_later and has_only_that


def resumes_other_part(outcome: Outcome, run: Run) -> bool:
    return outcome.scenario.job.task == "resume" and outcome.scenario.is_cut and run.export != outcome.runs[0].export


def abandons_file(outcome: Outcome, _: Run) -> bool:
    return outcome.scenario.job.task == "abandoned"


def loses_close(outcome: Outcome, run: Run) -> bool:
    scenario = outcome.scenario
    is_lost = scenario.is_cut and scenario.moment == "close" and run is outcome.runs[0]
    is_curl = scenario.job.program == "curl" and scenario.job.task != "temporary"
    return is_lost and (is_curl or scenario.job.task == "unclosed")


def overlaps(outcome: Outcome, run: Run) -> bool:
    return run.rival is not None and outcome.scenario.job.task not in ["temporary", "append"]


def is_disturbed(outcome: Outcome, _: Run) -> bool:
    return bool(outcome.scenario.trouble) and outcome.scenario.job.task != "temporary"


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
        "a script that resumes with paramiko or JSch",
        MODES,
        "Another file has the name. The job adds its own tail or nothing, with the requests of a correct append.",
        SAME,
        script_resumes_other_file,
    ),
    KnownFault(
        HALF_FILE,
        "a script that resumes with paramiko or JSch",
        MODES,
        "A collector takes the file that such a job has joined.",
        SAME,
        script_has_joined_files,
    ),
    KnownFault(
        WRONG_SUCCESS,
        "curl and asyncssh without a temporary name, a paramiko script that closes no file",
        ["whole", "resumable"],
        "The connection or the node is lost after the last byte. The client does not notice that nothing is stored.",
        "stores the file",
        loses_close,
    ),
    KnownFault(
        WRONG_SUCCESS,
        "a paramiko script that closes neither its file nor its SFTP client",
        ["whole", "resumable"],
        "The script ends its connection as a killed one does, and nothing is stored.",
        "stores the file",
        abandons_file,
    ),
    KnownFault(
        WRONG_SUCCESS,
        "`curl -C -`, lftp's `put -c`",
        CHOSEN_MODES,
        "Another file has the name. The job adds its own tail, or sends nothing.",
        SAME,
        resumes_other_file,
    ),
    KnownFault(
        HALF_FILE,
        "all that resume",
        CHOSEN_MODES,
        "A collector takes a file that a resume has joined to another one.",
        SAME,
        resumes_other_file,
    ),
    KnownFault(
        WRONG_SUCCESS,
        "all that resume",
        ["resumable"],
        "The job has a new export, and resumes the interrupted upload of an earlier one.",
        "right if a collector has taken the incomplete file, else the same",
        resumes_other_part,
    ),
    KnownFault(
        WRONG_SUCCESS,
        "lftp",
        CHOSEN_MODES,
        "After a lost connection or node, lftp sometimes sends a later part of the file in place of an earlier one.",
        SAME,
        sends_stale_buffer,
    ),
    KnownFault(
        HALF_FILE,
        "lftp",
        CHOSEN_MODES,
        "A collector takes a file in which lftp has misplaced a part.",
        SAME,
        sends_stale_buffer,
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
        HALF_FILE,
        "all, without a temporary name",
        ["direct"],
        "A collector takes a file that is open, interrupted or written by two jobs.",
        SAME,
        is_disturbed,
    ),
]


def is_sshds_own(outcome: Outcome, kind: str, run: Run) -> bool:
    """sshd acknowledges the writes into a file that a collector has removed. A node refuses them in every mode."""
    scenario = outcome.scenario
    is_removed = scenario.trouble == "collector" and run is outcome.runs[0] and scenario.job.task != "temporary"
    return outcome.mode == "sshd" and kind == WRONG_SUCCESS and is_removed


def explanations(outcome: Outcome) -> list[KnownFault | None]:
    """Returns the first entry that covers each fault, or None."""
    faults = [fault for fault in outcome.faults() if not is_sshds_own(outcome, *fault)]
    return [next((known for known in KNOWN_FAULTS if known.covers(outcome, *fault)), None) for fault in faults]
