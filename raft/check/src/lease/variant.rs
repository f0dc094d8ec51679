//! Deliberately broken lease rules. The search must detect each one.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    /// The real protocol, with no rule broken.
    Product,
    /// A renewal extends the lease as soon as a leader receives it, before it is committed (protocol rule 1.2).
    CountsInMemory,
    /// An applied renewal extends the lease from the send time of the newest renewal, instead of from its own send time
    /// (protocol rule 1.2).
    FromLastSend,
    /// A renewal extends the lease from the time at which it is applied (protocol rule 1.2).
    FromApply,
    /// Installing a snapshot extends the lease from the send time of the newest renewal, even if the snapshot does not
    /// contain that renewal (protocol rule 1.2).
    SnapshotFromLastSend,
    /// An `Expire` command ends the lease even if a renewal that the leader had not seen precedes it in the log
    /// (protocol rule 1.3).
    ExpiresUnconditionally,
    /// A leader expires a lease right after its TTL, with no safety margin and no allowance for clock drift (protocol
    /// rule 1.3).
    NoAllowance,
    /// A lease ends only when both of the holder's clocks are past the deadline (protocol rule 1.4).
    RequiresBothClocks,
    /// A restarted replica assumes that each lease was last renewed at time zero, instead of at the restart (protocol
    /// rule 1.3).
    RestartKnowsNothing,
    /// Sessions check the newest lease of their process, not their own (protocol rule 1.5).
    OneDeadlinePerProcess,
    /// A renewal that is applied late revives a lease (protocol rule 1.5).
    LateRenewalRevives,
    /// A process registers for a new lease while its old lease is still valid (protocol rule 1.5).
    RegistersWhileAlive,
    /// A new lease's lifetime counts from when its registration is applied, instead of from when it was sent (protocol
    /// rule 1.5).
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
