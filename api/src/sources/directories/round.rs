//! Turns a directory's answer into a stored user. Nothing is written before the client has proved its credential.

use std::sync::Arc;

use flotilla_auth::name;
use flotilla_model::command::{AnswerWrite, DirectoryAnswer, DirectoryCommand, IdentifiedAnswer};
use flotilla_model::{
    AccountId, ByField, Command, CommandId, FollowedAnswer, GroupSpec, HookCredentials, Name, Rule, State, User,
    UserSpec, Username, WallTime, merge,
};
use flotilla_session::Credential;
use flotilla_session::credentials::directory::{DirectoryVerdict, Question};

use super::identity::{self, Identity};
use super::{Answer, DirectoryBounds, DirectoryLogins};
use crate::clock::wall_ms;
use crate::error::{ApiError, Code};
use crate::service::records::dry_run::apply_to_clone;
use crate::service::records::filesystem::WithSecret;
use crate::service::records::foreign_homes::other_tenant;
use crate::service::{Caller, Service};

/// How often an answer is compared again because the user has changed, as it does during parallel first logins.
const MAX_ROUNDS: usize = 16;

pub enum AnswerOutcome {
    Decided(DirectoryVerdict),
    /// The answer names another spelling of this user. Only the directory knows whether they are one.
    AskAbout(Arc<User>),
}

/// One attempt to store an answer, against one state.
pub(super) struct Round<'a> {
    pub service: &'a Service,
    pub bounds: &'a DirectoryBounds,
    pub question: &'a Question<'a>,
    /// The answer, under the name of its record.
    pub answer: &'a Answer,
    pub state: &'a State,
    pub user: Option<&'a Arc<User>>,
}

/// What a valid answer asks the cluster to store.
pub(super) struct Proposal {
    /// The answer, completed from the stored user or from the defaults.
    pub answer: UserSpec,
    filesystem: serde_json::Value,
    sealed: Option<Vec<u8>>,
    credentials: HookCredentials,
}

impl DirectoryLogins<'_> {
    /// Validates an answer as REST would, and stores what it changes.
    pub async fn accept_answer(
        &self,
        bounds: &DirectoryBounds,
        question: &Question<'_>,
        answer: &Answer,
    ) -> Result<AnswerOutcome, ApiError> {
        for _ in 0..MAX_ROUNDS {
            let state = match question.planned {
                Some(planned) => Arc::clone(planned),
                None => self.service.state(false).await?,
            };
            let answer = match identity::of(&state, &bounds.name, question.username, answer) {
                Identity::Record(username) => Answer { username, ..answer.clone() },
                Identity::Perhaps(user) => return Ok(AnswerOutcome::AskAbout(user)),
                Identity::Conflict(why) => return Ok(AnswerOutcome::Decided(bounds.refused(&why))),
            };
            let user = state.user(&answer.username);
            let round = Round { service: self.service, bounds, question, answer: &answer, state: &state, user };
            match round.run().await {
                Err(error) if matches!(error.code, Code::AlreadyExists | Code::RevisionMismatch) => {}
                // A failure would leave the user's sessions open.
                Err(error) if question.recheck.is_some() => {
                    if !round.may_revoke().await {
                        return Err(error);
                    }
                    let why = format!("may revoke access in an answer that cannot be stored: {}", error.message);
                    return Ok(AnswerOutcome::Decided(bounds.refused(&why)));
                }
                outcome => return outcome.map(AnswerOutcome::Decided),
            }
        }
        Err(user_changed())
    }
}

impl Round<'_> {
    async fn run(&self) -> Result<DirectoryVerdict, ApiError> {
        if let Some(user) = self.user.filter(|user| user.rules.checked_by != self.bounds.name) {
            return self.of_foreign_user(user).await;
        }
        if self.only_checks() {
            return self.check_only().await;
        }
        // A recheck must not bring back a user whom an admin has just removed.
        if self.question.recheck.is_some() && self.user.is_none() {
            return Ok(self.bounds.refused("names a user who has no record"));
        }
        if let Some(source) = self.source_of_deleted_row() {
            return Ok(self
                .bounds
                .refused(&format!("names a user whose row the source {source} has marked as deleted")));
        }
        if let Some(directory) = self.directory_of_row() {
            let why = format!("names a user whom directory {directory:.64} is to check: it waits for the next round");
            return Ok(self.bounds.refused(&why));
        }
        if self.user.is_none()
            && let Some(why) = self.state.why_not_created(&self.bounds.name, self.username())
        {
            return Ok(self.bounds.refused(&why));
        }
        self.write().await
    }

    fn only_checks(&self) -> bool {
        self.bounds.credentials_only || self.user.is_some_and(|user| !self.state.directory_writes(user))
    }

    /// Decides about a user whom the directory writes or creates.
    async fn write(&self) -> Result<DirectoryVerdict, ApiError> {
        let Proposal { answer, filesystem, sealed, mut credentials } = self.proposal().await?;
        let mut followed = self.followed(&answer);
        if self.answer.entry.is_some() {
            credentials = self.entry_credentials(std::mem::take(&mut followed.listed_keys));
        }

        let unsaved = self.unsaved(&followed.spec);
        let refused = |why: &String| self.bounds.refused(&format!("knows the user, but {why}"));
        let refusal = self.credential_refusal(&unsaved).await?;
        // A credential that the answer revokes is proof enough to store that, which ends its sessions.
        if let Some(why) = refusal.as_ref().filter(|_| !self.was_right()) {
            return Ok(refused(why));
        }

        let before = self.user.map(|user| user.spec());
        let sealed = sealed.filter(|_| followed.spec.home == answer.home);
        self.bounds.check(self.service, before.as_ref(), &followed.spec, sealed.as_ref().map(|_| &filesystem))?;
        self.check_undecided_groups()?;
        if self.user.is_none() {
            self.check_no_row_waits()?;
        }
        if self.user.is_none_or(|user| user.home != unsaved.home)
            && let Some(other) = other_tenant(self.state, &unsaved.home, unsaved.role.as_ref())
        {
            let why = format!("it lies in the home of {}, who has another role", other.username);
            return Err(ApiError::field("home_dir", why));
        }

        // The suspension comes first, so that no login gets in between it and the answer.
        let mut suspension = None;
        if let Some(user) = self.user {
            let gives_groups = followed.mapped.as_ref().is_some_and(|mapped| mapped.has_mappings);
            if gives_groups && let Some(why) = self.state.dispute_of_first_groups(user, &answer.groups) {
                return Ok(self.suspend(user, &why, None).await?.unwrap_or(DirectoryVerdict::Accepted(unsaved)));
            }

            if let Some(why) = &followed.dispute {
                // A reset gives these values to the user, so the directory's bounds must hold for them too.
                let allowed = UserSpec { home: followed.spec.home.clone(), ..answer };
                let is_allowed = self.bounds.check(self.service, before.as_ref(), &allowed, None).is_ok();
                suspension = self.suspend(user, why, is_allowed.then_some(allowed)).await?;
            }
        }

        let is_stored = sealed.is_none() && before.as_ref() == Some(&followed.spec) && self.is_linked();
        let is_remembered = |user: &User| {
            let last =
                self.state.last_answer(user).filter(|_| self.state.mapped_groups(user) == followed.mapped.as_ref());
            last.is_some_and(|row| row.credentials == credentials && row.given == followed.given)
        };
        let is_offer = matches!(self.question.credential, Credential::PublicKeyOffer(_));
        let user = match self.user {
            Some(user) if is_stored && is_remembered(user) => Arc::clone(user),
            // The client must sign even if it is then refused. Otherwise the answer would never be stored.
            Some(user) if is_offer && self.was_right() => {
                return Ok(DirectoryVerdict::Accepted(self.unsaved(&user.spec())));
            }
            _ if is_offer => unsaved,
            _ if self.question.is_trial => {
                self.try_out(self.command(&followed, sealed, credentials)).await.map(|()| unsaved)?
            }
            _ => self.store(self.command(&followed, sealed, credentials), &followed.spec).await?,
        };
        Ok(suspension.unwrap_or_else(|| refusal.as_ref().map_or(DirectoryVerdict::Accepted(user), refused)))
    }

    fn followed(&self, answer: &UserSpec) -> FollowedAnswer {
        let fields = self.bounds.fields.as_deref();
        match self.user {
            Some(user) if fields.is_none() => self.state.follow_answer(user, &self.said_by_hook(user, answer), None),
            Some(user) => self.state.follow_answer(user, answer, fields),
            None => FollowedAnswer::of_new_user(answer.clone(), fields),
        }
    }

    /// Puts the hook's last values in place of those that the node has copied from the stored user.
    /// An admin's grant among those would otherwise count as the hook's.
    fn said_by_hook(&self, user: &User, answer: &UserSpec) -> UserSpec {
        let mut said = answer.clone();
        let Some(last) = self.state.last_answer(user) else { return said };

        let json = &self.answer.fields;
        let differing = answer.differing(&user.spec());
        for field in answer.differing(&last.given) {
            let is_said = match field {
                "public_keys" => !json[field].is_null(),
                _ if self.answer.is_whole => true,
                "permissions" => json[field].as_object().is_some_and(|paths| paths.len() == answer.permissions.len()),
                _ => !json[field].is_null() || !json["filters"][field].is_null(),
            };
            if !is_said && !differing.contains(&field) {
                said.copy_field(field, &last.given);
            }
        }
        said
    }

    /// Returns the source whose deleted row keeps the directory from creating this user.
    fn source_of_deleted_row(&self) -> Option<&Name> {
        if self.user.is_some() {
            return None;
        }

        let directory = &self.bounds.name;
        let after_import = self.bounds.after_import.as_ref();
        let mut folded = self.all_names().map(|username| name::folded(username.as_str()));
        folded.find_map(|folded| self.state.source_of_deleted_row(directory, after_import, &folded))
    }

    /// Returns the directory that a lookup's row or source names. A lookup's user would log in without that directory.
    fn directory_of_row(&self) -> Option<&str> {
        if !self.bounds.new_users_only {
            return None;
        }

        let source = Name::parse(&self.bounds.name).ok();
        let of_source = source.and_then(|source| self.state.source_directory(&source));
        let of_row = self.answer.fields["filters"]["checked_by"].as_str();
        of_row.into_iter().chain(of_source.map(|row| row.directory.as_str())).find(|name| !name.is_empty())
    }

    /// Fails if the directory must not create this user. A removed user may have had another of its names.
    fn check_no_row_waits(&self) -> Result<(), ApiError> {
        let imported = self.all_names().flat_map(|username| self.state.imported_names_spelled(&name::cases(username)));
        let removed = imported.filter(|username| self.state.user(username).is_none());

        for username in removed.chain([self.username().clone()]) {
            self.state.check_no_row_waits(&self.bounds.name, self.bounds.after_import.as_ref(), &username)?;
        }
        Ok(())
    }

    /// Returns each name under which a table may know the user.
    fn all_names(&self) -> impl Iterator<Item = &Username> {
        let of_entry = self.answer.entry.iter().flat_map(|entry| entry.names.iter().chain(&entry.aliases));
        of_entry.chain([self.username()])
    }

    pub(super) async fn proposal(&self) -> Result<Proposal, ApiError> {
        let mut input =
            DirectoryLogins::new(self.service).answered_user(self.bounds, self.state, self.user, self.answer)?;
        let password_hash = self.password_hash(input.password.take(), input.password_kind).await?;
        let filesystem = input.filesystem.clone();
        let WithSecret { record: mut answer, sealed } = self.service.spec(self.username(), input).await?;
        answer.password_hash = password_hash;
        let credentials = self.hook_credentials(&mut answer.public_keys);
        let checked_by = if self.bounds.new_users_only { String::new() } else { self.bounds.name.clone() };
        answer.rules.extend([Rule::CheckedBy(checked_by)]);
        Ok(Proposal { answer, filesystem, sealed, credentials })
    }

    /// Returns whether the answer takes a right away. An invalid field may be a restriction, so it counts too.
    async fn may_revoke(&self) -> bool {
        let Some(user) = self.user else { return true };
        if self.only_checks() {
            return self
                .dispute_of_mixed(user)
                .await
                .map_or_else(|error| error.code != Code::Unavailable, |why| why.is_some());
        }

        match self.proposal().await {
            Ok(proposal) => {
                let FollowedAnswer { spec, dispute, .. } = self.followed(&proposal.answer);
                dispute.is_some() || self.state.revokes(user, spec, WallTime(wall_ms()))
            }
            Err(error) => !matches!(error.code, Code::Unavailable),
        }
    }

    /// Decides about a user whom this directory does not check. If the directory only adds users, then a parallel login
    /// or an import has just added this one, and its stored credentials count.
    async fn of_foreign_user(&self, user: &Arc<User>) -> Result<DirectoryVerdict, ApiError> {
        let is_added = self.bounds.new_users_only && user.rules.checked_by.is_empty();
        if is_added && self.credential_refusal(user).await?.is_none() {
            return Ok(DirectoryVerdict::Accepted(Arc::clone(user)));
        }
        Ok(self.bounds.refused(&format!("names {}, who is not one of its users", user.username)))
    }

    pub fn username(&self) -> &Username {
        &self.answer.username
    }

    /// Returns whether the answer adds nothing to the user's link.
    pub fn is_linked(&self) -> bool {
        let linked = self.state.linked_entry(&self.bounds.name, self.username());
        self.answer.entry_id().is_none_or(|id| id == linked.unwrap_or_default())
    }

    /// Fails if the user may be a member of a group that could restrict it. A group with only folders cannot.
    pub fn check_undecided_groups(&self) -> Result<(), ApiError> {
        let may_restrict = |name: &str| {
            let group = name::record_name(name).ok().and_then(|name| self.state.record::<GroupSpec>(&name));
            group.is_some_and(|row| GroupSpec { virtual_folders: Vec::new(), ..row.spec.clone() }.has_settings())
        };
        let mut undecided = self.answer.entry.iter().flat_map(|entry| &entry.undecided_groups);
        undecided.find(|(name, _)| may_restrict(name)).map_or(Ok(()), |(name, why)| {
            Err(ApiError::field(
                "groups",
                format_args!("{why}, and {name} may restrict the user: correct member_of, or set optional"),
            ))
        })
    }

    /// Returns the user with its groups merged in. The state machine refuses a user for whom that fails.
    fn unsaved(&self, own: &UserSpec) -> Arc<User> {
        let created_at = self.user.map_or_else(wall_ms, |user| user.created_at);
        let group = |name: &_| Some(&self.state.record::<GroupSpec>(name)?.spec);
        let in_force = merge::merge(self.username(), created_at, own, group).unwrap_or_else(|_| own.clone());
        Arc::new(User::create(self.username().clone(), in_force, AccountId(0), 0, WallTime(wall_ms())))
    }

    fn command(&self, followed: &FollowedAnswer, sealed: Option<Vec<u8>>, credentials: HookCredentials) -> Command {
        let answer = DirectoryAnswer {
            directory: self.bounds.name.clone(),
            username: self.username().clone(),
            expected_revision: self.user.map(|user| user.revision),
            spec: followed.spec.clone(),
            sealed,
        };

        let entry = self.answer.entry_id().map(String::from);
        let identified = IdentifiedAnswer { answer, entry, cases: name::cases(self.username()), credentials };
        let write = AnswerWrite { identified, given: followed.given.clone(), mapped: followed.mapped.clone() };
        Command::Directory(self.state.directory_command(DirectoryCommand::Write(write.into())))
    }

    /// Fails if apply would refuse the answer.
    async fn try_out(&self, command: Command) -> Result<(), ApiError> {
        let (releases, mut state) = (self.service.releases(&command).await, self.state.clone());
        for release in releases {
            state = apply_to_clone(&state, CommandId::Unnumbered, release).unwrap_or(state);
        }
        apply_to_clone(&state, CommandId::Unnumbered, command)?;
        Ok(())
    }

    /// Writes the answer. Returns the user only if it still has the credentials of `verified`.
    async fn store(&self, command: Command, verified: &UserSpec) -> Result<Arc<User>, ApiError> {
        self.service.change(&Caller::of_directory(&self.bounds.name), None, command).await?;
        let is_verified = |user: &Arc<User>| {
            (&user.password_hash, &user.public_keys, &user.rules.checked_by)
                == (&verified.password_hash, &verified.public_keys, &verified.rules.checked_by)
        };
        self.service.local_state().user(self.username()).cloned().filter(is_verified).ok_or_else(user_changed)
    }
}

fn user_changed() -> ApiError {
    ApiError::new(Code::RevisionMismatch, "the user keeps changing")
}
