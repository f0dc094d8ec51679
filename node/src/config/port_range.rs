//! A range of ports, written as `"50000-50009"`.

use std::fmt;
use std::ops::RangeInclusive;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The first and the last port of a range, such as "50000-50009".
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
pub struct PortRange(pub RangeInclusive<u16>);

impl PortRange {
    pub fn includes(&self, other: &PortRange) -> bool {
        self.0.contains(other.0.start()) && self.0.contains(other.0.end())
    }
}

impl TryFrom<String> for PortRange {
    type Error = String;

    fn try_from(text: String) -> Result<PortRange, String> {
        let (first, last) = text.split_once('-').unwrap_or((&text, &text));
        match [first, last].map(|port| port.trim().parse::<u16>()) {
            [Ok(first @ 1..), Ok(last)] if first <= last => Ok(PortRange(first..=last)),
            [Ok(1..), Ok(_)] => Err(format!("{text:?} ends before it begins")),
            _ => Err(format!("{text:?} is not a range of ports (1 to 65535) like \"50000-50009\"")),
        }
    }
}

impl From<PortRange> for String {
    fn from(range: PortRange) -> String {
        range.to_string()
    }
}

impl fmt::Display for PortRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.0.start(), self.0.end())
    }
}
