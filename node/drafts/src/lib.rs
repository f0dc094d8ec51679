//! Decides what an OPEN does, as a pure function (protocol rule 11.5). Sessions and the model both call it.
//!
//! Earlier requests reach [`decide`] only as a [`LastSize`]. They never choose which bytes an OPEN continues, only
//! whether it may.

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
    /// Whether uploads are written in place, so that a cut one is a stored file.
    pub uploads_in_place: bool,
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Create the file at its name, and edit it. The storage refuses a taken name.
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
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    Missing,
    /// The client may hold a size of other content.
    WrongSize,
    /// Only an upload of the whole file is safe.
    MustStartAgain,
}

/// Returns what an OPEN does. If [`depends_on_start`], the caller must ask again once it knows the start.
pub fn decide(flags: Flags, name: NameState, start: Start) -> Result<Action, Refusal> {
    if flags.create && flags.exclusive {
        return Ok(Action::Create);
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
    [Start::At(0), Start::At(u64::MAX), Start::Never].into_iter().any(|start| decide(flags, name, start) != at_open)
}

/// `scp` sends these flags for a whole file, and lftp for a resume. Only the start tells them apart.
fn may_overlay(flags: Flags) -> bool {
    flags.create && !flags.append && !flags.read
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

fn change_stored(flags: Flags, name: NameState, start: Start) -> Result<Action, Refusal> {
    let size = name.stored.unwrap_or(0);

    // An empty file has no bytes to guard, and offset 0 is where JSch appends to it.
    let guards_old_bytes = size > 0 && !name.uploads_in_place;
    match start {
        Start::At(0) if may_overlay(flags) && guards_old_bytes => Ok(Action::Overlay { must_cover: false }),
        Start::Length(length) if name.uploads_in_place && !flags.append && length < size => Ok(Action::Edit),
        _ => check_length(flags, start, size).map(|()| Action::Edit),
    }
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
