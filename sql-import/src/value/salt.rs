//! Reads a salt from its own column, and joins it with the password's digest.

use anyhow::{Context, Result, bail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_auth::foreign;

use crate::mapping::SaltOrder;

const GUACAMOLE_BYTES: usize = 32;

/// The bytes that the old server hashed with the password. The default is no salt.
#[derive(Default)]
pub(crate) struct Salt {
    bytes: Vec<u8>,
    is_first: bool,
}

impl Salt {
    /// Reads a cell. `unit` names the encoding that the old server removed before it hashed the salt.
    pub fn read(cell: &[u8], unit: Option<&str>, order: Option<SaltOrder>) -> Result<Salt> {
        if cell.is_empty() {
            return Ok(Salt::default());
        }

        let is_guacamole = order == Some(SaltOrder::Guacamole);
        let mut bytes = match unit {
            Some("hex") => from_hex(cell).context("it is not hexadecimal")?,
            Some("base64") => STANDARD.decode(cell).ok().context("it is not base64")?,
            Some(other) => bail!("the unit {other:?} is neither hex nor base64"),
            None if is_guacamole && cell.len() != GUACAMOLE_BYTES => {
                from_hex(cell).context("it is neither 32 bytes nor hexadecimal")?
            }
            None => cell.to_vec(),
        };
        if is_guacamole {
            bytes = hex::encode_upper(&bytes).into_bytes();
        }
        Ok(Salt { bytes, is_first: order == Some(SaltOrder::SaltPassword) })
    }

    /// Returns the stored form of a digest that was made with this salt.
    pub fn join(&self, function: &str, digest: &[u8]) -> String {
        if self.is_first {
            foreign::with_salt_first(function, digest, &self.bytes)
        } else {
            foreign::with_salt_last(function, digest, &self.bytes)
        }
    }
}

/// Decodes hexadecimal digits. Databases export bytes with `\x` or `0x` before them.
pub(super) fn from_hex(cell: &[u8]) -> Option<Vec<u8>> {
    let digits = cell.strip_prefix(b"\\x").or(cell.strip_prefix(b"0x")).unwrap_or(cell);
    hex::decode(digits).ok()
}
