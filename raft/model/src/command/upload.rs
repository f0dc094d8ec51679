//! Commands for uploads that borrow quota or can be resumed (protocol sections 10 and 11).

use serde::{Deserialize, Serialize};

use crate::{Amount, CreditedInode, Name, UploadTarget, Username};

/// A session's change to the replicated record (the note) of a resumable upload.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum NoteStep {
    /// Starts tracking an upload that the session is writing. It has no data to resume from yet.
    Begin(UploadTarget),
    /// The first `length` bytes are complete and synced. `is_over` means that the upload was interrupted, and its
    /// partial file is retained for a resume.
    Synced {
        length: u64,
        keep_ms: u64,
        is_over: bool,
    },
    /// The session resumes an interrupted upload of this length.
    Resume {
        length: u64,
    },
    Forget,
    /// Starts tracking an upload that overwrites a stored file. The record lasts for `keep_ms`, even if there is no
    /// partial file to resume from.
    Replace {
        target: UploadTarget,
        keep_ms: u64,
    },
    /// Records that the upload has stopped and has no partial file, but retains its record. `has_failed` means that the
    /// client received an error.
    DropPart {
        has_failed: bool,
    },
    /// Like `Replace` if `keep_ms` is set, and else like `Begin`.
    Tagged {
        target: UploadTarget,
        keep_ms: Option<u64>,
        tag: crate::UploadTag,
    },
    /// Like `Tagged`, for any origin.
    WithOrigin {
        target: UploadTarget,
        keep_ms: Option<u64>,
        origin: crate::UploadOrigin,
    },
    /// Like `Forget`, for a note that has ended by itself. No client waits for it.
    ForgetEnded,
}

/// A step in borrowing the quota of the file that an upload replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum LoanStep {
    /// Announces that an upload wants to borrow the quota of the file that it replaces. All nodes stop renaming that
    /// file, and confirm this with a `RecallAnswer`.
    Claim,
    /// Borrows the quota of the file that the upload replaces. The upload gets the file's `size`, minus the quota that
    /// it already `holds`.
    ///
    /// A node sends this after all nodes have confirmed [`LoanStep::Claim`] and it has checked that the file is still
    /// at its path.
    Borrow {
        size: Amount,
        holds: Amount,
    },
    End,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum UploadCommand {
    Note { file: String, step: NoteStep },
    Loan { file: CreditedInode, step: LoanStep },
}

/// An administrator's removal of an interrupted upload. The scan that follows deletes its partial file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveUpload {
    pub username: Username,
    /// The name of the partial file.
    pub file: String,
    /// The role that the user must have, if the administrator is restricted to one.
    pub role: Option<Name>,
}
