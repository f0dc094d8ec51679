"""The answers that may differ from the reference's. No waiver covers stored bytes or the content of a download."""

from mirror import Mirror
from steps import QUESTIONS, RENAMES, Event, Step, is_ftp, size_of, user_of
from upload import Upload


def waiver_for(event: Event, mirror: Mirror) -> str | None:
    """Names the waiver that fits. The mirror has not got the event yet."""
    step, answer = event.step, event.answer
    if answer.ok:
        return other_size(event, mirror)
    if "quota" in answer.reason.lower() and may_exceed_quota(step, mirror):
        return "the quota is full"
    if "quota" in answer.reason.lower() and step.verb in ["link", *RENAMES] and may_be_lent(step.name, mirror):
        return "a file that lends its room keeps its one name"
    if step.handle in mirror.uploads:
        return refused_on_handle(step, mirror.uploads[step.handle], mirror)
    return refused_on_path(step, mirror)


def may_exceed_quota(step: Step, mirror: Mirror) -> bool:
    """Whether the request can store bytes, and these may not fit beside all that a node can still count."""
    stores_nothing = step.verb in [*QUESTIONS, "remove", "mkdir", "rmdir"] or step.flags == "read"
    if not mirror.case.quota_bytes or stores_nothing or step.handle in mirror.downloads:
        return False
    # A dead node's grant counts until a scan.
    if mirror.has_crashed:
        return True

    needed = step.offset + step.size
    if step.verb == "link" or (mirror.case.has_versions and not step.handle in mirror.uploads):
        name = mirror.name_of(step)
        needed += sum(size_of(file) for path, file in mirror.stored.items() if f"{path}/".startswith(f"{name}/"))

    for upload in set(mirror.uploads.values()):
        if upload.state != "closed":
            needed += upload.requested_bytes + len(upload.beginning)
            needed += size_of(upload.old_content) if mirror.case.has_versions else 0
    return mirror.added_bytes + needed > mirror.case.quota_bytes


def may_be_lent(name: str, mirror: Mirror) -> bool:
    """Whether a replacement may have borrowed the file's room, because other nodes held the rest as grants."""
    return bool(mirror.case.quota_bytes) and any(one.replaces and one.handles for one in mirror.at(name))


def other_size(event: Event, mirror: Mirror) -> str | None:
    step, size = event.step, event.answer.value
    earlier = mirror.unfinished(step.session, mirror.name_of(step))

    if step.verb in ["stat", "lstat"] and any(size in one.kept_sizes for one in earlier):
        return "a cut upload shows its kept length"
    if step.verb == "stat" and size == "no size" and earlier:
        return "STAT has no size if nothing is kept"
    return None


def refused_on_path(step: Step, mirror: Mirror) -> str | None:
    name = mirror.name_of(step)
    draft, earlier = mirror.own_draft(step.session, name), mirror.unfinished(step.session, name)
    is_download = step.verb == "get" or step.flags == "read"
    is_cut = any(one.counts_as_cut for one in earlier) or (step.session, name) in mirror.promised

    if step.verb == "stat" and is_ftp(step.session) and earlier:
        return "SIZE fails at an unfinished replacement"
    if (is_download or step.verb == "truncate") and is_cut:
        return "a cut upload stops its user's downloads and SETSTAT of a size"
    if step.verb in ["remove", *RENAMES] and may_have_changed(step, mirror):
        return "a file that has changed since the session's download keeps its name"
    if step.verb in ["remove", *RENAMES] and is_appended_to(step, mirror):
        return "with versions, a file keeps its name while another session appends"
    if is_refused_resume(step, mirror):
        return "the default mode resumes no stored file"
    if step.verb == "link" and (draft or not mirror.is_stored(name)):
        return "only a stored file can be linked"
    if name != step.name and (draft or (earlier and not mirror.is_stored(name))):
        return "no symlink leads to a draft"
    if any(mirror.own_draft(step.session, path) and has_no_place(path, mirror) for path in [name, step.target]):
        return "a draft's folder was removed, or a folder has its name"
    if step.verb in RENAMES and mirror.case.storage == "s3" and mirror.stored.get(step.target) == "folder":
        return "no rename replaces a folder on S3"
    if step.verb in RENAMES and draft and mirror.stored.get(step.target) == "symlink":
        return "a draft cannot be renamed onto a symlink"
    if step.verb in RENAMES and mirror.case.has_versions and draft and draft.began_as_edit:
        return "an open version cannot be renamed"
    if meets_lost_edit(step, name, mirror):
        return "an edit whose file was replaced or removed fails its session's request on that name"
    if is_download and mirror.case.has_versions and draft:
        return "with versions, a draft may be unreadable"
    if step.verb == "read" and mirror.case.storage == "s3":
        return "a download from S3 fails if its file changes" if len(set(mirror.downloads[step.handle])) > 1 else None

    if "write" not in step.flags or "trunc" in step.flags:
        return None
    if name != step.name and (step.session, step.name) in mirror.outdated and mirror.at(step.name):
        return "no resume follows a symlink that has taken its name"
    if "append" in step.flags and must_queue(name, None, mirror):
        return "with versions, an append fails at OPEN if an earlier one stays open"
    lengths = [size for one in earlier for size in one.kept_sizes] or [len(mirror.stored.get(name, ""))]
    if step.offset and step.offset not in lengths:
        return "REST needs the exact length"
    return None if is_owed(step, mirror) else "only a plain resume goes on from an unfinished upload"


def may_have_changed(step: Step, mirror: Mirror) -> bool:
    # A file that is open in place can change at any moment.
    has_writer = any(one.handles and not one.held and one.session != step.session for one in mirror.at(step.name))
    is_current = (user_of(step.session), step.name) in mirror.current and not has_writer
    return (step.session, step.name) in mirror.fetched and not is_current


def is_appended_to(step: Step, mirror: Mirror) -> bool:
    others = [one for one in mirror.uploads.values() if one.session != step.session]
    return mirror.case.has_versions and any(one.holds_turn and one.opening.name == step.name for one in others)


def is_refused_resume(step: Step, mirror: Mirror) -> bool:
    """Whether an OPEN goes on from a stored file's size, in the default mode and by the requests of curl or of FTP."""
    if step.verb != "open" or mirror.case.is_resumable or "trunc" in step.flags or "read" in step.flags:
        return False
    if not size_of(mirror.stored.get(mirror.name_of(step))):
        return False

    if is_ftp(step.session):
        return bool(step.offset or mirror.told_size(step))
    return "creat" not in step.flags and bool(mirror.told_size(step)) and not mirror.own_draft(step.session, step.name)


def meets_lost_edit(step: Step, name: str, mirror: Mirror) -> bool:
    """Whether the request would reach another's file, while its client expects its own bytes there."""
    if step.verb in ["chmod", "truncate"] and mirror.case.has_versions:
        return any(one.began_as_edit and one.is_overtaken for one in mirror.held_by(step.session, name))

    held = mirror.held_by(step.session, name) + mirror.held_by(step.session, step.target)
    return any(one.may_become_edit and one.has_changes and one.is_replaced for one in held)


def must_queue(name: str, upload: Upload | None, mirror: Mirror) -> bool:
    others = [one for one in mirror.uploads.values() if one is not upload and name in [one.name, one.opening.name]]
    return mirror.case.has_versions and any(one.holds_turn for one in others)


def has_no_place(name: str, mirror: Mirror) -> bool:
    folder = name.rpartition("/")[0]
    return mirror.stored.get(name) == "folder" or bool(folder and folder not in mirror.stored)


def refused_on_handle(step: Step, upload: Upload, mirror: Mirror) -> str | None:
    has_versions = mirror.case.has_versions
    reach = {"write": step.offset, "ftruncate": step.size, "read": 0}.get(step.verb, upload.end)
    is_new = bool(upload.held) and not upload.replaces and not upload.continues

    if upload.state == "failed":
        return "a failed upload stays failed"
    if mirror.stored.get(upload.name) == "folder":
        return "a folder has taken the name"
    if has_versions and not (upload.held and upload.is_sequential and reach >= upload.end):
        return "with versions, a file is written in order and closed once"
    if upload.is_replaced and not upload.held:
        return "an edit fails if its file was replaced or removed"
    if upload.opened_early and not upload.has_begun and step.verb in ["write", "ftruncate"]:
        may_overlay = upload.has("creat") and not upload.has("read") and not upload.is_append
        may_append = not upload.has("read") and (upload.has("append") or 0 < reach == upload.told_size)
        if may_overlay and upload.name != upload.path:
            return "no overlay begins on a file that has left its name"
        if (may_overlay or may_append or upload.has("excl")) and has_no_place(upload.path, mirror):
            return "no draft begins in a folder that has left its name"
    if upload.has("trunc") and not upload.has("excl"):
        return None

    if not upload.has("append") and must_queue(upload.name, upload, mirror):
        return "with versions, a write at an offset fails if an earlier append stays open"

    can_merge = upload.is_whole or (is_new and upload.only_appends and mirror.is_stored(upload.name))
    is_resume = mirror.case.is_resumable and upload.continues is not None
    if step.verb == "close" and is_resume and upload.is_overtaken_since_write:
        return "in the mode `resumable`, a resume fails if a file takes its name before CLOSE"
    if upload.held and upload.is_overtaken and (has_versions or not can_merge):
        is_too_late = step.verb == "close" and needed_earlier_refusal(upload, mirror)
        return None if is_too_late else "a draft without TRUNC fails if the name has changed"
    if step.verb in ["close", "fsync"] and is_new and upload.start and not upload.has("append"):
        return "a new file cannot begin with a gap"
    leaves_gap = upload.start is None and step.offset and not upload.has("append") and not upload.promised_size
    if step.verb == "write" and is_new and upload.earlier and leaves_gap:
        return "after its user's unfinished upload, that gap already fails the first write"
    is_extended = any(one.verb == "ftruncate" and one.size > upload.end for one in upload.held)
    if step.verb in ["close", "fsync"] and is_new and is_extended and upload.earlier:
        return "zeros cannot stand for the bytes of the user's unfinished upload"
    return None if is_owed(step, mirror) else "only a plain resume goes on from an unfinished upload"


def needed_earlier_refusal(upload: Upload, mirror: Mirror) -> bool:
    """Whether the upload may be curl's or paramiko's, which ignore CLOSE, and the node could have refused before."""
    has_their_flags = upload.has("append") or not upload.has("creat")
    writes = [one for one in upload.held if one.verb == "write"]
    if is_ftp(upload.session) or not has_their_flags or upload.has("excl") or not writes or upload.held[1:] != writes:
        return False
    if upload.has("append") and not upload.has_other_rival:
        return True

    # Each look at the name costs a store a request, so only the first WRITE makes one.
    return not upload.is_overtaken_since_write and (mirror.case.storage != "s3" or len(writes) == 1)


def is_owed(step: Step, mirror: Mirror) -> bool:
    """Whether a request of an upload without TRUNC must succeed, as far as unfinished uploads are concerned."""
    name, upload = mirror.name_of(step), mirror.uploads.get(step.handle)
    earlier = mirror.unfinished(step.session, name) + (upload.earlier if upload else [])
    meets_file = upload.replaces if upload else mirror.is_stored(name)
    obstacles = [one for one in earlier if one is not upload and one.may_refuse_others(meets_file)]
    is_outdated = (step.session, name) in mirror.outdated and any(one is not upload for one in mirror.at(name))
    if not obstacles and not is_outdated:
        return True

    # curl ignores CLOSE, so that is too late for a refusal that the OPEN or the first offset has decided.
    if upload and step.verb == "close":
        has_grown = upload.end > (0 if upload.has("append") else len(upload.beginning))
        must_cover = upload.is_overlay and not upload.continues
        # Parallel writers may still fill a gap, so only CLOSE can refuse it.
        has_gap = not upload.has("append") and (upload.start or 0) > len(upload.beginning)
        return upload.is_whole or (upload.is_sequential and has_grown and not must_cover and not has_gap)

    if is_outdated or not all(one.is_resumable for one in obstacles):
        return False

    size = mirror.sizes.get((step.session, name))
    # An append may still ask its handle for the size, so its first WRITE gets the refusal.
    if upload and upload.has("append") and upload.start is None and size is None:
        return False
    if upload:
        return step.verb == "write" and step.offset == (upload.end or len(upload.beginning)) and upload.is_sequential

    if size is None:
        return step.flags in ["write", "write,creat"]
    # FTP clients send STOR after a SIZE that has failed.
    return size > 0 or not is_ftp(step.session)
