//! Reads the keys and the password of a row that cannot be imported, so that its user still loses revoked ones.

use clap::ValueEnum;
use flotilla_auth::name;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Mapper, Password, User};
use crate::fields::CellType;
use crate::mapping::{Mapping, PasswordFormat};
use crate::value::salt::Salt;
use crate::value::{keys, password, sftpgo};

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Credentials {
    /// `None` if a file with keys cannot be read.
    pub keys: Option<Vec<String>>,
    /// The password's digests in hexadecimal, separated by spaces. They are secret.
    pub(crate) digests: String,
    /// Whether the password is in no format that the mapping names.
    pub is_unreadable: bool,
}

impl Credentials {
    pub fn of(user: &User) -> Credentials {
        let json: Value = serde_json::from_str(&user.json).unwrap_or_default();
        let keys = sftpgo::entries(&json["public_keys"]).map(sftpgo::cell).collect();
        Credentials { keys: Some(keys), digests: joined(&user.password), is_unreadable: false }
    }

    /// Returns a [digest](Password::digest) for each way to read the password.
    pub fn password_digests(&self) -> Vec<Vec<u8>> {
        self.digests.split_whitespace().filter_map(|digest| hex::decode(digest).ok()).collect()
    }
}

impl Mapper {
    pub(super) fn credentials(&self, mapping: &Mapping, username: &str, cells: &[&[u8]]) -> Credentials {
        let bound = |kind: CellType| self.fields.iter().find(|bound| bound.field.read_as == kind);
        let [of_keys, of_password] =
            [CellType::Keys, CellType::Password].map(|kind| bound(kind).map_or(&[][..], |bound| bound.cell(cells)));
        let of_cell = keys::split_cell(String::from_utf8_lossy(of_keys).trim()).unwrap_or_default();
        let of_files = match &mapping.keys {
            // A text that is no name must not become part of a path.
            Some(_) if name::username(username).is_err() => None,
            Some(template) => keys::read_path(template.replace("%username%", username).as_ref()).ok(),
            None => Some(Vec::new()),
        };
        let keys = of_files.map(|of_files| keys::usable(&[of_cell, of_files].concat(), &mut Vec::new()));
        let salt = match bound(CellType::Salt) {
            Some(salt) => Salt::read(salt.cell(cells), salt.rule.unit.as_deref(), mapping.salt_order),
            None => Ok(Salt::default()),
        };
        let Ok(salt) = salt else { return Credentials { keys, digests: String::new(), is_unreadable: true } };
        if let Ok(password) = password::read(of_password, &mapping.password_formats, &salt) {
            return Credentials { keys, digests: joined(&password), is_unreadable: false };
        }
        // The password may be the same as before, with an option that is missing now.
        let read_as = |format: &PasswordFormat| password::read(of_password, &[*format], &salt).ok()?;
        let readings = Vec::from_iter(PasswordFormat::value_variants().iter().filter_map(read_as));
        Credentials { keys, digests: joined(&readings), is_unreadable: true }
    }
}

fn joined<'a>(passwords: impl IntoIterator<Item = &'a Password>) -> String {
    Vec::from_iter(passwords.into_iter().map(|password| hex::encode(password.digest()))).join(" ")
}
