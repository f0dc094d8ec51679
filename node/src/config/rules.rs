//! `[rules]`: the clock and the schedule of users' rules.

use anyhow::{Context, Result};
use flotilla_session::rules::TimeZone;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::check::ProblemCollector;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RulesSection {
    /// The time zone of access times: a name such as `Europe/Berlin`, or a POSIX rule. Give all nodes the same.
    pub time_zone: String,
    /// How often the node looks for expired files. 0: only on request. Give all nodes the same.
    pub retention_interval_seconds: u32,
    /// How long retention ignores that the [clock has jumped ahead](operate.md#a-wrong-clock), up to 168. 0: retention
    /// uses the new time at once.
    pub clock_jump_hours: u32,
    /// The time after which an automation's job that makes no progress is reported as stuck.
    pub stuck_job_seconds: u32,
}

impl Default for RulesSection {
    fn default() -> Self {
        RulesSection {
            time_zone: "UTC".into(),
            retention_interval_seconds: 3_600,
            clock_jump_hours: 24,
            stuck_job_seconds: 300,
        }
    }
}

impl RulesSection {
    pub fn time_zone(&self) -> Result<TimeZone> {
        match self.time_zone.as_str() {
            "UTC" => Ok(TimeZone::UTC),
            name => TimeZone::get(name).or_else(|_| TimeZone::posix(name)).context("rules.time_zone"),
        }
    }

    pub(super) fn check(&self, found: &mut ProblemCollector<'_>) {
        if self.clock_jump_hours > 168 {
            found.note("rules.clock_jump_hours", "is more than a week", "give 0 to 168; 24 is usual");
        }
        if self.stuck_job_seconds == 0 {
            found.note("rules.stuck_job_seconds", "is 0", "give at least 1; 300 is usual");
        }
    }

    /// Warns of a zone such as `UTC+2`. POSIX counts its hours westwards, and calendars count them eastwards.
    pub(super) fn warn(&self, found: &mut ProblemCollector<'_>) {
        let name = self.time_zone.to_ascii_uppercase();
        let offset = ["UTC", "GMT"].iter().find_map(|start| name.trim_start_matches("ETC/").strip_prefix(start));
        let side = match offset.filter(|offset| offset.contains(|digit| ('1'..='9').contains(&digit))) {
            Some(offset) if offset.starts_with('-') => "ahead of",
            Some(_) => "behind",
            None => return,
        };
        let hours = offset.unwrap_or_default().trim_start_matches(['+', '-']);
        let what = format!("{:?} means {hours} hours {side} UTC, as in POSIX", self.time_zone);
        found.note("rules.time_zone", what, "give a name such as \"Europe/Berlin\"");
    }
}
