//! The one place where a directory's revocations reach tickets, links, open sessions and jobs (protocol rule 19.7).

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use flotilla_model::User;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::connection::PasswordVersion;
use crate::credentials::directory::{DirectoryVerdict, MonitoredDirectory, Question};
use crate::credentials::recheck::{Client, RecentAnswer, Recheck, RecheckPolicy, Unconfirmed};
use crate::{Core, Credential, Protocol};

/// The longest wait for other callers who ask about the same user.
const QUEUE_TIME: Duration = Duration::from_secs(6);

impl Core {
    /// Succeeds if the user's directory has confirmed the user within `max_age`, and asks it if necessary. It also
    /// succeeds if the user has no directory that can be asked. A job has no `client`, so only LDAP is asked about it.
    ///
    /// The answer is stored like that of a login, so apply ends the sessions, tickets and links that it narrows. The
    /// caller must therefore read the state again.
    pub(crate) async fn recheck(
        &self,
        user: &Arc<User>,
        client: Option<Client>,
        max_age: Duration,
    ) -> Result<(), Unconfirmed> {
        let name = &user.rules.checked_by;
        if name.is_empty() {
            return Ok(());
        }
        let Some(monitored) = self.directory_of(user) else {
            return Err(Unconfirmed::Unavailable(format!("this node has no directory {name}, try again later")));
        };

        let needs_client = !monitored.directory.has_entries();
        if monitored.directory.recheck_policy().passes.is_none() || (needs_client && client.is_none()) {
            return Ok(());
        }

        let arrival = Instant::now();
        let place = monitored.recent.place_of(user, client.filter(|_| needs_client));
        let Ok(mut latest) = timeout(QUEUE_TIME, place.lock()).await else {
            return Err(Unconfirmed::Unavailable(format!("directory {name} is slow, try again later")));
        };
        if let Some(answer) = latest.as_ref()
            && answer.serves(client, arrival, max_age)
        {
            return answer.for_client(client);
        }

        let asked_at = Instant::now();
        let result = self.ask_again(monitored, user, client).await;
        latest.insert(RecentAnswer { asked_at, result }).for_client(client)
    }

    pub(crate) fn recheck_policy(&self, user: &User) -> RecheckPolicy {
        self.directory_of(user).map(|one| one.directory.recheck_policy()).unwrap_or_default()
    }

    pub(crate) fn directory_of(&self, user: &User) -> Option<&MonitoredDirectory> {
        self.directories().iter().find(|one| one.directory.checks(user))
    }

    async fn ask_again(
        &self,
        monitored: &MonitoredDirectory,
        user: &Arc<User>,
        client: Option<Client>,
    ) -> Result<Option<PasswordVersion>, Unconfirmed> {
        let name = monitored.directory.name();
        let entry = self.services.cluster.state().linked_entry(name, &user.username).map(String::from);
        let this_node = Client {
            address: Ipv4Addr::LOCALHOST.into(),
            protocol: Protocol::Ssh,
            by_password: false,
            password_version: None,
        };
        let client = client.unwrap_or(this_node);

        let password_version = Mutex::default();
        let question = Question {
            username: user.username.as_str(),
            credential: &Credential::Pass,
            address: client.address,
            protocol: client.protocol,
            user: Some(user),
            is_verified: true,
            is_trial: false,
            planned: None,
            recheck: Some(Recheck { entry: entry.as_deref(), by_password: client.by_password }),
            verifier: &self.verifier,
            password_version: &password_version,
        };
        match monitored.ask(&question).await {
            Ok(DirectoryVerdict::Accepted(found)) if found.username == user.username => {
                Ok(password_version.into_inner())
            }
            Ok(DirectoryVerdict::Refused(why)) => Err(Unconfirmed::Refused(why)),
            Ok(_) => Err(Unconfirmed::Refused(format!("directory {name} has not confirmed this user"))),
            Err(failure) => Err(Unconfirmed::Unavailable(failure.for_client)),
        }
    }
}
