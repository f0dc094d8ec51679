//! Model checking of the protocol (`docs/protocol.md`): node leases, session limits, reserving and freeing quota, and
//! the scans that recount an account's usage.
//!
//! A model simulates the environment: requests, time, pauses, and lost, repeated or late messages. It calls the real
//! code for every decision: `State::apply` for the log, `LeaseTracker` and the lease object for leases, and the quota
//! engine for quota. Only [`blobs`], [`collect`], [`delivery`], [`objects`], [`renames`] and [`replace`] implement
//! their rules themselves.
//!
//! Each model documents its properties and bounds. It also has variants that break a rule on purpose. The search must
//! find a violation in each variant, to show that it can detect such bugs.

pub mod blobs;
pub mod collect;
pub mod credits;
pub mod delivery;
pub mod escrow;
pub mod explore;
pub mod lease;
pub mod live;
pub mod logs;
pub mod objects;
pub mod quota;
pub mod renames;
pub mod replace;
pub mod scan;
pub mod slots;
pub mod visits;
mod world;
