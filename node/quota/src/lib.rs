//! The quota engine: a node's side of the quota protocol (`docs/protocol.md`, sections 4 to 7).
//!
//! The Raft log reserves quota for a node in grants. The node charges uploads to these grants without a round trip, and
//! later reports the result in settlements. "Room" means an amount of quota, in bytes and files.
//!
//! [`QuotaEngine::on`] takes an [`Event`] and returns the [`Action`]s that its caller, the driver, must carry out. The
//! engine has no clock, lock or task. The ledger in `node/session` drives it in production. The model checker and the
//! randomized tests drive the same code.

mod captures;
mod disturbances;
mod engine;
mod event;
mod key;
mod reserved;
mod unsettled;

pub use engine::QuotaEngine;
pub use event::{Action, ChargeAmount, Event, ProposalKind, QuotaError, Spender};
pub use key::EngineKey;
pub use reserved::INITIAL_PREFETCH;
pub use unsettled::UnsettledUsage;
