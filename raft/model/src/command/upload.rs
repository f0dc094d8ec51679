//! Commands about uploads that are kept or that borrow room (`docs/protocol.md` 10, 11).

use serde::{Deserialize, Serialize};

use crate::{Amount, CreditedInode, UploadTarget};

/// What a session says about a noted upload.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum NoteStep {
    /// The session writes it. Nothing of it can be kept yet.
    Begin(UploadTarget),
    /// This much is whole and synced. `is_over`: it lies among the parts now.
    Synced {
        length: u64,
        keep_ms: u64,
        is_over: bool,
    },
    /// The session goes on in a kept upload of this length.
    Resume {
        length: u64,
    },
    Forget,
    /// As `Begin`, for an upload over a stored file. This note lasts for `keep_ms` even without a part.
    Replace {
        target: UploadTarget,
        keep_ms: u64,
    },
    /// The note stays without a writer or a part. `has_failed`: its client was answered with an error.
    DropPart {
        has_failed: bool,
    },
}

/// What a session says about the file that one of its uploads replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum LoanStep {
    /// Nodes stop renaming the file, and answer a recall.
    Claim,
    /// After those answers the file was still at its name, with this `size`. The upload gets what it lacks of that.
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
