//! Model checking of the protocol (`docs/protocol.md`): leases, slots, the quota escrow, credits and both kinds of
//! scan.
//!
//! A model simulates the environment: requests, time, pauses, and lost, repeated or late messages. It calls the product
//! for every decision: `State::apply` for the log, `LeaseTracker` and the lease object for leases, and the quota engine
//! for quota. Only [`objects`] and [`replace`] implement their rules themselves.
//!
//! Each model documents its properties and bounds. It also has variants that break a rule on purpose. A search that
//! misses one of them proves nothing.

pub mod credits;
pub mod escrow;
pub mod explore;
pub mod lease;
pub mod live;
pub mod logs;
pub mod objects;
pub mod quota;
pub mod replace;
pub mod scan;
pub mod slots;
mod world;
