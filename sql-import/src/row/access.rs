//! Determines whether a row's user can log in on the old server, even if the row cannot be imported.

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::{BoundField, Mapper, NOBODY};
use crate::fields::CellType;
use crate::mapping::Mapping;
use crate::value::{self, date, password};

/// Whether a user can log in on the server that is being imported from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Access {
    #[default]
    Open,
    /// The row's status or expiry date cannot be parsed.
    Unknown,
    Closed,
}

impl Mapper {
    pub(super) fn access(&self, mapping: &Mapping, cells: &[&[u8]]) -> Access {
        let has_keys = mapping.keys.is_some()
            || self.fields.iter().any(|bound| bound.field.read_as == CellType::Keys && !bound.cell(cells).is_empty());
        let of_field = |bound: &BoundField| {
            let text = String::from_utf8_lossy(bound.cell(cells));
            let closes = match bound.field.read_as {
                CellType::Date => {
                    date::read(text.trim(), bound.rule.unit.as_deref(), mapping.date_order).map(date::has_passed)
                }
                CellType::DisabledUntil => {
                    date::is_pending(text.trim(), bound.rule.unit.as_deref(), mapping.date_order)
                }
                CellType::Password => Ok(!has_keys && password::is_locked(&text)),
                _ => bound.disables(text.trim()),
            };
            closes.map_or(Access::Unknown, |closes| if closes { Access::Closed } else { Access::Open })
        };
        self.fields.iter().map(of_field).max().unwrap_or_default()
    }
}

impl BoundField {
    pub(super) fn disables(&self, text: &str) -> Result<bool> {
        Ok(match self.field.read_as {
            CellType::Enabled => !value::is_enabled(text, &self.rule.yes)?,
            CellType::Disabled => !text.is_empty() && value::is_yes(text, &self.rule.yes)?,
            CellType::Shell => !value::is_login_shell(text, &self.rule.yes),
            CellType::Addresses => self.field.name == "allowed_ip" && text == NOBODY,
            _ => false,
        })
    }
}
