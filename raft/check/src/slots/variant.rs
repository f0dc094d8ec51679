//! Deliberately broken session rules. The search must detect each one.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    /// The real protocol, with no rule broken.
    Product,
    /// A node serves a session before its `OpenSession` command is answered (protocol rule 2.1).
    ServesBeforeTheAnswer,
    /// When a client leaves, the node forgets its unanswered `OpenSession` command, which may still be committed
    /// (protocol rule 2.4).
    GivesUpUnknownOpens,
    /// A session is never closed if its client left before `OpenSession` was answered (protocol rule 2.4).
    LeaksAbandonedSession,
    /// A repeated command is applied again (protocol rule 2.4).
    AppliesTwice,
    /// Each command claims that all of the node's earlier commands are answered, even if some are still pending
    /// (protocol rule 2.4).
    ClaimsAllAnswers,
    /// A node proposes `CloseSession` while the session still answers requests (protocol rule 2.2).
    ClosesBeforeItsEnd,
    /// A killed session stops counting against `max_sessions` at once, before its node has closed it (protocol rule
    /// 2.2).
    KillFreesTheSlot,
    /// The log expires a lease that its node may still consider valid (protocol rule 1.3).
    ExpiresALivingLease,
    /// A command sent under an ended lease is applied as if it belonged to the node's next lease (protocol rule 2.1).
    TakesOldEpochs,
}

impl Variant {
    pub const BROKEN: [Variant; 9] = [
        Variant::ServesBeforeTheAnswer,
        Variant::GivesUpUnknownOpens,
        Variant::LeaksAbandonedSession,
        Variant::AppliesTwice,
        Variant::ClaimsAllAnswers,
        Variant::ClosesBeforeItsEnd,
        Variant::KillFreesTheSlot,
        Variant::ExpiresALivingLease,
        Variant::TakesOldEpochs,
    ];
}
