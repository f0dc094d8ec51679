//! The JSON representation of an entry in the block list or the safe list.

use std::sync::Arc;

use flotilla_model::command::BanCommand;
use flotilla_model::{Ban, BanMode, BanSpec, Cidr, Command};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::body::{FromJsonBody, deserialize_body};
use crate::error::ApiError;
use crate::service::records::bans::parse_range;
use crate::service::request::request_context;

/// An entry of the block list or the safe list.
#[derive(Serialize, JsonSchema)]
pub(crate) struct IpListEntry {
    /// The range, as ADDRESS/BITS.
    pub ipornet: String,
    description: String,
    /// Always 2.
    r#type: i64,
    /// 1 is safe, and 2 is blocked.
    mode: i64,
    /// The sum of 1 for SSH, 2 for FTP and 8 for the portal. 0 means all.
    protocols: i64,
    /// Milliseconds since 1970.
    created_at: u64,
    updated_at: u64,
}

impl IpListEntry {
    pub(crate) fn of(entry: &Arc<Ban>) -> IpListEntry {
        let (mode, protocols) = entry.spec.to_sftpgo();
        IpListEntry {
            ipornet: with_bits(entry.range),
            description: entry.spec.description.clone(),
            r#type: BanSpec::SFTPGO_TYPE,
            mode,
            protocols,
            created_at: entry.created_at,
            updated_at: entry.updated_at,
        }
    }
}

pub(crate) fn with_bits(range: Cidr) -> String {
    format!("{}/{}", range.address(), range.prefix())
}

/// An entry for the block list or the safe list.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct IpListEntryInput {
    /// An address or a range (ADDRESS/BITS). A PUT takes it from the path.
    ipornet: String,
    description: String,
    /// Only 2 is served.
    r#type: Option<i64>,
    /// 1 is safe, and 2 is blocked.
    mode: i64,
    /// The sum of 1 for SSH, 2 for FTP and 8 for the portal. 0 means all. WebDAV (4) is dropped, and refused alone.
    protocols: i64,
    /// Ignored.
    created_at: Value,
    /// Ignored.
    updated_at: Value,
    /// Ignored.
    first: Value,
    /// Ignored.
    last: Value,
    /// Ignored.
    ip_type: Value,
}

impl FromJsonBody for IpListEntryInput {
    fn from_json(body: Value) -> Result<Self, ApiError> {
        deserialize_body(body)
    }
}

impl IpListEntryInput {
    pub(crate) fn is_for_other_services(&self) -> bool {
        BanSpec::is_for_other_services(self.r#type.unwrap_or(BanSpec::SFTPGO_TYPE), self.protocols)
    }

    /// Parses the body of a request whose path names the list and the range.
    pub(crate) fn at(self, list_type: &str, ipornet: String) -> Result<(Cidr, BanSpec), ApiError> {
        check_type(list_type)?;
        IpListEntryInput { ipornet, r#type: None, ..self }.parse()
    }

    pub(crate) fn parse(self) -> Result<(Cidr, BanSpec), ApiError> {
        let range = parse_range("ipornet", &self.ipornet)?;
        let spec = BanSpec::from_sftpgo(
            self.r#type.unwrap_or(BanSpec::SFTPGO_TYPE),
            self.mode,
            self.protocols,
            self.description,
        );
        let spec = spec.map_err(|(field, why)| ApiError::field(field, why))?;
        Command::Ban(BanCommand::Put { range, expected: None, spec: spec.clone() }).check_bounds()?;
        if spec.mode == BanMode::Block && matches!(self.protocols, 0 | 8..) {
            request_context::warn(
                "the block list does not cover the admin listener: restrict admins by their allow_list".into(),
            );
        }
        Ok((range, spec))
    }
}

/// Refuses a path that names a list other than the defender's.
pub(crate) fn check_type(text: &str) -> Result<(), ApiError> {
    let any_entry = BanSpec::from_sftpgo(text.parse().unwrap_or(0), 1, 0, String::new());
    any_entry.map(drop).map_err(|(field, why)| ApiError::field(field, why))
}
