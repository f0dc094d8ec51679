//! Answers the part of `JudgeRows` that says what users lose by refused rows, and who must be suspended.

use flotilla_auth::name;
use flotilla_model::command::{ImportedUser, LostCredentials};
use flotilla_model::{PlannedRound, RowChange, RowOutcome, Unapplied, User, codec};
use flotilla_proto::admin::v1;
use flotilla_proto::admin::v1::judge_rows_request::Credentials;

use super::Importer;
use super::verdicts::mark;
use crate::service::nodes::vault::PasswordMarker;

/// The number of ways to read one password.
const MAX_READINGS: usize = 8;
/// The directory of a source whose rows each name their own.
pub const ANY_DIRECTORY: &str = "*";

impl Importer<'_> {
    /// Adds to `response` what a user of the source loses by a row that is not imported.
    pub(super) async fn add_revocation(
        &self,
        round: &PlannedRound,
        marker: &PasswordMarker,
        row: Credentials,
        response: &mut v1::JudgeRowsResponse,
    ) {
        let Ok(username) = name::username(&row.username) else { return };
        let Some(user) = round.trial.user(&username) else { return };
        if !round.trial.follows_source(&round.source, &username) {
            return;
        }

        let readings = row.password_digests.iter().take(MAX_READINGS);
        let marks = Vec::from_iter(readings.map(|digest| mark(marker, digest, username.as_str())));
        let lost = round.trial.revocation(
            user,
            row.tells_keys.then_some(&row.public_keys[..]),
            row.tells_password.then_some(&marks[..]),
        );

        let mut narrowing = Vec::new();
        if let Some(json) = &row.user_json {
            let is_another_user = round.trial.is_same_row(&username, row.created_at) == Some(false);

            let result = match self.refused_user(round, user, json, &row.untold_fields).await {
                _ if is_another_user => Err(round.doubt(user, "its row has another created_at")),
                Ok(rights) => {
                    let (narrows, result) = round.check_refused(user, &lost, &rights);
                    if narrows {
                        narrowing = codec::encode(&rights);
                    }
                    result
                }
                Err(error) => Err(round.doubt(user, &error.message)),
            };
            // If several rows have one name, a failure wins.
            let wins = result.is_err() || !response.checks.contains_key(&row.username);
            if wins && let Some(check) = check_message(round, user, result) {
                response.checks.insert(row.username.clone(), v1::RevocationCheck { is_another_user, ..check });
            }
        }

        // A held credential stays, and suspends the user. Each round would otherwise try to take it again.
        let outcome = || round.trial.row_outcome(&round.source, user, RowChange::Refused { lost: &lost, rights: None });
        if !narrowing.is_empty() || (lost != LostCredentials::default() && outcome().is_due) {
            let LostCredentials { keys, password } = lost;
            response.revocations.push(v1::ImportRevocation {
                username: row.username,
                revision: user.revision,
                public_keys: keys,
                password,
                narrowing,
            });
        }
    }
}

/// Adds to `response` whether a directory could create a user for a row that is not imported, or has done so.
pub(super) fn note_waiting_row(
    round: &PlannedRound,
    login: &str,
    directory: &str,
    response: &mut v1::JudgeRowsResponse,
) {
    let Ok(username) = name::username(login) else { return };
    let state = &round.trial;

    // A directory may spell the name in another case.
    let mut users = name::case_variants(state, &username);
    users.extend(state.user(&username));
    response.has_waiting_rows |= users.is_empty() && state.origin(&username).is_none();

    let is_meant = |checked_by: &str| !checked_by.is_empty() && [ANY_DIRECTORY, checked_by].contains(&directory);
    for user in users.into_iter().filter(|user| is_meant(&user.rules.checked_by)) {
        if state.may_take_over(&round.source, user) && state.is_open_for_import(user) {
            response.to_disable.insert(user.username.to_string(), user.revision);
        }
    }
}

/// Checks the user of a row, as if the row were imported.
pub(super) fn check_imported(
    round: &PlannedRound,
    row: &ImportedUser,
    outcome: &RowOutcome,
) -> Option<v1::RevocationCheck> {
    let user = round.trial.user(&row.username)?;
    if !round.trial.follows_source(&round.source, &row.username) && !round.trial.is_looked_up(&round.source, user) {
        return None;
    }
    check_message(round, user, round.check_imported(user, &row.spec, outcome))
}

fn check_message(round: &PlannedRound, user: &User, result: Result<(), Unapplied>) -> Option<v1::RevocationCheck> {
    let is_suspended = user.is_suspended();
    match result {
        Ok(()) => {
            let own = round.trial.suspension(&user.username).filter(|row| !row.is_by_directory());
            own.map(|_| v1::RevocationCheck { is_suspended, ..Default::default() })
        }
        Err(Unapplied { reason, is_doubt, is_recorded, is_dispute, is_pause }) => {
            let is_closed = user.status == flotilla_model::Status::Disabled;
            Some(v1::RevocationCheck {
                failure: reason,
                is_doubt,
                is_recorded,
                is_suspended,
                is_closed,
                is_dispute,
                is_pause,
                is_another_user: false,
            })
        }
    }
}
