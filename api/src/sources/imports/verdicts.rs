//! Answers `JudgeRows`: what an import would do with each record and each user.

use flotilla_model::command::ImportedUser;
use flotilla_model::{Name, PasswordDigest, PlannedRound, State, Username, WallTime};
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::judge_rows_request::Row;
use flotilla_proto::admin::v1::row_verdict::Kind;
use serde_json::Value;

use super::input::{bounded, plan_base};
use super::ownership::edits_of;
use super::revocations::{check_imported, note_waiting_row};
use super::settle::settle_ascii;
use super::{Importer, Verdict, another_user_conflict, is_adopted, merge_verdict, verdict};
use crate::clock::wall_ms;
use crate::error::ApiError;
use crate::service::nodes::vault::PasswordMarker;
use crate::service::records::preview::flaws_of_settings;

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

        let tried_logins = request.tried_logins();
        let mut logins = Vec::new();
        let mut round = PlannedRound::new(state, base.source, WallTime(wall_ms()));
        let tries_members = request.rows.is_empty() && request.credentials.is_empty();
        for record in bounded("records", request.records)? {
            let group = if tries_members { group_name(&record).map(|name| (name, round.trial.clone())) } else { None };
            let mut verdict = self.record_message(&mut round, record, tries_members).await.unwrap_or_else(refused);

            if let Some((name, before)) = group.filter(|_| verdict.kind() == Kind::Change) {
                let mut notes = self.service.reach_of_planned_group(before, &round.trial, name).await;
                notes.extend(Some(verdict.reason).filter(|reason| !reason.is_empty()));
                verdict.reason = notes.join("; ");
            }
            response.record_verdicts.push(verdict);
            tokio::task::consume_budget().await;
        }
        for row in bounded("rows", request.rows)? {
            let verdict = self.row_verdict(&round, &marker, row, request.merges, request.ftp_ascii.as_deref()).await;
            let (mut verdict, row) = verdict.map_or_else(|error| (refused(error), None), |(one, row)| (one, Some(row)));
            if request.owns_users
                && matches!(verdict.kind(), Kind::Change | Kind::Unchanged)
                && let Some(row) = &row
                && let Some(user) = round.trial.user(&row.username)
            {
                verdict.edits = Some(edits_of(&round.trial, user, Some(&row.spec)).unwrap_or_default());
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
        if let Some((verdict, kept)) = self.group_merge_verdict(round, &record, tries_members).await? {
            let notes = [Vec::from_iter(kept), self.record_flaws(&round.trial, &record)].concat();
            return Ok(v1::RowVerdict { merges: true, ..self.verdict_message(verdict, &record.json, false, notes)? });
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
        may_merge: bool,
        ftp_ascii: Option<&str>,
    ) -> Result<(v1::RowVerdict, ImportedUser), ApiError> {
        let PlannedRound { trial: state, source, .. } = round;
        let owns_users = state.owns_users(source);
        let may_merge = may_merge && !owns_users;

        let mut json: Value = serde_json::from_str(&row.user_json).unwrap_or_default();
        let takes_over = may_merge && !row.overwrite && is_taken_over(state, source, &json);
        if !row.overwrite && !takes_over && !owns_users {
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
        let wanted = self.imported_user(&row.user_json, marked).await?;
        let username = &wanted.0.username;
        if let Some(field) = state.sign_of_another_user(source, &wanted.0, row.created_at) {
            let reason = another_user_conflict(field, owns_users);
            return Ok((v1::RowVerdict { reason, is_another_user: true, ..of(Kind::Conflict) }, wanted.0));
        }

        let is_adopted = is_adopted(state, source, username);
        let merges = takes_over || may_merge && !row.overwrite && !is_adopted && state.merges_import(source, username);
        let (verdict, kept) = match merges {
            true => merge_verdict(state, source, &wanted)?,
            false => (verdict(state, source, &wanted, row.overwrite)?, None),
        };
        let fields = if let Verdict::Change { difference, .. } = &verdict { &difference.fields[..] } else { &[] };
        let fields_of_others = state.fields_of_others(source, &wanted.0, fields);

        // The command keeps the stored hash if it fits the row's password. A new hash would end the user's sessions.
        let is_stored_again = owns_users && fields.iter().any(|field| field == "password");
        let adopted = if is_adopted || is_stored_again { state.user(username) } else { None };
        let mut notes = Vec::from_iter(kept.into_iter().chain(settled.unwrap_or_default()));
        notes.extend(note_on_directory(state, username, takes_over).filter(|_| merges));
        if owns_users && state.setup(username).is_some_and(|setup| setup.needs_password) {
            notes.push("a setup demands a new password, which it cannot set: run `user setup NAME --cancel`".into());
        }
        notes.extend(flaws_of_settings(username, &wanted.0.spec, self.service.storage_folders()));
        if matches!(verdict, Verdict::Create | Verdict::Change { .. })
            && let Some(user) = round.planned_user(&wanted.0, merges)
        {
            notes.extend(self.service.reach_of_planned_user(state, user));
        }
        let message = v1::RowVerdict {
            fields_of_others,
            check: check_imported(round, &wanted.0, merges),
            password_mark: wanted.0.password.map(Vec::from).unwrap_or_default(),
            adopted_hash: adopted.and_then(|user| user.password_hash.clone()).unwrap_or_default(),
            merges,
            takes_over,
            has_new_created_at: state.row_created_at(username) != row.created_at,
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

/// Returns whether the row's own directory has created its user.
fn is_taken_over(state: &State, source: &Name, row: &Value) -> bool {
    let username = flotilla_auth::name::username(row["username"].as_str().unwrap_or_default());
    let Some(user) = username.ok().and_then(|username| state.user(&username)) else { return false };

    let checked_by = row["filters"]["checked_by"].as_str().unwrap_or_default();
    state.may_take_over(source, user) && checked_by == user.rules.checked_by
}

/// Names a user who has had more access through its directory than its row gives.
fn note_on_directory(state: &State, username: &Username, takes_over: bool) -> Option<String> {
    let user = state.user(username)?;
    let directory = &user.rules.checked_by;
    if takes_over {
        let note = format!("directory {directory} has admitted this user without its row: check its history");
        return (!directory.is_empty()).then_some(note);
    }

    let lost = Vec::from_iter(state.groups_lost_to_directory(user).iter().map(Name::to_string));
    let note =
        format!("a login through directory {directory} had removed the groups {}: check its history", lost.join(", "));
    (!lost.is_empty()).then_some(note)
}

fn group_name(record: &v1::ImportRecord) -> Option<Name> {
    if record.kind != "group" {
        return None;
    }

    let json: Value = serde_json::from_str(&record.json).ok()?;
    Name::parse(json["name"].as_str()?).ok()
}

fn of(kind: Kind) -> v1::RowVerdict {
    v1::RowVerdict { kind: kind.into(), ..Default::default() }
}

fn refused(error: ApiError) -> v1::RowVerdict {
    v1::RowVerdict { reason: error.message, ..of(Kind::Refused) }
}
