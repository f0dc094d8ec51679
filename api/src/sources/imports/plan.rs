//! The read-only queries that build an import plan.

use flotilla_auth::name;
use flotilla_model::command::{ImportedUser, RowMode, UserSecrets};
use flotilla_model::{
    Difference, GroupSpec, ImportRefusal, ImportState, LogIndex, Name, Refusal, RowOutcome, Source, State, UserSpec,
    Username, WallTime,
};

use super::{Importer, PlanBase, cluster_id, stale_plan_error};
use crate::clock::wall_ms;
use crate::error::ApiError;
use crate::service::nodes::vault::PasswordMarker;
use crate::service::records::foreign_homes::other_tenant;
use flotilla_model::merge::merge;

pub(crate) enum Verdict {
    Create,
    Change { difference: Difference, revision: LogIndex },
    Unchanged,
    Conflict(String),
}

impl Importer<'_> {
    /// Collects the data that a new plan for importing users from `source` depends on. These are the cluster id, the
    /// previous import from `source`, and the key for computing password digests.
    ///
    /// The first import from a source generates that key. The plan carries the key in encrypted form, and the cluster
    /// stores it only when the import starts.
    pub(crate) fn plan_base(&self, state: &State, source: Name) -> Result<PlanBase, ApiError> {
        let last = state.source(&source);
        if last.is_some_and(|last| last.is_open()) {
            return Err(Refusal::from(ImportRefusal::RunOpen { name: source }).into());
        }
        let key_name = Source::key_name(&source);
        let sealed_key =
            self.service.vault()?.sealed_key(&key_name, state.secret(&key_name).map(|key| &key.sealed[..]));
        Ok(PlanBase {
            cluster_id: cluster_id(state).to_owned(),
            follows: last.map_or(0, |last| last.effective_run()),
            sealed_key: sealed_key?,
            source,
        })
    }

    pub(crate) fn marker(&self, base: &PlanBase) -> Result<PasswordMarker, ApiError> {
        self.service.vault()?.marker(&Source::key_name(&base.source), &base.sealed_key).map_err(stale_plan_error)
    }
}

/// Decides whether importing a row would create a user, change one, do nothing, or cause a conflict.
/// Also returns what the row does to a stored user that it may write.
pub(crate) fn verdict(
    state: &State,
    source: &Name,
    (row, secrets): &(ImportedUser, UserSecrets),
    mode: RowMode,
) -> Result<(Verdict, Option<RowOutcome>), ApiError> {
    let overwrites = mode == RowMode::Overwrites;
    if let Some(why) = foreign_user_conflict(state, source, &row.username, overwrites) {
        return Ok((Verdict::Conflict(why), None));
    }

    let previewed = state.preview_import(source, (row, secrets), mode, WallTime(wall_ms()))?;
    let own = previewed.as_ref().map_or(&row.spec, |(outcome, _)| &outcome.spec);
    if !overwrites && let Some(why) = tenant_conflict(state, source, &row.username, own) {
        return Ok((Verdict::Conflict(why), None));
    }

    let Some((user, (outcome, mut difference))) = state.user(&row.username).zip(previewed) else {
        if !overwrites && state.is_reserved_for_others(&row.username, row.spec.role.as_ref()) {
            let why = "a removed user of another role may have left files under this name";
            return Ok((Verdict::Conflict(why.into()), None));
        }
        return Ok((case_conflict(state, source, &row.username).map_or(Verdict::Create, Verdict::Conflict), None));
    };

    let leaves_store = state.filesystem(&row.username).is_some() && !outcome.spec.home.is_on_own_store();
    if outcome.takes_store || leaves_store {
        difference.fields.retain(|field| field != "home_dir");
        difference.fields.push("filesystem".into());
    }
    if secrets.totp.is_some() {
        difference.fields.push("totp_config".into());
        difference.cuts = true;
    }

    let is_due = outcome.is_due || !difference.fields.is_empty();
    let verdict = if is_due { Verdict::Change { difference, revision: user.revision } } else { Verdict::Unchanged };
    Ok((verdict, Some(outcome)))
}

/// Returns why a source must not write the user of this name, or create it.
fn foreign_user_conflict(state: &State, source: &Name, username: &Username, overwrites: bool) -> Option<String> {
    let standing = state.import_state(source, username);
    if overwrites && !matches!(standing, ImportState::OfSource(_)) {
        return None;
    }
    let Some(user) = state.user(username).filter(|_| !matches!(standing, ImportState::OfSource(_))) else {
        return standing.conflict("user");
    };

    let why = if state.last_row_of(source, user).is_some() || state.owner_of(user) == Some(source) {
        return None;
    } else if state.follows_source(source, username) {
        "edited here since the last import"
    } else if state.may_take_over(source, user) {
        "a directory has created the user"
    } else {
        "a user of this name was made here or taken over, so its row revokes nothing"
    };
    Some(format!("{why}: `--overwrite NAME` replaces it"))
}

/// Returns the conflict message for a row whose `field` shows that it has replaced the row of the user here.
pub(crate) fn another_user_conflict(field: &str, is_owned: bool) -> String {
    let remove = if is_owned { "Run `user take-over NAME`, remove" } else { "Remove" };
    let if_same = match field {
        "role" if is_owned => "take it over, and run once with `--overwrite NAME`",
        "role" => "give it the row's role here",
        _ => "run once with `--same-user NAME`",
    };
    format!(
        "{field}: the source has a new user of this name. {remove} the disabled user here, and run once with \
         `--overwrite NAME` to create the new one. If it is the same user, {if_same}"
    )
}

/// Returns a conflict message if a member of a group would move into the home of another tenant's user. Homes that the
/// source itself has nested are no conflict.
fn tenant_conflict(state: &State, source: &Name, username: &Username, own: &UserSpec) -> Option<String> {
    if own.groups.is_empty() {
        return None;
    }
    let group = |name: &Name| state.record::<GroupSpec>(name).map(|row| &row.spec);
    let home = merge(username, 0, own, group).ok()?.home;
    if state.user(username).is_some_and(|stored| stored.home == home) {
        return None;
    }
    let other = &other_tenant(state, &home, own.role.as_ref())?.username;
    let is_foreign = other != username && state.import_state(source, other) != ImportState::InStep;
    is_foreign.then(|| format!("its home lies in the home of {other}, who has another role"))
}

/// Returns a conflict message if `username` differs from an existing user's name only by case.
///
/// An existing user who was imported from `source` and not edited since causes no conflict. That user is assumed to
/// have been renamed in the source.
pub(super) fn case_conflict(state: &State, source: &Name, username: &Username) -> Option<String> {
    let mut twins = name::case_variants(state, username).into_iter();
    let twin = twins.find(|twin| state.import_state(source, &twin.username) != ImportState::InStep)?;
    Some(format!("user {} is here, and the names differ only by case", twin.username))
}
