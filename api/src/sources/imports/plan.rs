//! The read-only queries that build an import plan.

use flotilla_auth::name;
use flotilla_model::command::{ImportedUser, UserSecrets};
use flotilla_model::{
    Difference, GroupSpec, ImportRefusal, ImportState, LogIndex, MergePreview, Name, Refusal, Source, State, Username,
    WallTime,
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

/// Decides whether importing `user` would create a user, change one, do nothing, or cause a conflict. Manual edits to
/// the existing user are a conflict, unless `overwrite` is set or the source owns the user.
pub(crate) fn verdict(
    state: &State,
    source: &Name,
    (user, secrets): &(ImportedUser, UserSecrets),
    overwrite: bool,
) -> Result<Verdict, ApiError> {
    let standing = state.import_state(source, &user.username);
    let owned = state.user(&user.username).filter(|here| state.owner_of(here) == Some(source));
    let replaces = overwrite || owned.is_some() || is_adopted(state, source, &user.username);
    let wins = replaces && !matches!(standing, ImportState::OfSource(_));
    if standing == ImportState::MadeByHand && !wins && state.owns_users(source) {
        let why = match state.user(&user.username) {
            Some(here) if state.may_take_over(source, here) => "a directory has created the user",
            _ => "the user was made or taken over here, so its row revokes nothing",
        };
        return Ok(Verdict::Conflict(format!("{why}: `--overwrite NAME` replaces it")));
    }
    if let Some(why) = standing.conflict("user").filter(|_| !wins) {
        return Ok(Verdict::Conflict(why));
    }

    let is_in_step = standing == ImportState::InStep || owned.is_some_and(|here| state.has_row(here, &user.spec));
    let mut difference = state.preview_import(source, user, WallTime(wall_ms()))?;
    if let Some(why) = tenant_conflict(state, source, user).filter(|_| !overwrite) {
        return Ok(Verdict::Conflict(why));
    }
    let leaves_store = state.filesystem(&user.username).is_some() && !user.spec.home.is_on_own_store();
    if secrets.filesystem.is_some() || leaves_store {
        difference.fields.retain(|field| field != "home_dir");
        difference.fields.push("filesystem".into());
    }
    if secrets.totp.is_some() {
        difference.fields.push("totp_config".into());
        difference.cuts = true;
    }
    Ok(match state.user(&user.username) {
        None if !overwrite && state.is_reserved_for_others(&user.username, user.spec.role.as_ref()) => {
            Verdict::Conflict("a removed user of another role may have left files under this name".into())
        }
        None => case_conflict(state, source, &user.username).map_or(Verdict::Create, Verdict::Conflict),
        Some(_) if difference.fields.is_empty() && is_in_step => Verdict::Unchanged,
        Some(here) => Verdict::Change { difference, revision: here.revision },
    })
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

/// Decides what merging `user` into the user whom an admin has edited would do. Also returns a note on the edits.
pub(crate) fn merge_verdict(
    state: &State,
    source: &Name,
    (user, secrets): &(ImportedUser, UserSecrets),
) -> Result<(Verdict, Option<String>), ApiError> {
    let MergePreview { mut difference, is_due, moves_home, mut kept, overruled } =
        state.preview_merge(user, WallTime(wall_ms()))?;
    let follows_home = difference.fields.iter().any(|field| ["home_dir", "groups", "role"].contains(&field.as_str()));
    if let Some(why) = tenant_conflict(state, source, user).filter(|_| follows_home) {
        return Ok((Verdict::Conflict(why), None));
    }
    if moves_home && (secrets.filesystem.is_some() || state.filesystem(&user.username).is_some()) {
        difference.fields.retain(|field| field != "home_dir");
        difference.fields.push("filesystem".into());
    } else if secrets.filesystem.is_some() {
        kept.push("filesystem");
    }
    if secrets.totp.is_some() {
        difference.fields.push("totp_config".into());
        difference.cuts = true;
    }
    let verdict = match state.user(&user.username) {
        Some(here) if is_due || secrets.totp.is_some() => Verdict::Change { difference, revision: here.revision },
        _ if overruled.is_empty() => Verdict::Unchanged,
        _ => Verdict::Conflict(format!("{}: edited here, and changed at the source", overruled.join(", "))),
    };
    Ok((verdict, (!kept.is_empty()).then(|| format!("keeps what was edited here: {}", kept.join(", ")))))
}

/// Returns a conflict message if a member of a group would move into the home of another tenant's user. Homes that the
/// source itself has nested are no conflict.
fn tenant_conflict(state: &State, source: &Name, user: &ImportedUser) -> Option<String> {
    if user.spec.groups.is_empty() {
        return None;
    }
    let group = |name: &Name| state.record::<GroupSpec>(name).map(|row| &row.spec);
    let home = merge(&user.username, 0, &user.spec, group).ok()?.home;
    if state.user(&user.username).is_some_and(|stored| stored.home == home) {
        return None;
    }
    let other = &other_tenant(state, &home, user.spec.role.as_ref())?.username;
    let is_foreign = *other != user.username && state.import_state(source, other) != ImportState::InStep;
    is_foreign.then(|| format!("its home lies in the home of {other}, who has another role"))
}

/// Returns whether the directory with the source's name has added the user, so that the source may take it over.
pub(crate) fn is_adopted(state: &State, source: &Name, username: &Username) -> bool {
    state.user(username).is_some_and(|user| state.awaits_import(source, user))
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
