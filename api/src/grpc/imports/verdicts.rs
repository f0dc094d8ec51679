//! Answers `JudgeRows`: what an import would do with each record and each user.

use flotilla_model::{Name, State};
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::row_verdict::Kind;

use super::{GrpcAdapter, bounded, plan_base};
use crate::error::ApiError;
use crate::service::imports::{Verdict, is_adopted, verdict};
use crate::service::vault::PasswordMarker;

impl GrpcAdapter {
    pub(super) async fn verdicts(
        &self,
        mut trial: State,
        request: v1::JudgeRowsRequest,
    ) -> Result<v1::JudgeRowsResponse, ApiError> {
        let base = plan_base(request.base)?;
        let (marker, mut response) = (self.service.marker(&base)?, v1::JudgeRowsResponse::default());
        for record in bounded("records", request.records)? {
            let verdict = self.service.record_verdict(&mut trial, &base.source, &record, request.rows.is_empty()).await;
            let message = verdict.and_then(|verdict| self.verdict_message(verdict, &record.json));
            response.record_verdicts.push(message.unwrap_or_else(refused));
            tokio::task::consume_budget().await;
        }
        for row in bounded("rows", request.rows)? {
            response.verdicts.push(self.row_verdict(&trial, &base.source, &marker, row).await.unwrap_or_else(refused));
            tokio::task::consume_budget().await;
        }
        Ok(response)
    }

    async fn row_verdict(
        &self,
        state: &State,
        source: &Name,
        marker: &PasswordMarker,
        row: v1::judge_rows_request::Row,
    ) -> Result<v1::RowVerdict, ApiError> {
        // Include the name, so that two users with the same password get different marks.
        let mark = |name: &str| {
            (!row.password_digest.is_empty()).then(|| marker(&[&row.password_digest, name.as_bytes()].concat()))
        };
        let wanted = self.service.imported_user(&row.user_json, mark).await?;
        let adopted = state.user(&wanted.0.username).filter(|user| is_adopted(state, source, &user.username));
        Ok(v1::RowVerdict {
            password_mark: wanted.0.password.map(Vec::from).unwrap_or_default(),
            adopted_hash: adopted.and_then(|user| user.password_hash.clone()).unwrap_or_default(),
            ..self.verdict_message(verdict(state, source, &wanted, row.overwrite)?, &row.user_json)?
        })
    }

    fn verdict_message(&self, verdict: Verdict, json: &str) -> Result<v1::RowVerdict, ApiError> {
        let to_write =
            |kind| self.service.sealed_row(json).map(|sealed_json| v1::RowVerdict { sealed_json, ..of(kind) });
        Ok(match verdict {
            Verdict::Create => to_write(Kind::Create)?,
            Verdict::Unchanged => of(Kind::Unchanged),
            Verdict::Conflict(reason) => v1::RowVerdict { reason, ..of(Kind::Conflict) },
            Verdict::Change { difference, revision } => {
                v1::RowVerdict { fields: difference.fields, cuts: difference.cuts, revision, ..to_write(Kind::Change)? }
            }
        })
    }
}

fn of(kind: Kind) -> v1::RowVerdict {
    v1::RowVerdict { kind: kind.into(), ..Default::default() }
}

fn refused(error: ApiError) -> v1::RowVerdict {
    v1::RowVerdict { reason: error.message, ..of(Kind::Refused) }
}
