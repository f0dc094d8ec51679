//! Reads the cluster's event history: pages, streams, reports and exports. A client can resume reading on any node.
//!
//! A client gets either all events or only the administrative changes. An admin with a role gets only that role's.

mod cursor;
mod export;
mod follow;
mod gaps;
mod links;
mod log;
mod page;
mod past_groups;
mod render;
mod reports;
mod scope;
mod search;
mod token;
mod verify;
mod view;

pub use flotilla_archive::NamePart;
pub use flotilla_archive::text::kinds;

pub use self::cursor::{EventCursor, Position};
pub(crate) use self::page::page_too_large;
pub use self::page::{EventPage, PageOptions};
pub(crate) use self::render::ExportFormat;
pub use self::reports::{DayTotal, FileLife, Totals};
pub use self::scope::{ExportFilter, ExportScope};
pub use self::search::EventSearch;
pub use self::verify::{CheckedExport, EventsDigest, ExportError, verify_export};
pub use self::view::{EventView, MissingEvents};

/// The maximum number of events that a stream reads at once.
const BATCH: usize = 256;
/// The size at which a response that may be partial ends. gRPC clients accept 4 MiB by default.
const MAX_PARTIAL_BYTES: usize = 3 << 20;
