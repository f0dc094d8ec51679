"""Checks that each acknowledged byte is in a named file, unless a later request has replaced or removed it.

This check asks no reference, so it also finds a loss that OpenSSH shares. It follows each write by its letter.
"""

from dataclasses import dataclass, field
from pathlib import PurePath

from steps import RENAMES, Case, Event, Step, Tree, user_of


@dataclass
class Write:
    step: Step
    # A CLOSE or a publishing `fsync` acknowledges all writes of its handle.
    is_acknowledged: bool = False
    # The number of its bytes that later requests have replaced or removed.
    released_bytes: int = 0


@dataclass(eq=False)
class Handle:
    opening: Step
    # The names that its file may have, after renames and links.
    names: set[str]
    # The offset at which a write appends without the flag: the size from STAT, and then the end of each such write.
    append_offset: int | None
    # Whether the client has asked to replace stored bytes.
    replaces: bool
    # The letters of the stored files that it has asked to replace.
    replaced: set[int] = field(default_factory=set)
    # Whether its own session has taken the file's name. Programs go on using such a temporary file.
    is_temporary: bool = False
    writes: list[Write] = field(default_factory=list)


def count(letter: bytes, tree: Tree) -> int:
    """Returns the most bytes of a write that one file has. Hard links show the same bytes twice."""
    return max((file.count(letter) for file in tree.values() if isinstance(file, bytes)), default=0)


class Losses:
    def __init__(self, case: Case) -> None:
        self.case = case
        self.stored: Tree = {}
        self.handles: dict[str, Handle] = {}
        # The handles that have had no successful CLOSE. A resume may finish what one of them has asked for.
        self.unfinished: list[Handle] = []
        self.writes: list[Write] = []
        # Each session's last STAT, as a name and a size.
        self.last_stats: dict[str, tuple[str, object]] = {}
        # Each session and name with a download.
        self.downloads: set[tuple[str, str]] = set()
        # The letters that each user has downloaded or written. A collector may have a pool of sessions.
        self.known: dict[str, set[int]] = {"owner": set(), "other": set()}

    def apply(self, event: Event) -> Step | None:
        """Returns a write that is lost after the event."""
        step = event.step
        if event.answer.ok:
            self.note_request(event)

        for handle in self.handles.values():
            if handle.replaces:
                handle.replaced |= self.letters_at(*handle.names)

        for write in self.writes:
            gone_bytes = count(write.step.letter, self.stored) - count(write.step.letter, event.stored)
            if gone_bytes > 0 and self.may_take(event, write):
                write.released_bytes += gone_bytes

        self.stored = event.stored
        if step.verb == "close":
            handle = self.handles.pop(step.handle)
            if event.answer.ok:
                self.unfinished.remove(handle)
        if event.answer.ok and step.verb in ["remove", *RENAMES]:
            self.downloads -= {(step.session, step.name), (step.session, step.target)}
        for session in step.cut_sessions():
            self.forget(session)

        for write in self.writes:
            if write.is_acknowledged and count(write.step.letter, self.stored) + write.released_bytes < write.step.size:
                return write.step
        return None

    def may_take(self, event: Event, write: Write) -> bool:
        """Whether the request asks to replace or remove the write's stored bytes."""
        step = event.step
        letter = write.step.letter[0]
        user = user_of(step.session)

        if event.answer.ok and step.verb == "remove" and letter in self.letters_at(step.name):
            if letter in self.known[user] or (step.session, step.name) not in self.downloads:
                return True
            return any(letter in handle.replaced for handle in self.own_handles(step.session, step.name))
        if event.answer.ok and step.verb == "posix-rename" and letter in self.letters_at(step.target):
            return True
        if event.answer.ok and step.verb == "truncate" and letter in self.letters_at(*self.aliases(step.name)):
            return True
        return any(user_of(one.opening.session) == user and letter in one.replaced for one in self.unfinished)

    def letters_at(self, *names: str) -> set[int]:
        letters: set[int] = set()
        for name in names:
            if isinstance(file := self.stored.get(name), bytes):
                letters.update(file)
        return letters

    def aliases(self, name: str) -> set[str]:
        """The stored tree does not show where a symlink leads. Sequences have only two relative targets."""
        if self.stored.get(name) == "symlink":
            return {name, "a", "b", *(str(PurePath(name).with_name(target)) for target in "ab")}
        return {name}

    def own_handles(self, session: str, *names: str) -> list[Handle]:
        return [one for one in self.handles.values() if one.opening.session == session and one.names & set(names)]

    def note_request(self, event: Event) -> None:
        step = event.step
        if step.verb in ["close", "truncate", *RENAMES]:
            # The client knows that its own change has outdated the size.
            self.last_stats.pop(step.session, None)

        if step.verb == "open":
            self.open(step)
        elif step.handle:
            self.on_handle(event, self.handles[step.handle])
        else:
            self.on_path(event)

    def open(self, step: Step) -> None:
        # FTP's REST gives the offset at the OPEN.
        append_offset = step.offset or None
        name, size = self.last_stats.pop(step.session, ("", None))
        may_append = "read" not in step.flags and (size != 0 or "creat" in step.flags)
        if name == step.name and isinstance(size, int) and may_append:
            append_offset = size

        # This handle joins the session's open file. Each goes on sharing it after the other's CLOSE.
        for other in self.own_handles(step.session, step.name):
            append_offset = other.append_offset = None

        handle = Handle(step, self.aliases(step.name), append_offset, replaces="trunc" in step.flags)
        self.handles[step.handle] = handle
        self.unfinished.append(handle)

    def on_handle(self, event: Event, handle: Handle) -> None:
        step = event.step
        if step.verb == "write":
            self.write(step, handle)
        elif step.verb == "ftruncate":
            handle.replaces = True
            self.release_drafts(self.own_handles(step.session, *handle.names))
        elif step.verb == "read":
            self.note_download(event, handle.opening.name)
        elif step.verb == "close" or (step.verb == "fsync" and not self.case.has_versions):
            for write in handle.writes:
                write.is_acknowledged |= not handle.is_temporary

    def write(self, step: Step, handle: Handle) -> None:
        # Several handles of one session share their file, so each offset is meant as it is.
        is_alone = len(self.own_handles(step.session, *handle.names)) == 1
        if is_alone and step.offset == handle.append_offset:
            handle.append_offset = step.offset + step.size
        elif "append" not in handle.opening.flags:
            handle.append_offset = None
            handle.replaces = True
            self.release_overwritten(step, handle)

        write = Write(step)
        handle.writes.append(write)
        self.writes.append(write)
        self.known[user_of(step.session)].add(step.letter[0])

    def release_overwritten(self, step: Step, handle: Handle) -> None:
        """A draft is in no stored file, so only the offsets show what a write replaces in it."""
        for other in self.own_handles(step.session, *handle.names):
            if other is not handle:
                self.release_drafts([other])

        for write in handle.writes:
            start = max(step.offset, write.step.offset)
            end = min(step.offset + step.size, write.step.offset + write.step.size)
            write.released_bytes += max(end - start, 0)

    def release_drafts(self, handles: list[Handle]) -> None:
        for handle in handles:
            for write in handle.writes:
                write.released_bytes = write.step.size

    def on_path(self, event: Event) -> None:
        step = event.step
        if step.verb == "stat":
            self.last_stats[step.session] = (step.name, event.answer.value)
        elif step.verb == "get":
            self.note_download(event, step.name)
        elif step.verb == "truncate":
            for handle in self.own_handles(step.session, step.name):
                handle.replaces = True
                self.release_drafts([handle])
        elif step.verb in ["remove", "posix-rename"]:
            for handle in self.own_handles(step.session, step.target or step.name):
                handle.is_temporary = True

        if step.verb == "posix-rename":
            # A renamed draft replaces its target only at CLOSE.
            for handle in self.own_handles(step.session, step.name):
                handle.replaced |= self.letters_at(step.target)

        if step.target:
            self.follow(step)

    def follow(self, step: Step) -> None:
        """Gives the open handles their further names after a rename or a link."""
        for handle in self.handles.values():
            for name in list(handle.names):
                if name == step.name or name.startswith(step.name + "/"):
                    handle.names.add(step.target + name.removeprefix(step.name))

    def note_download(self, event: Event, name: str) -> None:
        step = event.step
        assert isinstance(event.answer.value, bytes)
        self.known[user_of(step.session)].update(event.answer.value)

        # A session that reads its own upload back collects nothing.
        if not any("write" in handle.opening.flags for handle in self.own_handles(step.session, name)):
            self.downloads.add((step.session, name))

    def forget(self, session: str) -> None:
        self.handles = {key: one for key, one in self.handles.items() if one.opening.session != session}
        self.downloads = {key for key in self.downloads if key[0] != session}
        self.last_stats.pop(session, None)
