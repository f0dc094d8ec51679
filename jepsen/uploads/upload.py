"""What the clients' side knows of one upload."""

from dataclasses import dataclass, field, replace
from typing import Literal

from steps import Event, Step, is_ftp, size_of, user_of


def is_change(step: Step) -> bool:
    return step.verb in ["write", "ftruncate"] or "trunc" in step.flags or "excl" in step.flags


@dataclass(eq=False)
class Upload:
    opening: Step
    # The present name, with symlinks resolved. It is empty once the upload's own session has removed it.
    name: str
    # Whether a file was stored at the name when the upload began.
    replaces: bool
    state: Literal["open", "closed", "cut", "failed"] = "open"
    handles: set[str] = field(default_factory=set)
    # The requests that the reference gets at publication. There are none while the upload is written in place.
    held: list[Step] = field(default_factory=list)
    # Whether the reference got the OPEN at once. The first change decides whether the later requests are held.
    opened_early: bool = False
    # Whether that change has made it an append to a stored file.
    appends: bool = False
    # The name by which its own session knows a file that is open in place. It is empty after its own REMOVE.
    path: str = ""
    # The size that the session's last STAT gave, if that was for this name.
    told_size: int | None = None
    # Whether the stored file was empty at the OPEN, so that no two versions can be joined.
    began_empty: bool = False
    # What was stored at the name when the upload began or got that name.
    old_content: object = None
    # Its user's unfinished uploads at the name, at the time of the OPEN.
    earlier: list["Upload"] = field(default_factory=list)
    # The unfinished upload that this one continues, and the bytes that it takes over.
    continues: "Upload | None" = None
    beginning: bytes = b""
    # After a cut: the acknowledged bytes, and the lengths to which they may have shrunk.
    content: bytes = b""
    kept_sizes: tuple[int, ...] = ()
    # Whether another upload has continued this one, and was published.
    is_completed: bool = False
    # Whether somebody else has changed the name or its file since the OPEN.
    is_overtaken: bool = False
    # Whether more than an edit in place has done so.
    is_replaced: bool = False
    # Whether more than an append has changed the name, and whether anything has since the last write.
    has_other_rival: bool = False
    is_overtaken_since_write: bool = False
    # The most that the writes and sizes can have added.
    requested_bytes: int = 0
    # All that was stored at the name since the OPEN.
    versions: set[bytes] = field(default_factory=set)
    # Whether a whole file has got the name since the cut, so that the reference has none of the bytes.
    is_superseded: bool = False
    # Whether the cluster was known to remember a cut upload of its user at the OPEN.
    follows_noted_cut: bool = False
    # Whether an earlier upload guarded the name at the OPEN. A living overlay does not (protocol rule 11.11).
    was_guarded: bool = False
    # The length of an unfinished upload that the session was given before the OPEN.
    promised_size: int | None = None
    # Whether its session has opened the name with TRUNC again.
    has_later_save: bool = False
    # Whether the handle has got a write or a size.
    has_begun: bool = False
    # The offset of the first write, the end of the last, and whether each began where the one before had ended.
    start: int | None = None
    end: int = 0
    is_sequential: bool = True
    # Whether a size or a rename has cut off all bytes that the upload did not write.
    has_truncated: bool = False

    @property
    def session(self) -> str:
        return self.opening.session

    @property
    def user(self) -> str:
        return user_of(self.session)

    def has(self, flag: str) -> bool:
        return flag in self.opening.flags

    @property
    def reopening(self) -> Step:
        """The OPEN that finds or makes the file when the held requests are published."""
        flags = self.opening.flags.replace(",excl", "").replace(",trunc", "")
        return replace(self.opening, flags=flags + ",creat")

    @property
    def is_overlay(self) -> bool:
        """Whether this may be a whole file that is sent without TRUNC, as by scp."""
        return self.replaces and self.opening.flags == "write,creat" and not self.start and not self.beginning

    @property
    def is_whole(self) -> bool:
        """Whether the result owes nothing to an earlier file."""
        return (self.has("trunc") and not self.has("excl")) or self.has_truncated

    @property
    def began_as_edit(self) -> bool:
        return self.has("excl") or (self.replaces and not self.has("trunc") and not self.continues)

    @property
    def has_changes(self) -> bool:
        return any(map(is_change, self.held))

    @property
    def is_unchanged(self) -> bool:
        """Whether the held requests at most set the size that the file had."""
        size = len(self.old_content) if isinstance(self.old_content, bytes) else 0
        return all(step.verb == "ftruncate" and step.size == size for step in self.held if is_change(step))

    @property
    def began_whole(self) -> bool:
        return self.is_whole or bool(self.continues and self.continues.began_whole)

    @property
    def may_become_edit(self) -> bool:
        return self.opened_early and (self.appends or not self.is_whole)

    @property
    def appended_size(self) -> int:
        """The size that the client takes the file to have with its held append."""
        if not self.has("append"):
            return self.end
        return size_of(self.old_content) + sum(step.size for step in self.held if step.verb == "write")

    @property
    def counts_as_cut(self) -> bool:
        """An FTP client stalls while another session waits for an answer. An SFTP client answers keepalives."""
        return self.state == "cut" or (self.state == "open" and self.replaces and is_ftp(self.session))

    @property
    def is_append(self) -> bool:
        return self.has("append") and not self.has("trunc") and not self.has("excl")

    @property
    def only_appends(self) -> bool:
        """Whether no held request depends on where the upload's bytes lie in the file."""
        appending = {step.handle for step in self.held if "append" in step.flags}
        changes = [step for step in self.held if step.verb in ["write", "ftruncate"]]
        return self.has("append") and all(step.verb == "write" and step.handle in appending for step in changes)

    @property
    def holds_turn(self) -> bool:
        writes_at_offset = self.start is not None and not self.has("creat") and not self.has("trunc")
        return (self.is_append or writes_at_offset) and self.opening.handle in self.handles

    @property
    def is_resumable(self) -> bool:
        is_draft = self.has("trunc") or bool(self.continues or self.kept_sizes)
        return self.state == "cut" and is_draft and not self.is_overtaken

    @property
    def guards_name(self) -> bool:
        """Whether its user would join two versions by going on from the stored file."""
        if not self.replaces or self.is_overtaken or not self.held:
            return False
        if self.is_overlay and not self.continues:
            return self.state == "cut" and self.start == 0 and self.is_sequential and not self.began_empty
        return self.has("trunc") or self.continues is not None

    def shows_replaced_version(self, event: Event) -> bool:
        """Whether a READ or FSTAT gives a version that the file had before another replaced it."""
        if not self.is_replaced or event.step.verb not in ["read", "fstat"]:
            return False
        return any(event.answer.value in [content, len(content)] for content in self.versions)

    def may_refuse_others(self, meets_file: bool) -> bool:
        """Whether this unfinished upload may stop another of its user, which finds a stored file or a free name."""
        only_appends = self.has("append") and not self.has("trunc") and not is_ftp(self.session)
        return self.replaces or bool(self.continues or self.kept_sizes) or (meets_file and not only_appends)

    def record(self, step: Step) -> None:
        self.requested_bytes = max(self.requested_bytes, step.offset) + step.size
        self.has_begun |= step.verb in ["write", "ftruncate"]
        if step.verb == "write":
            self.is_overtaken_since_write = False
            if self.start is None:
                self.start = self.end = step.offset
            self.is_sequential &= step.offset == self.end
            self.end = step.offset + step.size
        elif step.verb == "ftruncate":
            is_covered = self.is_sequential and not self.start and not self.has("append") and step.size <= self.end
            self.has_truncated |= is_covered or step.size == 0
            self.is_sequential &= step.size == self.end
        elif step.verb == "open":
            self.handles.add(step.handle)
            self.is_sequential = False
        elif step.verb == "close":
            self.handles.remove(step.handle)
