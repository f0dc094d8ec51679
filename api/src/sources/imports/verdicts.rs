//! Answers `JudgeRows`: what an import would do with each record and each user.

use std::sync::Arc;

use flotilla_auth::name;
use flotilla_model::command::{ImportedUser, RowMode};
use flotilla_model::{Cidr, PasswordDigest, PlannedRound, RecordKey, State, User, UserSpec, WallTime};
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::judge_rows_request::Row;
use flotilla_proto::admin::v1::row_verdict::Kind;
use serde_json::Value;

use super::input::{bounded, mapped_fields, plan_base};
use super::ownership::edits_of;
use super::revocations::{check_imported, note_waiting_row};
use super::settle::settle_ascii;
use super::{Importer, Verdict, another_user_conflict, verdict};
use crate::clock::wall_ms;
use crate::error::ApiError;
use crate::service::nodes::vault::PasswordMarker;
use crate::service::records::preview::{Subject, flaws_of_settings};

const RENEWS: &str = "its name was a vanished row's, so it is a new user and inherits nothing but the files in its home: \
                      `--same-user NAME` says that it is the same";

impl Importer<'_> {
    pub(crate) async fn verdicts(
        &self,
        mut state: State,
        mut request: v1::JudgeRowsRequest,
    ) -> Result<v1::JudgeRowsResponse, ApiError> {
        let base = plan_base(request.base.take())?;
        let (marker, mut response) = (self.marker(&base)?, v1::JudgeRowsResponse::default());
        if request.owns_users {
            state.assume_owning(&base.source, WallTime(wall_ms()));
        }

        if let Some(mapping) = &request.mapping {
            state.assume_mapping(&base.source, &mapped_fields(mapping)?, WallTime(wall_ms()));
        }

        let tried_logins = request.tried_logins();
        let mut logins = Vec::new();
        let mut round = PlannedRound::new(state, base.source, WallTime(wall_ms()));
        round.has_unseen_groups = request.has_unseen_groups;

        let tries_members = request.rows.is_empty() && request.credentials.is_empty();
        for record in bounded("records", request.records)? {
            let key = record_key(&record).filter(|_| tries_members);
            let before = key.as_ref().map(|_| round.trial.clone());
            let mut verdict = self.record_message(&mut round, record, tries_members).await.unwrap_or_else(refused);

            if let Some((key, before)) = key.zip(before) {
                verdict.is_disputed = round.disputes.contains_key(&key);
                self.describe_record_change(before, &round.trial, key, &mut verdict).await;
            }
            response.record_verdicts.push(verdict);
            tokio::task::consume_budget().await;
        }
        for row in bounded("rows", request.rows)? {
            let verdict = self.row_verdict(&round, &marker, row, request.ftp_ascii.as_deref()).await;
            let (mut verdict, row) = verdict.map_or_else(|error| (refused(error), None), |(one, row)| (one, Some(row)));
            if request.owns_users
                && matches!(verdict.kind(), Kind::Change | Kind::Unchanged)
                && let Some(row) = &row
                && let Some(user) = round.trial.user(&row.username)
            {
                verdict.edits = Some(edits_of(&round.trial, &round.source, user, Some(&row.spec)).unwrap_or_default());
            }
            if let Some(row) = row.filter(|row| !row.spec.rules.checked_by.is_empty()) {
                logins.push((response.verdicts.len(), row));
            }
            response.verdicts.push(verdict);
            tokio::task::consume_budget().await;
        }
        self.note_directories(&round, logins, tried_logins, &mut response).await;

        for row in bounded("credentials", request.credentials)? {
            note_waiting_row(&round, &row.username, &request.directory, &mut response);
            self.add_revocation(&round, &marker, row, &mut response).await;
            tokio::task::consume_budget().await;
        }
        Ok(response)
    }

    /// Adds a changed record's values and warnings to its verdict.
    async fn describe_record_change(&self, before: State, trial: &State, key: RecordKey, verdict: &mut v1::RowVerdict) {
        if verdict.kind() != Kind::Change {
            return;
        }

        let mut notes = Vec::new();
        let subject = match key {
            RecordKey::Group(name) => {
                notes = self.service.reach_of_planned_group(before.clone(), trial, name.clone()).await;
                Subject::Group(name)
            }
            RecordKey::Folder(name) => Subject::Folder(name),
            RecordKey::ListEntry(range) => Subject::ListEntry(range),
            RecordKey::Role(_) => return,
        };

        let (changes, warnings) = self.service.planned_record_change(&before, trial, subject).await;
        notes.extend(warnings.into_iter().filter(|warning| !verdict.reason.contains(warning)));
        notes.extend(Some(verdict.reason.clone()).filter(|reason| !reason.is_empty()));
        verdict.reason = notes.join("; ");
        verdict.changes = changes;
    }

    async fn record_message(
        &self,
        round: &mut PlannedRound,
        mut record: v1::ImportRecord,
        tries_members: bool,
    ) -> Result<v1::RowVerdict, ApiError> {
        if !record.refused_name.is_empty() {
            return self.refused_record_verdict(round, &record, tries_members).await;
        }
        let mut json: Value = serde_json::from_str(&record.json).unwrap_or_default();
        let note = self.follow_links(&round.trial, &mut json, record.depth_in_home > 0).await?;
        if note.is_some() {
            record.json = json.to_string();
        }
        if let Some((verdict, kept)) = self.held_record_verdict(round, &record, tries_members).await? {
            let notes = [Vec::from_iter(kept), self.record_flaws(&round.trial, &record)].concat();
            return Ok(v1::RowVerdict {
                merges: true,
                ..self.verdict_message(verdict, &record.json, note.is_some(), notes)?
            });
        }
        let PlannedRound { trial, source, .. } = round;
        let verdict = self.record_verdict(trial, source, &record, tries_members).await?;
        let mut notes = Vec::from_iter(note.clone());
        notes.extend(self.record_flaws(trial, &record));
        self.verdict_message(verdict, &record.json, note.is_some(), notes)
    }

    async fn refused_record_verdict(
        &self,
        round: &mut PlannedRound,
        record: &v1::ImportRecord,
        tries_members: bool,
    ) -> Result<v1::RowVerdict, ApiError> {
        if record.kind == "folder" {
            self.refused_folder(round, record).await?;
            return Ok(of(Kind::Unchanged));
        }

        let (verdict, narrowing) = self.refused_group(round, record, tries_members).await?;
        let Verdict::Change { difference, revision } = verdict else { return Ok(of(Kind::Unchanged)) };
        Ok(v1::RowVerdict { fields: difference.fields, revision, narrowing, ..of(Kind::Change) })
    }

    async fn row_verdict(
        &self,
        round: &PlannedRound,
        marker: &PasswordMarker,
        mut row: Row,
        ftp_ascii: Option<&str>,
    ) -> Result<(v1::RowVerdict, ImportedUser), ApiError> {
        let PlannedRound { trial: state, source, .. } = round;
        let owns_users = state.owns_users(source);

        let mut json: Value = serde_json::from_str(&row.user_json).unwrap_or_default();
        let username = name::username(json["username"].as_str().unwrap_or_default()).ok();
        let stored = username.and_then(|username| state.user(&username));
        let is_new_row = stored.is_some_and(|user| state.is_new_row(user, row.created_at));
        let renews = is_new_row && !row.is_same_user;
        let mode = super::steps::mode(!row.overwrite, renews);

        if mode == RowMode::KeepsHeld && !owns_users {
            self.refuse_new_exemption(state, &json)?;
        }
        let settled = self.settle_user(state, Some(source), &mut json);
        let has_ascii = ftp_ascii.is_some_and(|for_new| settle_ascii(state, Some(source), &mut json, for_new));
        let is_rewritten = has_ascii || settled.is_some();
        if is_rewritten {
            row.user_json = json.to_string();
        }
        let digest = &row.password_digest;
        let marked = |name: &str| (!digest.is_empty()).then(|| mark(marker, digest, name));
        let wanted = self.imported_user(&row.user_json, renews, marked).await?;
        let username = &wanted.0.username;
        if let Some(field) = state.sign_of_another_user(source, &wanted.0, row.created_at) {
            let reason = another_user_conflict(field, owns_users);
            return Ok((v1::RowVerdict { reason, is_another_user: true, ..of(Kind::Conflict) }, wanted.0));
        }

        let (mut verdict, outcome) = verdict(state, source, &wanted, mode)?;
        if let (Verdict::Create, Some(why)) = (&verdict, round.disputed_record(username, &wanted.0.spec)) {
            verdict = Verdict::Conflict(why);
        }

        let held = outcome.as_ref().map(|outcome| outcome.held.join(", ")).filter(|held| !held.is_empty());
        let mut notes = Vec::from_iter(held.map(|held| format!("held here: {held}")));
        notes.extend(renews.then(|| RENEWS.to_owned()));
        notes.extend(settled.unwrap_or_default());
        if state.setup(username).is_some_and(|setup| setup.needs_password)
            && owns_users
            && state.maps(source, "password")
        {
            notes.push("a setup demands a new password, which it cannot set: run `user setup NAME --cancel`".into());
        }
        notes.extend(flaws_of_settings(username, &wanted.0.spec, self.service.storage_folders()));

        let mut changes = Vec::new();
        let own = outcome.as_ref().map_or(&wanted.0.spec, |outcome| &outcome.spec);
        if matches!(verdict, Verdict::Create | Verdict::Change { .. })
            && let Some(planned) = round.planned_user(username, own)
        {
            if let Some(user) = stored {
                // A suspension is no value of the user, and a new password has no hash yet.
                let old = UserSpec { status: user.spec().status, ..user.effective() };
                let new = UserSpec { password_hash: old.password_hash.clone(), ..planned.effective() };

                let (values, warnings) = self.service.planned_user_change(&old, &new);
                changes = values;
                notes.extend(warnings);
            }
            notes.extend(self.service.reach_of_planned_user(state, planned));
        }

        // The command keeps the stored hash if it fits the row's password. A new hash would end the user's sessions.
        let may_fit = |user: &&Arc<User>| state.marks(user).has_own_password || state.is_looked_up(source, user);
        let fitting_hash = stored.filter(may_fit).filter(|_| !renews).and_then(|user| user.password_hash.clone());

        let message = v1::RowVerdict {
            check: outcome.filter(|_| !renews).and_then(|outcome| check_imported(round, &wanted.0, &outcome)),
            password_mark: wanted.0.password.map(Vec::from).unwrap_or_default(),
            adopted_hash: fitting_hash.unwrap_or_default(),
            merges: mode == RowMode::KeepsHeld,
            renews,
            changes,
            has_new_created_at: renews || state.row_created_at(username) != row.created_at,
            ..self.verdict_message(verdict, &row.user_json, is_rewritten, notes)?
        };
        Ok((message, wanted.0))
    }

    /// `is_rewritten` says that `json` is not what the caller sent.
    fn verdict_message(
        &self,
        verdict: Verdict,
        json: &str,
        is_rewritten: bool,
        notes: Vec<String>,
    ) -> Result<v1::RowVerdict, ApiError> {
        let noted = |kind| v1::RowVerdict { reason: notes.join("; "), ..of(kind) };
        let to_write = |kind| {
            let or_plain = |sealed: String| if sealed.is_empty() && is_rewritten { json.to_owned() } else { sealed };
            self.sealed_row(json).map(|sealed| v1::RowVerdict { sealed_json: or_plain(sealed), ..noted(kind) })
        };
        Ok(match verdict {
            Verdict::Create => to_write(Kind::Create)?,
            Verdict::Unchanged => noted(Kind::Unchanged),
            Verdict::Conflict(reason) => v1::RowVerdict { reason, ..of(Kind::Conflict) },
            Verdict::Change { difference, revision } => {
                v1::RowVerdict { fields: difference.fields, cuts: difference.cuts, revision, ..to_write(Kind::Change)? }
            }
        })
    }
}

/// The name is included, so that two users with the same password get different marks.
pub(super) fn mark(marker: &PasswordMarker, digest: &[u8], username: &str) -> PasswordDigest {
    marker(&[digest, username.as_bytes()].concat())
}

fn record_key(record: &v1::ImportRecord) -> Option<RecordKey> {
    let json: Value = serde_json::from_str(&record.json).ok()?;
    match record.kind.as_str() {
        "group" => name::record_name(json["name"].as_str()?).ok().map(RecordKey::Group),
        "folder" => name::record_name(json["name"].as_str()?).ok().map(RecordKey::Folder),
        "ip_list_entry" => {
            json["ipornet"].as_str()?.parse().ok().map(|range: Cidr| RecordKey::ListEntry(range.network()))
        }
        _ => None,
    }
}

fn of(kind: Kind) -> v1::RowVerdict {
    v1::RowVerdict { kind: kind.into(), ..Default::default() }
}

fn refused(error: ApiError) -> v1::RowVerdict {
    v1::RowVerdict { reason: error.message, ..of(Kind::Refused) }
}
