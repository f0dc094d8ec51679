//! Lets the directories decide a login. Their users get ordinary records, so limits and forced disconnects apply.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::command::{CreateUser, UpdateUser};
use flotilla_model::{Command, CommandId, Party, User, UserPatch};
use parking_lot::Mutex;

use super::verify::{Login, LoginVerdict};
use crate::connection::Protocol;
use crate::credentials::directory::{DirectoryVerdict, LoginUnavailable, MonitoredDirectory, Question, StoreUser};
use crate::login::Credential;
use crate::login::filters;
use crate::login_monitor::{RefusalCause, RefusalReason};

impl Login<'_> {
    /// Asks the user's directory, or each directory if the name has no record. `verdict` is that of the stored record.
    /// The credentials of other users never leave the node.
    pub async fn or_external(&self, verdict: LoginVerdict) -> LoginVerdict {
        let (user, is_verified) = match &verdict {
            LoginVerdict::Valid(user) => (Some(Arc::clone(user)), true),
            LoginVerdict::Rejected(_) => (self.record(), false),
            LoginVerdict::Unavailable(_) => return verdict,
        };
        let mut directories = Vec::from_iter(self.core.directories());
        directories.retain(|one| user.as_ref().is_none_or(|user| one.directory.checks(user)));
        if let Some(user) = user.as_ref().filter(|user| !user.rules.checked_by.is_empty()) {
            if self.is_closed_by_others(user) {
                return verdict;
            }
            if directories.is_empty() {
                let why = format!("this node has no directory {}, try again later", user.rules.checked_by);
                return self.failed(LoginUnavailable { is_outage: true, ..why.into() });
            }
        }
        let password_version = Mutex::default();
        let question = Question {
            username: self.username,
            credential: self.credential,
            address: self.connection.remote().ip().to_canonical(),
            protocol: self.connection.protocol(),
            user: user.as_ref(),
            is_verified,
            is_trial: false,
            planned: None,
            recheck: None,
            verifier: &self.core.verifier,
            password_version: &password_version,
        };
        let verdict = self.ask_in_order(directories, &question).await.unwrap_or(verdict);

        if matches!(self.credential, Credential::Password(_)) {
            let is_valid = matches!(verdict, LoginVerdict::Valid(_));
            *self.connection.login.password_version.lock() = password_version.into_inner().filter(|_| is_valid);
        }
        verdict
    }

    /// Asks until a directory accepts or fails. Returns `None` if all abstain.
    async fn ask_in_order(
        &self,
        directories: Vec<&MonitoredDirectory>,
        question: &Question<'_>,
    ) -> Option<LoginVerdict> {
        let mut reasons = Vec::new();
        for directory in directories {
            match directory.ask(question).await {
                Ok(DirectoryVerdict::Abstained) => {}
                Ok(DirectoryVerdict::Refused(why)) => reasons.push(why),
                Ok(DirectoryVerdict::Accepted(user)) => {
                    self.connection.login.is_invited.fetch_or(self.is_offer(), Ordering::Relaxed);
                    return Some(self.unless_forbidden(user));
                }
                Ok(DirectoryVerdict::AcceptedByStore(_)) if question.protocol == Protocol::Http => {
                    let why = "a store checks this user's password, and its token would serve only one node";
                    return Some(LoginVerdict::Rejected(RefusalCause::Protocol.because(why)));
                }
                Ok(DirectoryVerdict::AcceptedByStore(user)) => {
                    return Some(self.register_store_user(*user).await.unwrap_or_else(LoginVerdict::Unavailable));
                }
                // A later directory must not take a name that this one may have.
                Err(failure) => return Some(self.failed(failure)),
            }
        }
        // The report of a client that only offered keys keeps the text of this cause.
        let cause = if self.is_offer() { RefusalCause::NoKeyTaken } else { RefusalCause::WrongCredential };
        (!reasons.is_empty()).then(|| LoginVerdict::Rejected(cause.because(reasons.join("; "))))
    }

    /// Returns the user whose entry has the typed name, if no record has it. No credential is sent.
    pub async fn renamed_user(&self) -> Option<Arc<User>> {
        let all = self.core.directories().iter().map(|one| &*one.directory);
        for directory in Vec::from_iter(all.filter(|one| one.has_entries() && self.record().is_none())) {
            if let Some(entry) = self.core.look_up(directory, self.username).await?.entry {
                let state = self.core.services.cluster.state();
                return state.user(state.linked_name(directory.name(), &entry)?).cloned();
            }
        }
        None
    }

    fn failed(&self, failure: LoginUnavailable) -> LoginVerdict {
        // The client can go on to its password, which a hook that fails on keys may well accept.
        if self.is_offer() && !failure.is_outage {
            let reason = RefusalCause::Unavailable.because(failure.for_client);
            return LoginVerdict::Rejected(RefusalReason { explanation: failure.lasting_cause, ..reason });
        }

        *self.connection.login.lasting_failure.lock() = failure.lasting_cause;
        self.connection.login.has_directory_failed.store(true, Ordering::Relaxed);
        LoginVerdict::Unavailable(failure.for_client)
    }

    fn is_offer(&self) -> bool {
        matches!(self.credential, Credential::PublicKeyOffer(_))
    }

    /// Returns whether no answer of the user's directory could open the account.
    fn is_closed_by_others(&self, user: &User) -> bool {
        self.core.services.cluster.state().closed_by(user).has_other_than(Party::Directory)
    }

    fn unless_forbidden(&self, user: Arc<User>) -> LoginVerdict {
        match filters::check_login(&user, self.attempt()) {
            Ok(()) => LoginVerdict::Valid(user),
            Err(forbidden) => LoginVerdict::Rejected(forbidden.reason(&self.core.services.cluster.state(), &user)),
        }
    }

    async fn register_store_user(
        &self,
        StoreUser { username, spec, former_home, storage }: StoreUser,
    ) -> Result<LoginVerdict, String> {
        let (cluster, home) = (&self.core.services.cluster, spec.home.clone());
        let mut why = "a user of this name has another home".to_owned();
        let change = match cluster.state().user(&username) {
            None => Some(Command::CreateUser(CreateUser { username: username.clone(), spec })),
            Some(user) if user.home != home && user.home == former_home => Some(Command::UpdateUser(UpdateUser {
                username: username.clone(),
                expected_revision: Some(user.revision),
                patch: UserPatch { home: Some(home.clone()), ..UserPatch::default() },
            })),
            Some(_) => None,
        };
        if let Some(change) = change {
            let actor = format!("node {}", cluster.node());
            let made = cluster.submit(CommandId::Unnumbered, &actor, change, self.election_wait()).await;
            why = made.map_err(|error| error.to_string())?.reply.err().map_or(why, |refusal| refusal.to_string());
        }
        let stored = cluster.state().user(&username).cloned();
        let Some(user) = stored.filter(|user| user.home == home && user.rules.checked_by.is_empty()) else {
            return Ok(LoginVerdict::Rejected(RefusalCause::WrongCredential.because(why)));
        };
        let verdict = self.unless_forbidden(user);
        if matches!(verdict, LoginVerdict::Valid(_)) {
            self.core.services.storages.user_storages.insert(&username, storage, None);
        }
        Ok(verdict)
    }
}
