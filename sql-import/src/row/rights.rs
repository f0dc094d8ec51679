//! Reads the rights of a row that cannot be imported, so that its user still loses revoked ones.

use serde::{Deserialize, Serialize};

use super::builder::UserBuilder;
use super::{Mapper, User};
use crate::catalog::Key;
use crate::fields::CellType;
use crate::mapping::Mapping;
use crate::value;

/// The cells that may be unreadable. They hold amounts and labels, or `Access` and `Credentials` read them.
const MAY_BE_UNREADABLE: [CellType; 12] = [
    CellType::Password,
    CellType::Salt,
    CellType::Keys,
    CellType::Enabled,
    CellType::Disabled,
    CellType::DisabledUntil,
    CellType::Date,
    CellType::Count,
    CellType::Size,
    CellType::Rate,
    CellType::Text,
    CellType::Created,
];

/// A refused row's user, as far as it can be read.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Rights {
    /// The user's fields as a JSON object, without the password.
    pub json: String,
    pub has_secrets: bool,
    /// The user's role, folders and groups.
    pub needs: Vec<Key>,
    pub created_at: Option<u64>,
}

impl Rights {
    pub fn of(user: &User) -> Rights {
        Rights {
            json: user.json.clone(),
            has_secrets: user.has_secrets,
            needs: user.needs.clone(),
            created_at: user.created_at,
        }
    }
}

impl Mapper {
    /// Returns `None` if a cell that decides access is unreadable, not served, or empty although required.
    pub(super) fn rights(&self, mapping: &Mapping, cells: &[&[u8]]) -> Option<Rights> {
        if self.unserved.iter().any(|(_, at)| value::is_set(&String::from_utf8_lossy(cells[*at]))) {
            return None;
        }

        // Unknown rights suspend the user. An unknown status would disable it, but too many of those stop the whole
        // round, with the revocations of all other users.
        if self.fields.iter().any(|bound| bound.is_missing(mapping, cells)) {
            return None;
        }

        let mut draft = UserBuilder::new(mapping);
        for bound in &self.fields {
            if draft.take(bound, bound.cell(cells)).is_err() && !MAY_BE_UNREADABLE.contains(&bound.field.read_as) {
                return None;
            }
        }
        draft.finish().ok().map(|user| Rights::of(&user))
    }
}
