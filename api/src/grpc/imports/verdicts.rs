//! Answers `JudgeRows`: what an import would do with each record and each user.

use flotilla_auth::name;
use flotilla_model::command::LostCredentials;
use flotilla_model::{Name, PasswordDigest, State};
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::judge_rows_request::{Credentials, Row};
use flotilla_proto::admin::v1::row_verdict::Kind;
use serde_json::Value;

use super::{GrpcAdapter, bounded, plan_base};
use crate::error::ApiError;
use crate::service::imports::settle::settle_ascii;
use crate::service::imports::{Verdict, is_adopted, merge_verdict, verdict};
use crate::service::vault::PasswordMarker;

/// The number of ways to read one password.
const MAX_READINGS: usize = 8;

impl GrpcAdapter {
    pub(super) async fn verdicts(
        &self,
        mut trial: State,
        request: v1::JudgeRowsRequest,
    ) -> Result<v1::JudgeRowsResponse, ApiError> {
        let base = plan_base(request.base)?;
        let (marker, mut response) = (self.service.marker(&base)?, v1::JudgeRowsResponse::default());
        for record in bounded("records", request.records)? {
            let verdict = self.record_verdict(&mut trial, &base.source, record, request.rows.is_empty()).await;
            response.record_verdicts.push(verdict.unwrap_or_else(refused));
            tokio::task::consume_budget().await;
        }
        for row in bounded("rows", request.rows)? {
            let verdict = self
                .row_verdict(&trial, &base.source, &marker, row, request.merges, request.ftp_ascii.as_deref())
                .await;
            response.verdicts.push(verdict.unwrap_or_else(refused));
            tokio::task::consume_budget().await;
        }
        for row in bounded("credentials", request.credentials)? {
            response.revocations.extend(revocation(&trial, &base.source, &marker, row));
            tokio::task::consume_budget().await;
        }
        Ok(response)
    }

    async fn record_verdict(
        &self,
        trial: &mut State,
        source: &Name,
        mut record: v1::ImportRecord,
        tries_members: bool,
    ) -> Result<v1::RowVerdict, ApiError> {
        let mut json: Value = serde_json::from_str(&record.json).unwrap_or_default();
        let note = self.service.follow_links(trial, &mut json, record.depth_in_home > 0).await?;
        if note.is_some() {
            record.json = json.to_string();
        }
        let verdict = self.service.record_verdict(trial, source, &record, tries_members).await?;
        self.verdict_message(verdict, &record.json, note.is_some(), Vec::from_iter(note))
    }

    async fn row_verdict(
        &self,
        state: &State,
        source: &Name,
        marker: &PasswordMarker,
        mut row: Row,
        may_merge: bool,
        ftp_ascii: Option<&str>,
    ) -> Result<v1::RowVerdict, ApiError> {
        let mut json: Value = serde_json::from_str(&row.user_json).unwrap_or_default();
        let settled = self.service.settle_user(state, Some(source), &mut json);
        let has_ascii = ftp_ascii.is_some_and(|for_new| settle_ascii(state, Some(source), &mut json, for_new));
        let is_rewritten = has_ascii || settled.is_some();
        if is_rewritten {
            row.user_json = json.to_string();
        }
        let digest = &row.password_digest;
        let marked = |name: &str| (!digest.is_empty()).then(|| mark(marker, digest, name));
        let wanted = self.service.imported_user(&row.user_json, marked).await?;
        let username = &wanted.0.username;
        let is_adopted = is_adopted(state, source, username);
        let merges = may_merge && !row.overwrite && !is_adopted && state.merges_import(source, username);
        let (verdict, kept) = match merges {
            true => merge_verdict(state, source, &wanted)?,
            false => (verdict(state, source, &wanted, row.overwrite)?, None),
        };
        let adopted = state.user(username).filter(|_| is_adopted);
        let notes = Vec::from_iter(kept.into_iter().chain(settled.unwrap_or_default()));
        Ok(v1::RowVerdict {
            password_mark: wanted.0.password.map(Vec::from).unwrap_or_default(),
            adopted_hash: adopted.and_then(|user| user.password_hash.clone()).unwrap_or_default(),
            merges,
            ..self.verdict_message(verdict, &row.user_json, is_rewritten, notes)?
        })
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
            self.service.sealed_row(json).map(|sealed| v1::RowVerdict { sealed_json: or_plain(sealed), ..noted(kind) })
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

/// Returns what a user of the source loses by a row that is not imported.
fn revocation(state: &State, source: &Name, marker: &PasswordMarker, row: Credentials) -> Option<v1::ImportRevocation> {
    let username = name::username(&row.username).ok()?;
    let user = state.user(&username).filter(|_| state.follows_source(source, &username))?;
    let readings = row.password_digests.iter().take(MAX_READINGS);
    let marks = Vec::from_iter(readings.map(|digest| mark(marker, digest, username.as_str())));
    let LostCredentials { keys, password } = state.revocation(
        user,
        row.tells_keys.then_some(&row.public_keys[..]),
        row.tells_password.then_some(&marks[..]),
    );
    let loses = password || !keys.is_empty();
    loses.then_some(v1::ImportRevocation {
        username: row.username,
        revision: user.revision,
        public_keys: keys,
        password,
    })
}

/// The name is included, so that two users with the same password get different marks.
fn mark(marker: &PasswordMarker, digest: &[u8], username: &str) -> PasswordDigest {
    marker(&[digest, username.as_bytes()].concat())
}

fn of(kind: Kind) -> v1::RowVerdict {
    v1::RowVerdict { kind: kind.into(), ..Default::default() }
}

fn refused(error: ApiError) -> v1::RowVerdict {
    v1::RowVerdict { reason: error.message, ..of(Kind::Refused) }
}
