//! Deliberately broken rules of the live scan. The search must detect each one.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    /// The product's behaviour.
    Product,
    /// The walk begins before all nodes have confirmed.
    EarlyWalk,
    /// Staging is not walked again at the end.
    NoLastStaging,
    /// A report settles nothing.
    EmptyReport,
    /// A rename is not reported, either while it runs or afterwards.
    SilentRename,
    SilentShrink,
    /// A write that began before the confirmation is not reported.
    SilentOldWrite,
    /// A report omits renames and shrinks that are still running.
    SilentMoving,
    /// A report omits writes that began before the confirmation and are still running.
    SilentOldWriting,
    /// An open file's charged size is not read again after a scan.
    KeepsCharged,
    /// A report omits removed files that are still open.
    SilentHeld,
    /// A removed open file is credited with the size that was charged before the scan.
    StaleCredit,
    /// A removed open file counts as unlinked only once its credit is deferred, not from the unlink itself.
    NamelessOnceHeld,
    /// Quota that was charged before the report and settled after it does not mark the account.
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
