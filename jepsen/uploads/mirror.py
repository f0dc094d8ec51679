"""Sends a node's recorded requests to the reference, which gives every expected byte and answer.

The mirror only decides when the reference gets a request. An upload's requests are held until its publication, and
an edit's are sent at once. Where more than one order is allowed, `choose` picks one.
"""

from collections.abc import Callable
from dataclasses import replace
from pathlib import PurePath

from reference import Reference, read_tree
from steps import QUESTIONS, RENAMES, Answer, Case, Event, Step, Tree, is_ftp, size_of, user_of
from upload import Upload

# sftp-server ends at a request of more than 256 KiB.
MAX_WRITE_BYTES = 128 << 10


class Mirror:
    def __init__(self, case: Case, reference: Reference, scratch: Reference, choose: Callable[[int], int]) -> None:
        self.case, self.reference, self.scratch, self.choose = case, reference, scratch, choose
        self.uploads: dict[str, Upload] = {}
        # Each open download, with all that its file has held since the OPEN.
        self.downloads: dict[str, list[Answer]] = {}
        # The sessions that have opened a file for reading.
        self.readers: set[str] = set()
        # The handle with which each session still reads each name. Its STAT then gives the stored size.
        self.reading: dict[tuple[str, str], str] = {}
        self.stored: Tree = {}
        # The last size that each session got for each name, and those sizes that another session has outdated.
        self.sizes: dict[tuple[str, str], int] = {}
        self.outdated: set[tuple[str, str]] = set()
        # The name and the size of each session's last STAT, until the session uses or changes that name.
        self.last_stats: dict[str, tuple[str, int]] = {}
        # Each session and name with a download, and each user and name whose present version that user has got.
        self.fetched: set[tuple[str, str]] = set()
        self.current: set[tuple[str, str]] = set()
        # Those sizes that were an unfinished upload's, until the session acts on them.
        self.promised: dict[tuple[str, str], int] = {}
        # Each user and name with a cut upload that the cluster is known to remember.
        self.noted: set[tuple[str, str]] = set()
        self.has_crashed = False
        # The sum of all growth of the stored files. Removed bytes may count until a scan.
        self.added_bytes = 0
        reference.reset()

    def may(self) -> bool:
        return self.choose(2) == 1

    def at(self, name: str) -> list[Upload]:
        return [one for one in dict.fromkeys(self.uploads.values()) if name and one.name == name]

    def below(self, folder: str) -> list[Upload]:
        return [one for one in dict.fromkeys(self.uploads.values()) if one.name.startswith(folder + "/")]

    def held_by(self, session: str, name: str) -> list[Upload]:
        """Returns the session's open drafts, newest first."""
        return [one for one in reversed(self.at(name)) if one.session == session and one.state == "open" and one.held]

    def own_draft(self, session: str, name: str) -> Upload | None:
        return next((one for one in self.held_by(session, name) if not one.may_become_edit), None)

    def unfinished(self, session: str, name: str) -> list[Upload]:
        return [one for one in self.at(name) if one.user == user_of(session) and one.held]

    def name_of(self, step: Step) -> str:
        if step.verb == "symlink":
            return step.target
        # A draft holds its name in its own session, even if another has put a symlink there (protocol rule 11.9).
        if step.verb in ["chmod", "truncate"] and self.own_draft(step.session, step.name):
            return step.name
        if step.verb in ["open", "stat", "get", "chmod", "truncate"]:
            return self.reference.resolve(step.name)
        return self.uploads[step.handle].name if step.handle in self.uploads else step.name

    def is_stored(self, name: str) -> bool:
        return isinstance(self.stored.get(name), bytes)

    def told_size(self, step: Step) -> int | None:
        name, size = self.last_stats.get(step.session, ("", 0))
        return size if name == step.name else None

    def apply(self, event: Event) -> Answer:
        """Returns the reference's answer. A request that the node has refused changes no file."""
        step = event.step
        name = self.name_of(step)
        if step.flags == "read" or step.handle in self.downloads:
            return self.download(event)

        if step.verb not in ["stat", "lstat"]:
            self.settle(step, name)
            self.settle(step, step.target)
        actor = self.own_draft(step.session, name) if step.verb in [*RENAMES, "truncate"] else None
        is_edit = step.handle in self.uploads and not self.uploads[step.handle].held

        if step.cut_sessions() or step.verb == "calm":
            answer = self.cut(event)
        elif step.verb == "open":
            answer = self.open(event, name)
        elif step.handle:
            answer = self.on_handle(event, self.uploads[step.handle])
        else:
            answer = self.on_path(event, name)

        changed = self.note_changes(event, name)
        self.note_sizes(event, name, answer, changed)
        self.note_last_stat(event)
        self.note_downloads(event, name, changed)
        self.end_notes(event, name)
        rival = self.uploads.get(step.handle)
        for upload in self.uploads.values():
            if isinstance(content := self.stored.get(upload.name), bytes):
                upload.versions.add(content)
            if upload.name in changed and upload is not self.uploads.get(step.handle, actor):
                upload.is_overtaken = True
                upload.is_replaced |= not is_edit
                upload.is_overtaken_since_write = True
                upload.has_other_rival |= not (rival and rival.is_append and rival.opening.name == upload.name)
        return answer

    def settle(self, step: Step, name: str) -> None:
        """Stores the overlays and appends that another request of their session meets."""
        for upload in self.held_by(step.session, name):
            if upload.may_become_edit and step.handle not in upload.handles and not self.may():
                for other in self.at(name):
                    other.is_overtaken |= other is not upload
                self.publish(upload)

    def download(self, event: Event) -> Answer:
        step, answer = event.step, self.reference.send(event.step)
        if step.verb == "close":
            self.reading = {key: handle for key, handle in self.reading.items() if handle != step.handle}
        if step.verb == "open":
            self.readers.add(step.session)
            if event.answer.ok:
                self.fetched.add((step.session, step.name))
                self.reading[step.session, self.name_of(step)] = step.handle
            self.downloads[step.handle] = [self.reference.send(replace(step, verb="read"))]
            return answer if event.answer.ok else self.downloads[step.handle][0]
        return event.answer if step.verb == "read" and event.answer in self.downloads[step.handle] else answer

    def note_changes(self, event: Event, name: str) -> set[str]:
        """Reads the reference's files again, and returns the names that the event has touched."""
        for handle, versions in self.downloads.items():
            versions.append(self.reference.send(Step("A", "read", handle)))

        step = event.step
        before, self.stored = self.stored, read_tree(self.reference.root)
        self.added_bytes += sum(max(size_of(file) - size_of(before.get(path)), 0) for path, file in self.stored.items())
        changed = {path for path in before | self.stored if before.get(path) != self.stored.get(path)}
        if event.answer.ok and step.verb in ["close", "fsync", "remove", "truncate", *RENAMES]:
            changed |= {name, step.target}
        return changed

    def note_sizes(self, event: Event, name: str, expected: Answer, changed: set[str]) -> None:
        step, own = event.step, (event.step.session, name)
        if step.verb in ["stat", "lstat"] or (event.answer.ok and step.verb not in QUESTIONS):
            self.promised.pop(own, None)
            self.promised.pop((step.session, step.target), None)

        if step.verb in ["stat", "lstat"]:
            self.sizes[own] = event.answer.value if isinstance(event.answer.value, int) else 0
            self.outdated.discard(own)
            if event.answer.ok and event.answer != expected:
                self.promised[own] = self.sizes[own]
            elif (step.verb == "lstat" or own in self.reading) and self.unfinished(*own):
                self.outdated.add(own)
        elif step.verb not in QUESTIONS:
            self.outdated |= {key for key in self.sizes if key[0] != step.session and key[1] in {name, *changed}}

    def note_last_stat(self, event: Event) -> None:
        step = event.step
        if step.verb == "stat":
            self.last_stats[step.session] = (step.name, self.sizes[step.session, self.name_of(step)])
            return

        names = [step.name, step.target]
        if step.verb == "close":
            names = [self.uploads[step.handle].name]
        is_use = event.answer.ok and step.verb in ["open", "close", "truncate", "remove", *RENAMES]
        if is_use and self.last_stats.get(step.session, ("",))[0] in names:
            self.last_stats.pop(step.session, None)

    def note_downloads(self, event: Event, name: str, changed: set[str]) -> None:
        step = event.step
        if step.verb not in QUESTIONS:
            self.current = {key for key in self.current if key[1] not in {name, *changed}}
        if not event.answer.ok:
            return

        if step.verb in ["get", "read"]:
            self.fetched |= {(step.session, name), (step.session, step.name)}
        if step.verb == "get" and not self.held_by(step.session, name):
            self.current.add((user_of(step.session), name))

    def end_notes(self, event: Event, name: str) -> None:
        """Any change by a user may end its note. An OPEN that can only go on from the stored file does not."""
        step = event.step
        is_plain_open = step.verb == "open" and "trunc" not in step.flags and "excl" not in step.flags
        if step.verb in QUESTIONS or (is_plain_open and self.is_stored(name)):
            return
        self.noted -= {(user_of(step.session), path) for path in [name, step.target]}

    def open(self, event: Event, name: str) -> Answer:
        step = replace(event.step, name=name)
        draft = self.own_draft(step.session, name)
        if not event.answer.ok:
            return self.trial(draft or self.last_cut(step.session, name), event.step)

        if draft and "trunc" in step.flags:
            # A second save begins its own draft. The file exists for its client, who may have left out CREAT.
            step = replace(step, flags=step.flags + ",creat")
            draft.has_later_save = True
        elif draft and not ((draft.is_overtaken or "symlink" in self.stored.values()) and self.may()):
            answer = self.trial(draft, step)
            self.uploads[step.handle] = draft
            draft.held.append(step)
            draft.record(step)
            return answer

        upload = Upload(step, name, self.is_stored(name), handles={step.handle})
        upload.began_empty = self.stored.get(name) == b""
        upload.old_content = self.stored.get(name)
        upload.told_size = self.told_size(event.step)
        if not upload.has("trunc") and not upload.has("excl"):
            upload.promised_size = self.promised.get((step.session, name))
            upload.follows_noted_cut = (upload.user, name) in self.noted
            self.choose_beginning(upload)
        self.uploads[step.handle] = upload

        if upload.began_as_edit and not self.case.has_versions and not is_ftp(step.session):
            upload.opened_early = True
            upload.path = name
            return self.reference.send(event.step)

        if upload.has("excl"):
            upload.held = [upload.reopening]
            self.imply_folder(event, name)
            return self.reference.send(event.step)

        # TRUNC needs no CREAT where a part stands for the file.
        parts = [one for one in self.unfinished(step.session, name) if one.kept_sizes and not one.is_superseded]
        found = parts[-1] if parts and upload.has("trunc") and not upload.has("creat") else upload
        answer = self.trial(draft or found, event.step, make_folder=self.case.storage == "s3")
        upload.held = [step]
        return answer

    def last_cut(self, session: str, name: str) -> Upload | None:
        if self.case.quota_bytes:  # A part makes room for any other upload.
            return None

        latest = self.unfinished(session, name)[-1:]
        return next((one for one in latest if one.kept_sizes and not one.is_overtaken), None)

    def choose_beginning(self, upload: Upload) -> None:
        """Lets an upload go on from an unfinished one, which may have lost its tail."""
        earlier = upload.earlier = self.unfinished(upload.session, upload.name)
        options: list[tuple[Upload | None, bytes]] = []
        for one in reversed(earlier):
            # A resume never destroys a file that came later.
            if upload.replaces and upload.old_content != one.old_content:
                continue
            for size in () if one.is_superseded else one.kept_sizes:
                # An append has no offset, so only a client that knows of the loss can make up for it.
                if not upload.has("append") or size in [len(one.content), self.sizes.get((upload.session, one.name))]:
                    options.append((one, one.content[:size]))
            if one.replaces and one.counts_as_cut and (one.is_whole or one.continues):
                options.append((one, b""))

        upload.was_guarded = any(one.guards_name for one in earlier)
        if not options or not upload.was_guarded or upload.is_overlay:
            options.append((None, b""))
        upload.continues, upload.beginning = options[self.choose(len(options))]

    def on_handle(self, event: Event, upload: Upload) -> Answer:
        step = event.step
        if event.answer.ok and upload.opened_early and not upload.has_begun and step.verb in ["write", "ftruncate"]:
            self.begin_draft(step, upload)
        keeps_size = upload.appends and step.verb == "ftruncate" and step.size == upload.appended_size
        upload.record(step)
        if upload.appends and upload.is_sequential and step.verb == "write":
            step = replace(step, flags="append")

        if not event.answer.ok:
            if step.verb in ["write", "close"] or (step.verb in ["ftruncate", "fsync"] and self.may()):
                upload.state = "failed"
            return Answer()
        if not upload.name:
            return event.answer
        if upload.state == "failed" and upload.held and step.verb == "close":
            return Answer(False, reason="the upload has failed")

        if upload.held and keeps_size:
            return Answer()

        if upload.held and self.may_store_nothing(step, upload) and self.may():
            if not upload.handles:
                upload.held, upload.state = [], "closed"
            return Answer()

        if upload.held and self.is_published_by(step, upload):
            self.publish(upload)
        if step.verb == "close" and not upload.handles:
            upload.state = "closed"

        if not upload.held:
            return event.answer if upload.shows_replaced_version(event) else self.reference.send(step)
        if step.verb in QUESTIONS:
            return event.answer if upload.is_overtaken else self.trial(upload, step)
        upload.held.append(step)
        return Answer()

    def may_store_nothing(self, step: Step, upload: Upload) -> bool:
        # An empty draft need not replace a later save of its session.
        if step.verb in ["close", "fsync"] and upload.has_later_save and upload.is_overtaken:
            return self.trial(upload, Step("A", "get", name=upload.name)).value == b""

        # A version without changes need not bring a removed file back.
        return step.verb == "close" and upload.began_as_edit and upload.is_unchanged

    def begin_draft(self, step: Step, upload: Upload) -> None:
        """Holds an append or an overlay from its first change. Any other handle on a stored file is an edit."""
        start = step.offset if step.verb == "write" else step.size
        if upload.has("excl"):
            appends = upload.has("append")
            overlays = start == 0
        elif upload.has("read"):
            return
        else:
            appends = upload.has("append") or (start > 0 and start == upload.told_size)
            overlays = start == 0 and upload.has("creat")
        if not (appends or overlays) or not upload.path:
            return

        # Only a plain append can do without the file that it has opened.
        may_lack_file = upload.is_overtaken and (upload.has("excl") or not appends)
        if (may_lack_file or self.is_open_twice(upload)) and self.may():
            return

        upload.name = upload.path
        upload.held = [upload.reopening]
        upload.appends = appends
        if appends and not upload.has("append"):
            upload.start = upload.end = start

    def is_published_by(self, step: Step, upload: Upload) -> bool:
        if step.verb == "close" or (step.verb == "fsync" and not self.case.has_versions):
            return True
        if not upload.may_become_edit or step.verb not in ["write", "ftruncate"]:
            return False

        # An append or an overlay turns out to be an edit.
        if upload.appends:
            return step.verb == "ftruncate" or not (upload.has("append") or upload.is_sequential)
        return not upload.is_sequential and not self.may()

    def is_open_twice(self, upload: Upload) -> bool:
        """Whether the session may have another handle on the file, under any name."""
        others = [one for one in self.uploads.values() if one is not upload and one.handles]
        return upload.session in self.readers or any(one.session == upload.session for one in others)

    def publish(self, upload: Upload) -> None:
        if upload.opened_early and not upload.appends and not self.may():
            for step in upload.held[1:]:
                self.reference.send(step)
        elif not self.case.has_versions and (upload.appends or (upload.is_append and not upload.is_whole)):
            self.replay(upload, self.reference)
        else:
            if self.reference.has_other_links(upload.name) and not self.may():
                self.reference.detach(upload.name)
            if self.stored.get(upload.name) == "symlink":
                self.reference.send(Step("A", "remove", name=upload.name))
            self.replay(upload, self.reference)

        upload.held = []
        # Writes from the start of an empty file go on as an append, unless the client has set a size.
        upload.appends |= upload.may_become_edit and upload.began_empty
        if upload.continues:
            upload.continues.is_completed = True
        if upload.is_whole or upload.continues:
            self.forget_cuts(upload.session, upload.name)
        if upload.has("trunc") and not upload.has("excl"):
            for one in self.at(upload.name):
                one.is_superseded |= one.state == "cut"

    def forget_cuts(self, session: str, name: str) -> None:
        for one in self.unfinished(session, name):
            if one.state != "open" and not one.handles:
                one.held = []

    def replay(self, upload: Upload, server: Reference, make_folder: bool = True) -> None:
        """Sends the held requests, as if the upload began now and at its present name."""
        if make_folder:
            server.send(Step("A", "mkdir", name=str(PurePath(upload.name).parent)))

        # A cut upload counts once, and empties the file only if it had asked for that.
        if upload.continues and not upload.continues.is_completed:
            flags = "write,creat,trunc" if upload.continues.began_whole else "write,creat"
            server.send(Step("A", "open", "cut", upload.name, flags=flags))
            for offset in range(0, len(upload.beginning), MAX_WRITE_BYTES):
                piece = upload.beginning[offset : offset + MAX_WRITE_BYTES]
                server.send(Step("A", "write", "cut", offset=offset, letter=piece, size=1))

        for step in upload.held:
            flags = step.flags + ",creat" if "trunc" in step.flags else step.flags
            server.send(replace(step, name=upload.name, flags=flags))

    def trial(self, draft: Upload | None, step: Step, make_folder: bool = True) -> Answer:
        """Returns the answer on a copy of the files, in which the draft has its name."""
        self.scratch.reset(self.reference)
        if draft:
            # The draft stays a file for its session, although another has made a folder at its name.
            if draft.is_overtaken and self.stored.get(draft.name) == "folder":
                self.scratch.send(Step("A", "rmdir", name=draft.name))
            self.replay(draft, self.scratch, make_folder)
            # On S3 a key needs no folder. The new name's folder appears only with the published file.
            if self.case.storage == "s3" and step.verb in RENAMES and step.name == draft.name:
                self.scratch.send(Step("A", "mkdir", name=str(PurePath(step.target).parent)))
            if is_ftp(draft.session):
                self.scratch.release(draft.opening.handle)
        return self.scratch.send(step)

    def on_path(self, event: Event, name: str) -> Answer:
        step = event.step
        draft, covered = self.own_draft(step.session, name), self.own_draft(step.session, step.target)

        if step.verb in QUESTIONS:
            draft = self.own_draft(step.session, step.name) or draft
            # STAT also shows an overlay or an append, and leaves it a draft.
            if step.verb in ["stat", "lstat"]:
                draft = next(iter(self.held_by(step.session, step.name) + self.held_by(step.session, name)), None)
            if draft and draft.is_overtaken:
                return event.answer
            return self.trial(draft, step) if draft else self.reference.send(step)

        # RMDIR means the folder that another has made at the draft's name.
        if step.verb == "rmdir" and self.stored.get(name) == "folder":
            draft = None

        inner = None
        for upload in self.below(name) if step.verb == "rmdir" else []:
            inner = inner or self.own_draft(step.session, upload.name)

        if not event.answer.ok:
            if draft and step.verb == "truncate" and self.may():
                draft.state = "failed"
            return self.trial(covered or draft or inner, step)

        self.imply_folder(event, step.target or name)

        answer = self.trial(draft or covered or inner, step)
        if covered:
            covered.name = ""
        if draft:
            self.change_draft(draft, step)
            return answer

        # With encryption, another size makes a new version, which the other hard links do not get.
        is_version = step.verb == "truncate" and self.case.has_versions
        if is_version and self.reference.has_other_links(name) and not self.may():
            self.reference.detach(name)

        self.reference.send(step)
        if step.verb in ["remove", *RENAMES]:
            for upload in self.at(name):
                if upload.session == step.session:
                    upload.path = step.target
            for upload in self.below(name):
                if upload.session == step.session and upload.path:
                    upload.path = step.target + upload.path.removeprefix(name)
        if step.verb == "remove":
            if self.unfinished(step.session, name):
                answer = Answer()
            self.forget_cuts(step.session, name)
        if step.verb == "rmdir":
            # A part goes with its folder.
            for upload in self.below(name):
                upload.is_overtaken |= upload.state == "cut"
        if step.verb in RENAMES:
            self.follow_rename(name, step.target)
        return answer

    def imply_folder(self, event: Event, name: str) -> None:
        if self.case.storage == "s3" and "/" in name and "d" in event.stored:
            self.reference.send(Step("A", "mkdir", name="d"))

    def change_draft(self, draft: Upload, step: Step) -> None:
        if step.verb == "truncate":
            resize = replace(step, verb="ftruncate", handle=min(draft.handles))
            draft.held.append(resize)
            draft.record(resize)
        elif step.verb == "remove":
            self.reference.send(step)
            draft.name = ""
        elif step.verb in RENAMES:
            # The old version goes. A stored target stays until the draft is published.
            if not draft.is_overtaken or self.may():
                self.reference.send(replace(step, verb="remove", target=""))
            draft.name = step.target
            draft.old_content = self.stored.get(step.target, draft.old_content)
            draft.opened_early = False
            # The draft replaces whatever the target holds.
            if not draft.replaces and not draft.continues and step.target in self.stored:
                draft.held.insert(0, Step("A", "remove"))
            draft.replaces = self.is_stored(step.target)
            draft.has_truncated |= draft.replaces

    def follow_rename(self, name: str, target: str) -> None:
        for upload in self.at(name):
            if upload.handles and not upload.held:
                upload.name = target
        for upload in self.below(name):
            upload.is_overtaken = upload.is_replaced = True
            upload.is_overtaken_since_write = upload.has_other_rival = True
            if not upload.held or not self.may():
                upload.name = target + upload.name.removeprefix(name)

    def cut(self, event: Event) -> Answer:
        if event.step.verb.endswith("kill"):
            self.has_crashed = True
            # Only a node's memory holds which versions a user has got.
            self.current.clear()

        for upload in self.uploads.values():
            if upload.session not in event.step.cut_sessions() or not upload.handles:
                continue

            upload.handles.clear()
            # An append to a stored file leaves no note.
            if upload.appends:
                upload.held = []
            self.outdated |= {key for key in self.sizes if key[1] == upload.name}
            if upload.state == "open":
                upload.state = "cut"
                content = self.trial(upload, Step("A", "get", name=upload.name)).value
                upload.content = content if isinstance(content, bytes) else b""
                sizes = {size for name, size in event.parts if name == PurePath(upload.name).name}
                upload.kept_sizes = tuple(size for size in sorted(sizes) if 0 < size <= len(upload.content))
                # An FTP client that is cut never reads the reply which tells it of a full quota.
                if is_ftp(upload.session) and self.case.quota_bytes and not upload.kept_sizes and self.may():
                    upload.state = "failed"
                # The cluster lists no folders, so only a name at the top is certain.
                if upload.name in event.running:
                    self.noted.add((upload.user, upload.name))

        self.sizes = {key: size for key, size in self.sizes.items() if key[0] not in event.step.cut_sessions()}
        self.reading = {key: one for key, one in self.reading.items() if key[0] not in event.step.cut_sessions()}
        self.fetched = {key for key in self.fetched if key[0] not in event.step.cut_sessions()}
        self.last_stats = {key: one for key, one in self.last_stats.items() if key not in event.step.cut_sessions()}
        self.outdated &= set(self.sizes)
        self.promised = {key: size for key, size in self.promised.items() if key in self.sizes}
        return Answer()
