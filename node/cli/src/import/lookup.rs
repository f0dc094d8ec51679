//! `flotilla import lookup`: a pre-login program that answers with one row of a database. It needs no cluster.

use anyhow::{Context, Result, bail};
use flotilla_sql_import::columns::LOOKUP_VARIABLE;
use flotilla_sql_import::row::{Outcome, Password, Row};
use flotilla_sql_import::source::look_up;
use serde_json::Value;

use super::options::LookupArgs;
use crate::failure::CliError;
use crate::output::Output;

/// The variable in which a node, or SFTPGo, describes the user who logs in.
const USER_VARIABLE: &str = "SFTPGO_LOGIND_USER";

pub(super) async fn run(LookupArgs { database, mapping }: LookupArgs) -> Result<Output, CliError> {
    let asked: Option<Value> = std::env::var(USER_VARIABLE).ok().and_then(|text| serde_json::from_str(&text).ok());
    let asked = asked.unwrap_or_default();
    let usage = || CliError::usage(format!(r#"set {USER_VARIABLE} to {{"username":"NAME"}}, as a node does"#));
    let username = asked["username"].as_str().ok_or_else(usage)?;

    let mut mapping = mapping.read(database.rows())?;
    if let Ok(recorded) = std::env::var(LOOKUP_VARIABLE) {
        mapping.earlier_columns = serde_json::from_str(&recorded).context(LOOKUP_VARIABLE)?;
    }

    let has_record = asked["id"].as_u64().is_some_and(|id| id > 0);
    let row = look_up(&database.url()?, database.preset, mapping, username, !has_record).await?;
    match row {
        Some(row) => Ok(Output::line(answer(row).context("the row is refused")?.to_string())),
        // An empty answer would let a user with a record in.
        None if has_record => Err(CliError::not_found("the user has no row")),
        None => Ok(Output::from_notes(Vec::new())),
    }
}

fn answer(row: Row) -> Result<Value> {
    let user = match row.outcome {
        Outcome::User(user) => user,
        Outcome::Refused(why) | Outcome::Skipped(why) => bail!(why),
    };
    let mut json: Value = serde_json::from_str(&user.json())?;
    json["status"] = json["status"].as_u64().unwrap_or(1).into();
    if let Some(Password::Clear(text)) = user.password {
        (json["password"], json["password_kind"]) = (text.into(), "clear".into());
    }
    Ok(json)
}
