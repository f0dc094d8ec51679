//! Exports and loads all records in SFTPGo's JSON format, with password hashes.

mod export;
mod folders;
mod groups;
mod input;
mod load;
mod sftpgo;
mod validate;

pub(crate) use self::export::DumpShown;
pub use self::input::{DumpInput, MAX_DUMP_BYTES};
pub(crate) use self::load::MAX_RECORDS_WITH_ID;
pub use self::load::{LoadMode, LoadOptions, LoadOutcome, ScanAfterLoad, SectionCounts};
pub use self::sftpgo::SftpgoOptions;

/// The version of SFTPGo's dump format that is written. Older versions can be loaded too.
const VERSION: u64 = 17;
