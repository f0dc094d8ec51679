//! Commands for uploads that borrow quota or can be resumed (protocol sections 10 and 11).

use serde::{Deserialize, Serialize};

use crate::{Amount, CreditedInode, UploadTarget};

/// A session's change to the note of an upload.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum NoteStep {
    /// Creates the note of an upload that the session is writing. No data can be resumed yet.
    Begin(UploadTarget),
    /// The first `length` bytes are complete and synced. With `is_over`, the file has become a part.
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
    /// Like `Begin`, for an upload that replaces a stored file. This note lasts for `keep_ms` even without a part.
    Replace {
        target: UploadTarget,
        keep_ms: u64,
    },
    /// Retains the note without a writer or a part. `has_failed` means that the client received an error.
    DropPart {
        has_failed: bool,
    },
}

/// A step in borrowing the quota of the file that an upload replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum LoanStep {
    /// Claims the file. Nodes stop renaming it, and answer a recall.
    Claim,
    /// Borrows the quota of a file that was still at its name after those answers. The upload is granted the part of
    /// `size` that it does not hold yet.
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
