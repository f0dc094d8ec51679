//! `[quota]`: periodic scans, which count the files that other programs write.

use std::time::Duration;

use flotilla_session::ledger::LedgerConfig;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct QuotaSection {
    /// Each home with a quota is scanned this often, if it was used since its last scan. 0: never.
    pub scan_interval_seconds: u32,
    /// Extends the periodic scans to all homes, including those without a quota or a login.
    pub scan_all: bool,
}

impl Default for QuotaSection {
    fn default() -> Self {
        QuotaSection { scan_interval_seconds: 24 * 3_600, scan_all: false }
    }
}

impl QuotaSection {
    pub fn ledger(&self) -> LedgerConfig {
        LedgerConfig {
            scan_interval: Duration::from_secs(self.scan_interval_seconds.into()),
            scans_all: self.scan_all,
            ..LedgerConfig::default()
        }
    }
}
