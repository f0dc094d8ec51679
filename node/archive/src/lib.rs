//! A node's archive of past events, and searches over the whole history (protocol section 12).
//!
//! The replicated state holds only a window of recent events. Each node appends all events to its own [`Archive`].
//! [`History`] reads from the window, the archive and the peers' archives, and names the ranges that none of them has.

mod archive;
mod chained;
mod error;
mod filter;
mod history;
mod link_selection;
mod name_part;
mod place;
mod request;
mod run;
mod segment;
mod steady_clock;
mod store;
mod term;
pub mod text;
mod totals;
mod upkeep;
mod verify;

pub use archive::Archive;
pub use chained::ChainedEvent;
pub use error::ArchiveError;
pub use filter::{EventFilter, NewerConditions, Outcome};
pub use history::{FileLife, Gap, History, Page, PastUserError, TooManyTotals};
pub use link_selection::LinkSelection;
pub use name_part::NamePart;
pub use request::{Numbers, Search};
pub use run::Run;
pub use store::Store;
pub use totals::{DAY_MS, Total, TotalKey, Totals};
pub use upkeep::{Retention, Upkeep};
pub use verify::Verifier;

/// The name of the archive's folder in a node's data folder.
pub const FOLDER: &str = "history";
