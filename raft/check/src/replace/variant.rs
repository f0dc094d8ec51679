//! The protocol and its broken variants.

/// Selects the protocol to model-check: the real one, or a mutant that omits one rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    Product,
    /// OPEN is answered before the log has the note.
    NotesLate,
    /// A note ends when its part is evicted.
    ForgetsWithPart,
    ForgetsBeforePublish,
    /// An upload ends the notes of other uploads before it has replaced the old file.
    EndsOthersBeforePublish,
    /// The note keeps its length while the new and the old file swap places.
    PublishesWithLength,
    /// CLOSE does not wait for the end of a note that cannot name its draft.
    NeverWaitsForForget,
    /// A note names its draft by the inode number alone.
    IgnoresBirthTime,
    /// OPEN resumes a part whose length is not the one that the client was given.
    IgnoresShownSize,
    /// A refusal waits for CLOSE.
    RefusesAtClose,
    /// The decision at OPEN stands, wherever the client begins to write.
    IgnoresFirstOffset,
    OverlaysWithoutNote,
    /// OPEN trusts the state of a node that lags.
    SkipsBarrier,
    /// An APPE without a SIZE extends the old file, unless a part is kept.
    AppendsBlindly,
    /// SIZE gives the old file's size if no part is kept.
    GivesOldSize,
    /// Clients that resume from listings see the old file there.
    ListsOldSizeForAll,
    /// All clients see the kept length in listings.
    ListsKeptLengthForAll,
    /// A session may download after it has given a wrong size.
    ReadsAfterWrongSize,
    /// Only the session that gave a part's length refuses the download.
    ReadsBesidePart,
}
