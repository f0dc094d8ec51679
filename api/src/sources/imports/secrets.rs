//! Seals the secrets of a planned user or record with the cluster key, so that the plan file holds none in clear.

use flotilla_model::command::NewTotp;
use flotilla_model::{SealedSecret, TotpOwner, Username};
use serde_json::{Value, json};

use super::{Importer, stale_plan_error};
use crate::error::{ApiError, Code};

pub(super) const TOTP: &str = "/filters/totp_config";
/// The parts of a row that hold secrets. A store is sealed whole, so nobody can send its keys to another address.
const SECRET_PARTS: [&str; 3] = ["/filesystem", "/user_settings/filesystem", TOTP];
/// The row's field for the sealed parts.
const FIELD: &str = "sealed_secrets";
const SEALED_AS: &str = "import-plan";

impl Importer<'_> {
    /// Returns a row's JSON with its secrets sealed, or an empty text if it has none.
    pub(crate) fn sealed_row(&self, json: &str) -> Result<String, ApiError> {
        let mut row = self.unsealed_row(json)?;
        let parts = SECRET_PARTS.map(|path| row.pointer_mut(path).map(Value::take).unwrap_or_default());
        if parts.iter().all(Value::is_null) {
            return Ok(String::new());
        }
        row[FIELD] = hex::encode(
            self.service.codes()?.sealer.seal(SEALED_AS, &json!(parts).to_string().into()).map_err(internal)?,
        )
        .into();
        Ok(row.to_string())
    }

    pub(super) fn unsealed_row(&self, json: &str) -> Result<Value, ApiError> {
        let mut fields: serde_json::Map<_, _> =
            serde_json::from_str(json).map_err(|error| ApiError::field("user_json", error))?;
        let (sealed, mut row) = (fields.remove(FIELD), Value::Object(fields));
        let Some(sealed) = sealed else { return Ok(row) };
        let sealed = hex::decode(sealed.as_str().unwrap_or_default()).map_err(stale_plan_error)?;
        let plain = self.open(SEALED_AS, sealed).map_err(stale_plan_error)?;
        let parts: Vec<Value> = serde_json::from_slice(&plain).map_err(stale_plan_error)?;
        for (path, part) in SECRET_PARTS.into_iter().zip(parts).filter(|(_, part)| !part.is_null()) {
            *row.pointer_mut(path).ok_or_else(|| stale_plan_error("a row was edited"))? = part;
        }
        Ok(row)
    }

    fn open(&self, name: &str, sealed: Vec<u8>) -> Result<Vec<u8>, ApiError> {
        let secret = SealedSecret { name: name.into(), sealed, revision: 0 };
        Ok(self.service.codes()?.sealer.unseal(&secret).map_err(internal)?.expose().into())
    }

    /// Converts SFTPGo's `totp_config`. Returns `None` if codes are off, or the user has this enrolment already.
    pub(super) fn imported_totp(
        &self,
        username: &Username,
        config: &Value,
        renews: bool,
    ) -> Result<Option<NewTotp>, ApiError> {
        if config["enabled"].is_null() || config["enabled"] == false {
            return Ok(None);
        }
        let refuse = |why| ApiError::field("filters.totp_config", why);
        let secret = config["secret"]["payload"].as_str().filter(|_| config["secret"]["status"] == "Plain");
        let secret = secret.ok_or_else(|| refuse("the source does not reveal its secret"))?;
        if config["config_name"] != "Default" {
            return Err(refuse("only the configuration Default is known to use SHA-1"));
        }
        let protocols: Vec<String> =
            serde_json::from_value(config["protocols"].clone()).map_err(|_| refuse("it lists no protocols"))?;
        // Every enrolment holds for the portal too.
        let keeps_http = protocols.len() == 1;
        let protocols = Vec::from_iter(protocols.into_iter().filter(|name| name != "HTTP" || keeps_http));
        if protocols.is_empty() {
            return Ok(None);
        }
        let (state, owner) = (self.service.local_state(), TotpOwner::User(username.clone()));
        let (new, name) = (self.service.new_totp(&owner, secret, protocols)?, owner.secret_name());
        let Some(enrolled) = state.totp(&owner).filter(|_| !renews) else { return Ok(Some(new)) };
        let stored = state.secret(&name).map(|secret| self.open(&name, secret.sealed.clone())).transpose()?;
        if enrolled.protocols != new.protocols || stored != Some(self.open(&name, new.sealed)?) {
            return Err(refuse("the user has another enrolment here: remove that one first"));
        }
        Ok(None)
    }
}
fn internal(why: String) -> ApiError {
    ApiError::new(Code::Internal, why)
}
