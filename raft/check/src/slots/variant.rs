//! Deliberately broken session rules. The search must detect each one.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    /// The product's behaviour.
    Product,
    /// A session is served before its open is answered (protocol rule 2.1).
    ServesBeforeTheAnswer,
    /// An open of unknown outcome is abandoned when its client leaves (protocol rule 2.4).
    GivesUpUnknownOpens,
    /// A session is not closed if its client left before the answer (protocol rule 2.4).
    LeaksAbandonedSession,
    /// A repeated command is applied again (protocol rule 2.4).
    AppliesTwice,
    /// A node claims to have the answers to all lower numbers (protocol rule 2.4).
    ClaimsAllAnswers,
    /// The close is proposed while the session still serves (protocol rule 2.2).
    ClosesBeforeItsEnd,
    /// A kill frees the slot by itself (protocol rule 2.2).
    KillFreesTheSlot,
    /// The log ends an epoch whose lease may be alive (protocol rule 1.3).
    ExpiresALivingLease,
    /// A command of an ended epoch is applied in the next one (protocol rule 2.1).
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
