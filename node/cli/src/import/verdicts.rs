//! Asks a node what importing each user would do, and turns the answers into entries of the plan.

use anyhow::Context;
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::row_verdict::Kind;
use flotilla_sql_import::mapping::Mapping;
use flotilla_sql_import::plan::{Entry, Verdict};
use flotilla_sql_import::row::{Credentials, Outcome, Password, Rights, Row, User};
use flotilla_sql_import::summary::Summary;
use flotilla_sql_import::survey::RowIndex;
use serde_json::value::RawValue;

use super::directory_notes::DirectoryNotes;
use super::link::RetryingClient;
use super::options::PlanOptions;
use super::revocations::RowFacts;
use crate::failure::CliError;

const DELETED_TWIN: &str = "a deleted row has the same name, so this row may be a new user's. Remove the disabled user \
                            here, and run once with `--overwrite NAME`. If it is the same user, run once with \
                            `--same-user NAME`. Mapping created_at tells such rows apart";

pub(super) fn user_of(row: &Row) -> Option<&User> {
    if let Outcome::User(user) = &row.outcome { Some(user) } else { None }
}

/// A source row and the cluster's decision on it, such as create, change or refuse. The decision is empty if the row
/// could not be converted to a user.
pub(super) struct CheckedRow(pub Row, v1::RowVerdict);

/// Asks about one batch. `request` has all but its rows.
pub(super) async fn fetch_verdicts(
    link: &mut RetryingClient,
    request: v1::JudgeRowsRequest,
    rows: Vec<Row>,
    options: &PlanOptions,
    directories: &mut DirectoryNotes,
    has_field_writers: bool,
) -> Result<Vec<CheckedRow>, CliError> {
    let to_request = |row: &Row| {
        let user = user_of(row)?;
        let password_digest = user.password.as_ref().map(Password::digest).unwrap_or_default();
        Some(v1::judge_rows_request::Row {
            user_json: user.json(),
            password_digest,
            overwrite: options.overwrites(&row.username),
            created_at: options.date_to_compare(&row.username, user.created_at),
            is_same_user: has_field_writers && options.is_same_user(&row.username),
        })
    };
    let mut request = v1::JudgeRowsRequest {
        rows: rows.iter().filter_map(to_request).collect(),
        merges: true,
        tried_logins: directories.tried_logins.into(),
        ..request
    };
    let mut answer = link.call(async |mut node| node.judge_rows(request.clone()).await).await?;
    if add_fitting_hashes(&mut request, &rows, &answer) {
        answer = link.call(async |mut node| node.judge_rows(request.clone()).await).await?;
    }
    directories.take(&answer);

    let mut verdicts = answer.verdicts.into_iter();
    let checked = |row: Row| {
        let node_verdict = user_of(&row).and_then(|_| verdicts.next());
        CheckedRow(row, node_verdict.unwrap_or_default())
    };
    Ok(rows.into_iter().map(checked).collect())
}

/// Gives a disputed row the user's stored hash, if that fits the row's clear password. Returns whether any does.
/// A node cannot compare the two, so it would suspend a user who has the same password on both sides.
fn add_fitting_hashes(request: &mut v1::JudgeRowsRequest, rows: &[Row], answer: &v1::JudgeRowsResponse) -> bool {
    let mut has_added = false;
    let users = rows.iter().filter_map(user_of);
    for ((user, asked), verdict) in users.zip(&mut request.rows).zip(&answer.verdicts) {
        if let Some(Password::Clear(text)) = &user.password
            && verdict.check.as_ref().is_some_and(|check| check.is_dispute)
            && flotilla_auth::verify_password(&verdict.adopted_hash, text.as_bytes()).is_ok_and(|fits| fits)
        {
            asked.user_json = user.json_with_hash(&verdict.adopted_hash);
            has_added = true;
        }
    }
    has_added
}

impl CheckedRow {
    /// Returns the edits that the row drops, if its source begins to own the user.
    pub fn dropped_edits(&self) -> Option<&v1::list_imported_response::Edits> {
        self.1.edits.as_ref()
    }

    fn has_new_password(&self) -> bool {
        self.1.kind() == Kind::Create || self.1.renews || self.1.fields.iter().any(|field| field == "password")
    }

    /// Returns whether the user may get new places, or new rights in them.
    pub fn may_reach_more(&self) -> bool {
        let deciding = ["home_dir", "filesystem", "virtual_folders", "groups", "role", "permissions"];
        self.1.kind() == Kind::Create || self.1.fields.iter().any(|field| deciding.contains(&field.as_str()))
    }

    /// Fails if the import would change a user field that no source column provides. Otherwise, renaming a column at
    /// the source would clear that field for all users.
    ///
    /// `status` is exempt, because a user who reappears in the source is re-enabled even if there is no status column.
    /// [`flotilla_sql_import::columns`] finds the loss of such a column.
    pub fn check_columns(&self, mapping: &Mapping, options: &PlanOptions) -> Result<(), CliError> {
        let is_lost = |field: &&String| *field != "status" && !mapping.covers(field);
        let drops_edits = self.1.edits.as_ref().is_some_and(|edits| !edits.fields.is_empty());
        let is_replaced = options.overwrites(&self.0.username) || self.1.renews || drops_edits;
        let Some(field) = self.1.fields.iter().find(is_lost).filter(|_| !is_replaced) else {
            return Ok(());
        };
        let option = if field == "checked_by" { "--checked-by DIRECTORY or " } else { "" };
        Err(CliError::conflict(format!(
            "{field}: an earlier run imported it for {}, but no column provides it now, so nothing is planned. Pass \
             {option}--field {field}=COLUMN, or --without {field} to clear it",
            self.0.username
        )))
    }

    /// Takes a changed row for another user's, if a deleted row has its name and no date tells the two apart.
    pub fn check_deleted_twin(&mut self, seen: &RowIndex, options: &PlanOptions) {
        let username = &self.0.username;
        let changes = self.1.kind() == Kind::Change && self.1.fields.iter().any(|field| field != "status");
        let has_date = user_of(&self.0).is_some_and(|user| user.created_at.is_some());

        if changes && !self.1.renews && !has_date && seen.has_deleted(username) && !options.is_same_user(username) {
            let reason = DELETED_TWIN.into();
            self.1 =
                v1::RowVerdict { kind: Kind::Conflict.into(), reason, is_another_user: true, ..Default::default() };
        }
    }

    /// Leaves the row out if it would create a user. Returns whether it would.
    pub fn hold_new_user(&mut self) -> bool {
        let is_new = self.1.kind() == Kind::Create || (self.1.kind() == Kind::Change && self.1.renews);
        if is_new {
            self.0.outcome = Outcome::Skipped("it is new, and waits".into());
        }
        is_new
    }

    /// Refuses a change, unless it ends sessions or concerns only credentials and the expiry. A change that enables
    /// the user or clears a field is refused too, because a renamed column may cause it.
    ///
    /// After the loss of a restricting column, only the credentials and the status may change.
    pub fn hold_wider_rights(&mut self, mapping: &Mapping, options: &PlanOptions, has_lost_column: bool) {
        let (fields, is_disabled) = (&self.1.fields, user_of(&self.0).is_some_and(User::is_disabled));
        let is_safe = |field: &String| ["password", "public_keys", "expiration_date"].contains(&field.as_str());
        let enables = fields.iter().any(|field| field == "status") && !is_disabled;
        let is_restriction = |field: &String| !["password", "public_keys", "status"].contains(&field.as_str());
        let may_widen = enables || self.1.renews || (has_lost_column && fields.iter().any(is_restriction));
        let revokes = (self.1.cuts || fields.iter().all(is_safe)) && !may_widen;
        if self.1.kind() == Kind::Change && !(revokes && self.check_columns(mapping, options).is_ok()) {
            self.0.refuse("it waits for a round that succeeds".into());
        }
    }

    /// Returns what decides the row's revocations.
    pub fn take_facts(&mut self) -> RowFacts {
        let is_rejected = matches!(self.1.kind(), Kind::Refused | Kind::Conflict);
        let credentials = self.0.credentials.take();
        let rights = self.0.rights.take();
        let rejected = user_of(&self.0).filter(|_| is_rejected);
        RowFacts {
            access: self.0.access,
            credentials: credentials.or_else(|| rejected.map(Credentials::of)),
            rights: rights.or_else(|| rejected.map(Rights::of)),
            check: self.1.check.take(),
            is_another_user: self.1.is_another_user,
        }
    }

    pub fn count(&self, summary: &mut Summary) {
        let Some(user) = user_of(&self.0) else { return };
        summary.users.note(user);
        user.home.iter().for_each(|home| summary.note_home(home));
        // A first plan often refuses all homes, but should still show the kinds of hashes.
        if self.has_new_password() || self.1.kind() == Kind::Refused {
            summary.note_password(user.password.as_ref());
        }
    }

    pub async fn entry(self) -> anyhow::Result<Entry> {
        // A node learns from the stored hash in a row that a held password is the row's.
        let needs_hash = self.has_new_password() || !self.1.adopted_hash.is_empty();
        let dated = user_of(&self.0).filter(|_| self.1.has_new_created_at);
        let created_at = dated.map(|user| user.created_at.unwrap_or_default());
        let CheckedRow(Row { number, username, mut outcome, .. }, node_verdict) = self;
        if let Outcome::User(user) = &mut outcome {
            user.notes.extend(Some(node_verdict.reason.clone()).filter(|note| !note.is_empty()));
        }
        let entry = |verdict, reason| Entry::new(Some(number), username, verdict, reason);
        let (mut user, verdict) = match (outcome, node_verdict.kind()) {
            (Outcome::Refused(why), _) => return Ok(entry(Verdict::Refused, why)),
            (Outcome::Skipped(why), _) => return Ok(entry(Verdict::Skipped, why)),
            (_, Kind::Refused | Kind::Unspecified) => {
                return Ok(entry(Verdict::Refused, with_advice(node_verdict.reason)));
            }
            (_, Kind::Conflict) => return Ok(entry(Verdict::Conflict, node_verdict.reason)),
            (Outcome::User(user), Kind::Unchanged) => {
                return Ok(Entry { created_at, ..entry(Verdict::Unchanged, user.notes.join("; ")) });
            }
            (Outcome::User(user), Kind::Create) => (user, Verdict::Create),
            (Outcome::User(user), Kind::Change) => (user, Verdict::Change),
        };
        if let Some(Password::Clear(text)) =
            user.password.take_if(|password| needs_hash && matches!(password, Password::Clear(_)))
        {
            // A new hash of the same password would end the user's sessions.
            let stored = node_verdict.adopted_hash;
            let hash = move || match flotilla_auth::verify_password(&stored, text.as_bytes()) {
                Ok(true) => Ok(stored),
                _ => flotilla_auth::hash_password(text.as_bytes()),
            };
            let hash = tokio::task::spawn_blocking(hash).await?;
            user.password = Some(Password::Hash(hash.with_context(|| format!("row {number}"))?));
        }
        if !node_verdict.sealed_json.is_empty() {
            user.set_json(&node_verdict.sealed_json)?;
        }
        let json = RawValue::from_string(user.json())?;
        let changes = (!node_verdict.fields.is_empty())
            .then(|| node_verdict.fields.join(", ") + if node_verdict.cuts { " (ends sessions)" } else { "" });
        let has_notes = !user.notes.is_empty();
        let reason = Vec::from_iter(changes.into_iter().chain(user.notes)).join("; ");
        Ok(Entry {
            revision: node_verdict.revision,
            password_mark: node_verdict.password_mark,
            user: Some(json),
            merges: node_verdict.merges,
            renews: node_verdict.renews,
            changes: change_lines(&node_verdict.changes),
            created_at,
            has_notes,
            ..entry(verdict, reason)
        })
    }
}

pub(super) fn change_lines(changes: &[v1::ValueChange]) -> Vec<String> {
    changes.iter().map(|change| crate::preview::change_line(change).trim_start().to_owned()).collect()
}

/// Appends a command-line hint to a node's reason for refusing a row. `reason` has the form `field: explanation`.
pub(super) fn with_advice(reason: String) -> String {
    match reason.split_once(": ") {
        Some(("role", _)) => format!("{reason}: make it with `flotilla role add`, or say `--without role`"),
        Some(("filters.hooks" | "user_settings.filters.hooks", _)) => format!(
            "{reason}: add the login hook's directory, and say `--checked-by`. `--without filters.hooks` brings the \
             user all the same, but ends each exemption from that hook"
        ),
        Some((field, why)) if why.starts_with("not served") => {
            let field = field.trim_start_matches("user_settings.");
            format!("{reason}; `--without {field}` brings the user all the same")
        }
        _ => reason,
    }
}
