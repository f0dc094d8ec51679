//! `[rules]`: the clock and the schedule of users' rules.

use anyhow::{Context, Result};
use flotilla_session::rules::TimeZone;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RulesSection {
    /// The time zone of access times: a name such as `Europe/Berlin`, or a POSIX rule. Give all nodes the same.
    pub time_zone: String,
    /// How often the node looks for expired files. 0: only on request. Give all nodes the same.
    pub retention_interval_seconds: u32,
}

impl Default for RulesSection {
    fn default() -> Self {
        RulesSection { time_zone: "UTC".into(), retention_interval_seconds: 3_600 }
    }
}

impl RulesSection {
    pub fn time_zone(&self) -> Result<TimeZone> {
        match self.time_zone.as_str() {
            "UTC" => Ok(TimeZone::UTC),
            name => TimeZone::get(name).or_else(|_| TimeZone::posix(name)).context("rules.time_zone"),
        }
    }
}
