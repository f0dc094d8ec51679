//! Deliberately broken rules for recounting the usage of an account that is in use. The model checker must detect each
//! one.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    /// The real protocol, with no rule broken.
    Product,
    /// The scan walks the directories before all nodes have confirmed that they know of it.
    EarlyWalk,
    /// The scan does not visit the staging folders a second time at the end.
    NoLastStaging,
    /// A node's end-of-scan report omits its pending usage changes, which are sent separately.
    EmptyReport,
    /// A planted bug: a node never reports a rename that overlaps a quota scan.
    SilentRename,
    SilentShrink,
    /// A node does not report a write that was already running when the scan began.
    SilentOldWrite,
    /// A node's end-of-scan report omits renames and truncations that are still running.
    SilentMoving,
    /// A node's end-of-scan report omits writes that began before the scan and are still running.
    SilentOldWriting,
    /// A node computes an open file's growth from the size that it knew before a scan, instead of reading the size
    /// again.
    KeepsCharged,
    /// A node's end-of-scan report omits removed files that are still open.
    SilentHeld,
    /// Closing a removed file frees the size that was charged before the scan, although the scan has recounted the
    /// file.
    StaleCredit,
    /// When a node unlinks an open file, it notifies the quota engine only afterwards, instead of before.
    NamelessOnceHeld,
    /// An upload that was charged during the scan and completes after it does not flag the account for another scan,
    /// although it may be counted twice.
    NoMarkForLateSettlement,
}

impl Variant {
    pub const BROKEN: [Variant; 13] = [
        Variant::EarlyWalk,
        Variant::NoLastStaging,
        Variant::EmptyReport,
        Variant::SilentRename,
        Variant::SilentShrink,
        Variant::SilentOldWrite,
        Variant::SilentMoving,
        Variant::SilentOldWriting,
        Variant::KeepsCharged,
        Variant::SilentHeld,
        Variant::StaleCredit,
        Variant::NamelessOnceHeld,
        Variant::NoMarkForLateSettlement,
    ];
}
