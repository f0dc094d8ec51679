//! Lets only an owning source change the fields that it maps (protocol rule 19.12), and hands users to the admins.

use super::owned_rows::edited_fields;
use super::{before_edit, end_suspension, identity, secret};
use crate::apply::{Scope, change_user, status, validate};
use crate::change::JsonText;
use crate::event::{EventKind, RunTransition};
use crate::{
    CheckedOnly, CommandOutput, DirectoryShare, DirectoryUser, FieldChange, ImportedValues, LogIndex, Marks, Name,
    Origin, OwningSource, Party, Refusal, Reply, SealedSecret, Source, State, Status, User, UserSpec, Username,
};

const NO_WRITER: &str = "no import and no directory writes this user";

impl State {
    /// Returns the name of the import or the directory that has written a user.
    fn writer_of<'a>(&'a self, user: &'a User) -> Option<&'a str> {
        let directory = self.directory_writes(user).then_some(user.rules.checked_by.as_str());
        self.source_of(user).map(Name::as_str).or(self.creator(user)).or(directory)
    }

    pub fn owns_users(&self, source: &Name) -> bool {
        self.owning_sources.get(source).is_some()
    }

    /// Returns the source that alone may change a user's mapped fields, and that keeps admins from removing it.
    pub fn owner_of(&self, user: &User) -> Option<&Name> {
        let mut owners = self.owning_sources.rows().map(|row| &row.source);
        owners.find(|source| self.follows_source(source, &user.username) || self.is_looked_up(source, user))
    }

    pub fn owns_field(&self, user: &User, field: &str) -> bool {
        self.owner_of(user).is_some_and(|source| self.maps(source, field))
    }

    /// Like [`Self::check_not_owned`], if the owner maps `field`. The refusal names `part` of the request.
    pub fn check_field_not_owned(&self, user: &User, field: &str, part: &str) -> Result<(), Refusal> {
        if self.owns_field(user, field) { self.check_not_owned(user, part) } else { Ok(()) }
    }

    /// Refuses a change of `field` if a source owns the user.
    pub fn check_not_owned(&self, user: &User, field: &str) -> Result<(), Refusal> {
        let Some(source) = self.owner_of(user) else { return Ok(()) };

        let username = &user.username;
        let why = format_args!(
            "the import {source} owns {username}: make the change in its source, or let an admin without a role take \
             the user over"
        );
        Err(validate::invalid(field, why))
    }

    /// Refuses the own values `spec` if they change a field that a source owns, or enable a user whom it keeps out.
    pub fn check_owned_edit(&self, user: &User, spec: &UserSpec) -> Result<(), Refusal> {
        let Some(source) = self.owner_of(user) else { return Ok(()) };

        let mut fields = edited_fields(user, spec);
        if spec.password_hash != user.password_hash {
            fields.push("password");
        }
        let is_edit = !fields.is_empty();
        fields.retain(|field| self.maps(source, field));
        if !fields.is_empty() {
            return self.check_not_owned(user, &fields.join(", "));
        }

        // A suspended user's own status is "enabled", so an edit of another field only repeats that.
        let is_kept_out = self.closed_by(user).has(Party::Import) || (user.is_suspended() && !is_edit);
        if is_kept_out && spec.status == Status::Enabled {
            let username = &user.username;
            let why = format_args!("the import {source} owns {username}, and keeps it out: enable it in that source");
            return Err(validate::invalid("status", why));
        }
        Ok(())
    }
}

pub(super) fn set(scope: &mut Scope<'_>, source: &Source, owns: bool) -> CommandOutput {
    if owns == scope.state.owns_users(&source.name) {
        return CommandOutput::Nothing;
    }

    if owns {
        let run = if source.is_open() { source.run } else { 0 };
        scope.put(OwningSource { source: source.name.clone(), run });
    } else {
        scope.remove::<OwningSource>(&source.name);
    }

    let moment = if owns { RunTransition::OwnsUsers } else { RunTransition::ReleasedUsers };
    scope.event(EventKind::Import { source: source.name.clone(), moment, counts: Default::default() });
    CommandOutput::Revision(scope.index)
}

/// Ends the ownership that the undone run has begun. Otherwise the next round would drop the restored edits unasked.
pub(super) fn run_undone(scope: &mut Scope<'_>, source: &Source, effective_run: LogIndex) {
    let row = scope.get::<OwningSource>(&source.name);
    if row.is_some_and(|row| row.run == source.run || effective_run == 0) {
        set(scope, source, false);
    }

    if effective_run == 0 && scope.state.source_mapping(&source.name).is_some() {
        scope.remove::<crate::SourceMapping>(&source.name);
    }
}

/// Applies an admin's change to an owned user. `stated` is the status, if the request has one.
pub(in crate::apply) fn edit_owned(
    scope: &mut Scope<'_>,
    user: &User,
    spec: UserSpec,
    stated: Option<Status>,
) -> Reply {
    scope.state.check_owned_edit(user, &spec)?;
    let closed = scope.state.closed_by(user);
    let is_edit = UserSpec { status: spec.status, ..user.spec() } != spec;
    let done = change_user::apply(scope, user, spec)?;

    // A PUT may only repeat the import's status. It counts all the same, so that no round opens an account in doubt.
    if stated == Some(Status::Disabled) {
        before_edit(scope, user);
        status::set(scope, &user.username, closed.after(status::party(scope.writer), Status::Disabled));
    }

    if !is_edit {
        stay_in_step(scope, user);
    }
    Ok(done)
}

/// Keeps a change of the status from counting as an edit. The next round would otherwise store the row's password
/// again, and so end the user's sessions.
fn stay_in_step(scope: &mut Scope<'_>, before: &User) {
    let username = &before.username;
    let origin = scope.get::<Origin>(username).filter(|origin| origin.revision == before.revision);
    let Some((origin, user)) = origin.zip(scope.get::<User>(username)) else { return };
    scope.put(Origin { revision: user.revision, ..Origin::clone(&origin) });

    // Stored values of the source mark a user as edited. That mark must stay while the user is disabled here, or a
    // round after `unfollow` would enable it.
    let has_no_marks = scope.state.marks(&user) == Marks::default();
    if user.spec().status == Status::Enabled && scope.state.is_as_imported(&user) && has_no_marks {
        scope.remove::<ImportedValues>(username);
    }
}

/// Makes a user one that an admin has added. Its row is then in conflict, and its directory only checks credentials.
pub(in crate::apply) fn take_over(scope: &mut Scope<'_>, username: &Username) -> Reply {
    let user = change_user::expect(scope, username, None)?;
    let has_field_writers = scope.state.has_field_writers();
    let owner = scope.state.owner_of(&user).cloned();
    let source = match &owner {
        Some(source) => source.to_string(),
        None if !has_field_writers => return Err(validate::invalid("username", "no import owns this user")),
        None => scope.state.writer_of(&user).ok_or_else(|| validate::invalid("username", NO_WRITER))?.to_owned(),
    };

    // The takeover settles a dispute about held fields. It lets in nobody whom the source keeps out for another reason.
    let is_in_doubt = user.is_suspended() && !scope.state.suspension(username).is_some_and(|row| row.is_dispute());
    if scope.state.closed_by(&user).has(Party::Import) || is_in_doubt {
        change_user::apply(scope, &user, UserSpec { status: Status::Disabled, ..user.spec() })?;
        status::replace(scope, username, Party::Admin, Status::Disabled);
    }

    // At earlier levels, a directory with `credentials_only` goes on refusing a user who has groups or keys from it.
    if has_field_writers || scope.state.leftovers(&user).is_empty() {
        forget_answers(scope, username);
    }
    if has_field_writers && !user.rules.checked_by.is_empty() {
        scope.put(CheckedOnly { username: username.clone() });
    }

    scope.remove::<Origin>(username);
    scope.remove::<ImportedValues>(username);
    identity::forget_row(scope, username);
    secret::forget_saved_secrets(scope, &SealedSecret::name_for(username));

    // A plan from before the takeover would otherwise still apply, and take the user back.
    let user = change_user::expect(scope, username, None)?;
    scope.put(User { revision: scope.index, ..User::clone(&user) });

    end_suspension(scope, username);

    let change = FieldChange { field: "owner".into(), before: Some(source).shown(), after: None::<Name>.shown() };
    scope.event(EventKind::UserUpdated { username: username.clone(), changes: vec![change] });
    Ok(CommandOutput::Revision(scope.index))
}

/// Forgets what a directory has said about a user. Its link stays.
pub(in crate::apply) fn forget_answers(scope: &mut Scope<'_>, username: &Username) {
    scope.remove::<DirectoryUser>(username);
    scope.remove::<DirectoryShare>(username);
}
