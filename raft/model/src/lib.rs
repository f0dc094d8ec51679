//! The replicated state machine: records, commands and the pure function [`State::apply`].
//!
//! This crate uses no clock, randomness, IO, logging, floats or unordered maps. Times and ids arrive in the log entry,
//! and work for the node is returned as [`Effect`]s. Every node applies the same entries, and so holds the same state.
//!
//! `docs/protocol.md` has the rules. Every [`Command`] has a module under `apply`.

pub mod command;
pub mod effect;
pub mod event;
pub mod ids;
pub mod level;
pub mod merge;
pub mod record;
pub mod reply;
pub mod rights;
pub mod size;

pub use command::{Command, CommandId, Entry, Envelope};
pub use effect::Effect;
pub use event::Event;
pub use ids::*;
pub use merge::Inherited;
pub(crate) use record::change;
pub use record::*;
pub use reply::{
    AccountOutput, AccountRefusal, CommandOutput, ImportRefusal, MembershipRefusal, MoveRefusal, Refusal, Reply,
    SlotHolder,
};

mod apply;
mod cidr;
pub mod codec;
mod compact;
mod history;
mod index;
pub mod invariant;
#[cfg(feature = "planted-bugs")]
pub mod planted;
mod query;
mod restore;
pub mod snapshot;
pub mod state;
mod table;

pub use apply::{
    Difference, DroppedEdits, FollowedAnswer, Leftovers, Overlap, PlannedRound, RowChange, RowOutcome, Unapplied,
};
pub use cidr::{Cidr, InvalidCidr};
pub use history::EventsError;
pub use index::{Referrer, SlotCount};
pub use query::Place;
pub use snapshot::{Restore, SnapshotError};
pub use state::{ApplyOutput, State};
