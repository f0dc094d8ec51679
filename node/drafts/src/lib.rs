//! Decides what an OPEN does, as a pure function (protocol rule 11.5). Sessions and the model both call it.
//!
//! Earlier requests reach [`decide`] only as a [`LastSize`] and a [`Told`]. They never choose which draft an OPEN
//! continues, only whether it may.

#[cfg(test)]
mod tests;

/// The flags of an OPEN. `append` implies `write`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Flags {
    pub read: bool,
    pub write: bool,
    pub append: bool,
    pub create: bool,
    pub truncate: bool,
    pub exclusive: bool,
}

/// What a session finds at a name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NameState {
    /// The size of the stored file.
    pub stored: Option<u64>,
    pub draft: Draft,
    pub last_size: LastSize,
    pub told: Told,
    /// Whether the OPEN has waited for another append to the name.
    pub has_waited: bool,
    pub mode: Mode,
    pub resume_style: ResumeStyle,
    /// Whether the client has reconnected by itself, and may then send bytes at a wrong offset.
    pub has_reconnected: bool,
}

/// The upload mode in force.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// Uploads are written in place, so a cut one is a stored file.
    Direct,
    #[default]
    Whole,
    Resumable,
}

/// What the client's last STAT has told it, if that was for this name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Told {
    #[default]
    Nothing,
    Missing,
    /// The STAT was refused, or its answer had no size.
    NoSize,
    Size(u64),
}

/// The requests by which a client is known to resume.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ResumeStyle {
    /// It sends STAT, and opens without CREAT. With CREAT it may as well be appending.
    #[default]
    Plain,
    /// It sends STAT, opens with CREAT, and begins beyond offset 0.
    WithCreate,
    /// It has one of these two styles.
    Either,
    /// It opens without CREAT, and asks the handle for the size.
    ByHandle,
}

/// The user's latest unfinished upload to a name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Draft {
    #[default]
    None,
    /// It was cut, and this many bytes are kept.
    Cut(u64),
    /// It still runs, has failed, or was cut and a later file has its name.
    Blocked,
    /// A restore or a recovery may have lost its note.
    Unknown,
}

/// The last size that the session gave for a name, compared with the content that the OPEN would meet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LastSize {
    #[default]
    None,
    Fits,
    OfOtherContent,
}

/// Where the client begins to change the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// The client has changed nothing yet.
    Unknown,
    /// The offset of the first WRITE, or the size that is set before it.
    At(u64),
    /// The length that the client expects the file to have, as in FTP's REST.
    Length(u64),
    /// The client appends, and cannot ask for the size any more, as after FTP's APPE.
    End,
    /// The client closes the file without a change.
    Never,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// Create an empty file at the name, and edit it. The storage refuses a taken name.
    Create,
    Read,
    NewDraft,
    /// Continue the cut draft, even if nothing of it is kept.
    Continue,
    Edit,
    /// Write a draft over the stored file. With `must_cover`, no old byte may stay.
    Overlay {
        must_cover: bool,
    },
    /// Write a draft, and add it to the file's end at CLOSE. With `needs_same_file`, the bytes make sense only behind
    /// those that the client knows of, so CLOSE fails if the file has changed.
    Append {
        needs_same_file: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    Missing,
    /// The client may hold a size of other content.
    WrongSize,
    /// Only an upload of the whole file is safe.
    MustStartAgain,
    /// Another upload has changed the file since the client's STAT.
    OutdatedSize,
    /// The mode allows no resume, because nothing shows that the stored bytes are the start of the client's file.
    Resume,
    /// The mode allows no retry by a client that has reconnected.
    Retry,
}

/// Returns what an OPEN does. If [`depends_on_start`], the caller must ask again once it knows the start.
pub fn decide(flags: Flags, name: NameState, start: Start) -> Result<Action, Refusal> {
    if flags.create && flags.exclusive {
        return Ok(create_exclusively(flags, name, start));
    }

    let has_kept_bytes = matches!(name.draft, Draft::Cut(1..));
    let has_wrong_size = name.last_size == LastSize::OfOtherContent;
    if !flags.write {
        return match name.stored {
            None => Err(Refusal::Missing),
            Some(_) if has_kept_bytes || has_wrong_size => Err(Refusal::WrongSize),
            Some(_) => Ok(Action::Read),
        };
    }

    if name.mode == Mode::Whole && name.has_reconnected && name.told != Told::Nothing {
        return Err(Refusal::Retry);
    }
    // A part was kept under the mode `resumable`, so it may still be finished.
    if name.mode == Mode::Whole && name.stored > Some(0) && !has_kept_bytes && is_resume(flags, name, start) {
        return Err(Refusal::Resume);
    }

    if has_wrong_size && !flags.truncate {
        let action = match name.stored {
            Some(_) => start_again(flags, start, true),
            None => start_anew(flags, start, has_kept_bytes),
        };
        return action.ok_or(Refusal::WrongSize);
    }

    let is_free = name.stored.is_none() && !has_kept_bytes;
    if is_free && !flags.create {
        return Err(Refusal::Missing);
    }
    if is_free || flags.truncate {
        check_length(flags, start, 0)?;
        check_told_size(flags, name, start)?;
        return Ok(Action::NewDraft);
    }

    match name.draft {
        Draft::Unknown if may_resume(flags, name, start) => Err(Refusal::MustStartAgain),
        Draft::None | Draft::Unknown => change_stored(flags, name, start),
        Draft::Cut(kept) => continue_draft(flags, name, kept, start),
        Draft::Blocked => start_again(flags, start, false).ok_or(Refusal::MustStartAgain),
    }
}

/// Returns whether the client's first change can alter the answer of [`decide`].
pub fn depends_on_start(flags: Flags, name: NameState) -> bool {
    let at_open = decide(flags, name, Start::Unknown);
    let told_size = if let Told::Size(size) = name.told { size } else { 0 };
    let offsets = [0, told_size, name.stored.unwrap_or(0), u64::MAX];

    offsets.map(Start::At).into_iter().chain([Start::Never]).any(|start| decide(flags, name, start) != at_open)
}

/// `scp` sends these flags for a whole file, and lftp for a resume. Only the start tells them apart.
fn may_overlay(flags: Flags) -> bool {
    flags.create && !flags.append && !flags.read
}

/// Returns whether the client is known to be sending the rest of a file.
fn is_resume(flags: Flags, name: NameState, start: Start) -> bool {
    if flags.read || flags.truncate {
        return false;
    }

    let knows_size = matches!(name.told, Told::Size(1..));
    let may_send_all = !flags.append && matches!(start, Start::Unknown | Start::At(0));
    let is_plain_resume = knows_size && !flags.create;
    let is_resume_with_create = knows_size && flags.create && !may_send_all;

    match (start, name.resume_style) {
        (Start::Length(length), _) => length > 0,
        (Start::End, _) => false,
        (_, ResumeStyle::Plain) => is_plain_resume,
        (_, ResumeStyle::WithCreate) => is_resume_with_create,
        (_, ResumeStyle::Either) => is_plain_resume || is_resume_with_create,
        // After a cut, the handle shows the draft's size. The client then goes on from there, not from the old file's end.
        (_, ResumeStyle::ByHandle) => !flags.create && !matches!(name.draft, Draft::Cut(_)),
    }
}

/// Returns whether the client may be sending the rest of a file. An append that follows no size sends a whole record.
fn may_resume(flags: Flags, name: NameState, start: Start) -> bool {
    match start {
        Start::Length(length) => length > 0,
        _ if flags.append => name.last_size != LastSize::None,
        // A database writes anywhere in its file.
        Start::At(offset) if flags.read => Some(offset) >= name.stored,
        Start::At(offset) => offset > 0,
        Start::Unknown | Start::End | Start::Never => false,
    }
}

/// The name is taken at once, and the bytes appear at CLOSE. A first write elsewhere than at the start is an edit.
fn create_exclusively(flags: Flags, name: NameState, start: Start) -> Action {
    match start {
        _ if name.mode == Mode::Direct || !flags.write => Action::Create,
        Start::At(_) if flags.append => Action::Append { needs_same_file: false },
        Start::At(0) => Action::Overlay { must_cover: false },
        _ => Action::Create,
    }
}

fn change_stored(flags: Flags, name: NameState, start: Start) -> Result<Action, Refusal> {
    let size = name.stored.unwrap_or(0);
    if name.mode == Mode::Direct && !flags.append && matches!(start, Start::Length(length) if length < size) {
        return Ok(Action::Edit);
    }

    check_length(flags, start, size)?;
    check_told_size(flags, name, start)?;
    if name.mode == Mode::Direct || flags.read {
        return Ok(Action::Edit);
    }

    let needs_same_file = is_resume(flags, name, start);
    Ok(match start {
        Start::Unknown | Start::Never => Action::Edit,
        Start::End | Start::Length(_) => Action::Append { needs_same_file },
        Start::At(_) if flags.append => Action::Append { needs_same_file },
        // JSch appends to an empty file like this. `scp` replaces it instead, by setting the size at the end.
        Start::At(0) if flags.create && (size == 0 || matches!(name.told, Told::Missing | Told::Size(0))) => {
            Action::Append { needs_same_file: true }
        }
        Start::At(0) if flags.create => Action::Overlay { must_cover: false },
        Start::At(0) => Action::Edit,
        Start::At(offset) if name.told == Told::Size(offset) => Action::Append { needs_same_file },
        Start::At(offset) if needs_same_file && offset == size => Action::Append { needs_same_file },
        Start::At(_) => Action::Edit,
    })
}

/// Refuses a client that may go on from a size which the file no longer has. Its tail would come twice, or alone.
fn check_told_size(flags: Flags, name: NameState, start: Start) -> Result<(), Refusal> {
    let is_outdated = matches!(name.told, Told::Size(size) if Some(size) != name.stored);
    if is_outdated && (name.has_waited || is_resume(flags, name, start)) {
        return Err(Refusal::OutdatedSize);
    }
    Ok(())
}

fn continue_draft(flags: Flags, name: NameState, kept: u64, start: Start) -> Result<Action, Refusal> {
    check_length(flags, start, kept)?;

    // A part is never the whole file, so it cannot be published as it is.
    if start == Start::Never && kept > 0 {
        return Err(Refusal::MustStartAgain);
    }

    if name.last_size == LastSize::Fits || matches!(start, Start::Length(1..)) {
        return Ok(Action::Continue);
    }

    // A client that has not learnt the kept length may have the old file in mind.
    if name.stored.is_some() && (flags.append || flags.read) {
        return Err(Refusal::MustStartAgain);
    }

    match start {
        // The client may still ask the handle for the size.
        Start::Unknown => Ok(Action::Continue),
        _ if flags.append => Err(Refusal::MustStartAgain),
        // The whole file may be shorter than the part.
        Start::At(0) if name.stored.is_none() => Ok(Action::NewDraft),
        Start::At(offset) if offset > kept => Err(Refusal::MustStartAgain),
        _ => Ok(Action::Continue),
    }
}

/// Allows only an overlay. Until its first change, the handle shows the stored file.
fn start_again(flags: Flags, start: Start, must_cover: bool) -> Option<Action> {
    match start {
        Start::Unknown if may_overlay(flags) => Some(Action::Edit),
        Start::At(0) if may_overlay(flags) => Some(Action::Overlay { must_cover }),
        _ => None,
    }
}

/// Allows only a whole file, where none is stored. A part stays until the first change, for a client that asks again.
fn start_anew(flags: Flags, start: Start, has_part: bool) -> Option<Action> {
    match start {
        _ if !flags.create || flags.append => None,
        Start::Unknown if has_part => Some(Action::Continue),
        Start::Unknown | Start::At(0) => Some(Action::NewDraft),
        _ => None,
    }
}

fn check_length(flags: Flags, start: Start, length: u64) -> Result<(), Refusal> {
    match start {
        Start::Length(expected) if expected != length && flags.append => Err(Refusal::WrongSize),
        Start::Length(expected) if expected != length => Err(Refusal::MustStartAgain),
        _ => Ok(()),
    }
}
