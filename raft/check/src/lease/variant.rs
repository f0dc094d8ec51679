//! Deliberately broken lease rules. The search must detect each one.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    /// The product's behaviour.
    Product,
    /// A renewal counts once a leader has it in memory (protocol rule 1.2).
    CountsInMemory,
    /// A renewal extends the lease from the latest send, not from its own (protocol rule 1.2).
    FromLastSend,
    /// A renewal extends the lease from the time at which it is applied (protocol rule 1.2).
    FromApply,
    /// A snapshot extends the lease from the latest send, whichever renewal it contains (protocol rule 1.2).
    SnapshotFromLastSend,
    /// An expiry ends the epoch even if a newer renewal precedes it in the log (protocol rule 1.3).
    ExpiresUnconditionally,
    /// A leader waits only the TTL, without the margin or an allowance for clock rates (protocol rule 1.3).
    NoAllowance,
    /// A lease ends only when both of the holder's clocks are past the deadline (protocol rule 1.4).
    RequiresBothClocks,
    /// A restarted replica dates every renewal at the start of the log (protocol rule 1.3).
    RestartKnowsNothing,
    /// Sessions check the newest lease of their process, not their own (protocol rule 1.5).
    OneDeadlinePerProcess,
    /// A renewal that is applied late revives a lease (protocol rule 1.5).
    LateRenewalRevives,
    /// A process registers while its lease is alive (protocol rule 1.5).
    RegistersWhileAlive,
    /// A lease starts when its registration is applied (protocol rule 1.5).
    RegistrationFromApply,
}

impl Variant {
    pub const BROKEN: [Variant; 12] = [
        Variant::CountsInMemory,
        Variant::FromLastSend,
        Variant::FromApply,
        Variant::SnapshotFromLastSend,
        Variant::ExpiresUnconditionally,
        Variant::NoAllowance,
        Variant::RequiresBothClocks,
        Variant::RestartKnowsNothing,
        Variant::OneDeadlinePerProcess,
        Variant::LateRenewalRevives,
        Variant::RegistersWhileAlive,
        Variant::RegistrationFromApply,
    ];
}
