//! Exports and loads all records in SFTPGo's JSON format, with password hashes.

mod directory_groups;
mod export;
mod folders;
mod groups;
mod input;
mod load;
mod sftpgo;
mod validate;

use std::sync::Arc;

pub(crate) use self::export::DumpShown;
pub use self::input::{DumpInput, MAX_DUMP_BYTES};
pub(crate) use self::load::MAX_RECORDS_WITH_ID;
pub use self::load::{LoadMode, LoadOptions, LoadOutcome, ScanAfterLoad, SectionCounts};
pub use self::sftpgo::SftpgoOptions;
use crate::service::Service;

/// The version of SFTPGo's dump format that is written. Older versions can be loaded too.
const VERSION: u64 = 17;

/// Exports and loads dumps.
pub struct Dumps<'a> {
    service: &'a Arc<Service>,
}

impl<'a> Dumps<'a> {
    pub fn new(service: &'a Arc<Service>) -> Self {
        Dumps { service }
    }
}
