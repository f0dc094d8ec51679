//! The configured directories. Each asks its [`Source`] within limits, and passes the answer to the admin service.

mod cache;
mod external_auth;
mod hook;
mod ldap;
mod pre_login;
mod source;
mod stderr;
mod tahoe;

use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use async_trait::async_trait;
use flotilla_api::service::records::preview::flaws_of_settings;
use flotilla_api::sources::directories::{Answer, AnswerOutcome, DirectoryBounds, DirectoryLogins};
use flotilla_api::{Code, Service};
use flotilla_auth::password::MAX_PASSWORD_BYTES;
use flotilla_session::Credential;
use flotilla_session::credentials::directory::{Directory, DirectoryVerdict, Finding, LoginUnavailable, Question};
use flotilla_session::credentials::recheck::RecheckPolicy;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use self::cache::AcceptedLogins;
use self::hook::Hook;
use self::source::{Outage, Reply, Source, password};
use crate::config::Config;
use crate::config::directory::{DirectoryKind, DirectorySection};
use crate::stores::UserStores;

/// The number of questions that one directory gets at once. Further ones wait, within their timeout.
const MAX_QUESTIONS: usize = 64;
const MAX_NAME_BYTES: usize = 255;
const DEFAULT_RECHECK_INTERVAL: Duration = Duration::from_secs(60);

struct Configured {
    source: Box<dyn Source>,
    bounds: DirectoryBounds,
    timeout: Duration,
    recheck_policy: RecheckPolicy,
    permits: Semaphore,
    accepted: AcceptedLogins,
    /// The reference is weak because the service holds the session core, which holds the directories.
    service: Weak<Service>,
}

#[derive(Debug, thiserror::Error)]
#[error("the answer was not stored: {why}")]
struct NotStored {
    why: String,
    /// Whether the same answer would be refused again.
    is_lasting: bool,
}

/// Returns the node's directories in the order in which they are asked.
pub fn open(config: &Config, service: &Arc<Service>, stores: &Arc<UserStores>) -> Result<Vec<Arc<dyn Directory>>> {
    let mut all: Vec<Arc<dyn Directory>> = Vec::new();
    if config.stores.pass_through.is_some() {
        all.push(Arc::clone(stores) as _);
    }
    for section in &config.directory {
        all.push(Arc::new(Configured {
            source: source(section, Arc::downgrade(service)).with_context(|| format!("directory {}", section.name))?,
            bounds: bounds(section),
            timeout: Duration::from_secs(section.timeout_seconds),
            recheck_policy: recheck_policy(section),
            permits: Semaphore::new(MAX_QUESTIONS),
            accepted: AcceptedLogins::new(),
            service: Arc::downgrade(service),
        }));
    }
    Ok(all)
}

/// Checks the files that a section names, without asking the directory.
pub fn preflight(section: &DirectorySection) -> Result<()> {
    if section.hook.starts_with('/') {
        rustix::fs::access(&section.hook, rustix::fs::Access::EXEC_OK).with_context(|| section.hook.clone())?;
    }
    source(section, Weak::new()).map(drop)
}

fn source(section: &DirectorySection, service: Weak<Service>) -> Result<Box<dyn Source>> {
    Ok(match section.kind {
        DirectoryKind::ExternalAuth => {
            let DirectorySection { scope, empty_answer_accepts, .. } = *section;
            Box::new(external_auth::ExternalAuth { hook: Hook::new(section)?, scope, empty_answer_accepts })
        }
        DirectoryKind::PreLogin => {
            Box::new(pre_login::PreLogin { hook: Hook::new(section)?, name: section.name.clone(), service })
        }
        DirectoryKind::Tahoe => Box::new(tahoe::AccountServer::new(section)?),
        DirectoryKind::Ldap => Box::new(ldap::LdapServer::new(section)?),
    })
}

fn recheck_policy(section: &DirectorySection) -> RecheckPolicy {
    let chosen = section.recheck_seconds.map(Duration::from_secs);
    let interval = chosen.or(Some(DEFAULT_RECHECK_INTERVAL));
    match section.kind {
        DirectoryKind::Ldap => RecheckPolicy { passes: interval, sessions: interval, ticket_lifetime: None },
        DirectoryKind::PreLogin if section.new_users_only => RecheckPolicy::default(),
        // A hook may refuse a second login, or give each login another home. A recheck would then break transfers.
        DirectoryKind::PreLogin => RecheckPolicy { passes: interval, sessions: chosen, ticket_lifetime: None },
        DirectoryKind::ExternalAuth | DirectoryKind::Tahoe => {
            RecheckPolicy { passes: None, sessions: None, ticket_lifetime: chosen }
        }
    }
}

/// Returns the fields that a server writes, or `None` for a hook.
fn written_fields(section: &DirectorySection) -> Option<Vec<&'static str>> {
    let has_keys = section.ldap.as_ref().is_some_and(|ldap| ldap.key_attribute.is_some());
    let all = [
        ("groups", !section.groups.is_empty()),
        ("public_keys", has_keys),
        ("home_dir", section.kind == DirectoryKind::Tahoe),
    ];

    let is_server = matches!(section.kind, DirectoryKind::Ldap | DirectoryKind::Tahoe);
    is_server.then(|| all.into_iter().filter_map(|(field, is_written)| is_written.then_some(field)).collect())
}

fn bounds(section: &DirectorySection) -> DirectoryBounds {
    let fields = written_fields(section);
    let section = section.clone();
    DirectoryBounds {
        name: section.name,
        new_users_only: section.new_users_only,
        credentials_only: section.credentials_only,
        after_import: section.after_import.and_then(|name| flotilla_auth::name::record_name(&name).ok()),
        fields,
        home_below: section.home_below,
        stores: if section.kind == DirectoryKind::Tahoe { vec![section.gateway] } else { section.allowed_stores },
        folders: section.allowed_folders,
        groups: section.groups.into_iter().map(|group| group.name).chain(section.allowed_groups).collect(),
        roles: section.allowed_roles,
    }
}

#[async_trait]
impl Directory for Configured {
    fn name(&self) -> &str {
        &self.bounds.name
    }

    fn kind(&self) -> &'static str {
        self.source.kind()
    }

    fn replaces_passwords(&self) -> bool {
        self.source.replaces_passwords()
    }

    fn creates_users(&self) -> bool {
        !self.bounds.credentials_only
    }

    fn written_fields(&self) -> Option<&[&'static str]> {
        self.bounds.fields.as_deref()
    }

    fn recheck_policy(&self) -> RecheckPolicy {
        self.recheck_policy
    }

    async fn look_up(&self, question: &Question<'_>) -> Option<Finding> {
        if !self.takes(question) {
            return None;
        }
        let mut answer = None;
        let verdict = self.decide(question, &mut answer).await;
        let is_outage = verdict.as_ref().is_err_and(|error| error.is::<Outage>());
        let verdict = verdict.map_err(|error| format!("{error:#}"));

        let (entry, warnings) = answer.map(|answer| (answer.entry, answer.warnings)).unwrap_or_default();
        let mut notes = Vec::from_iter(entry.iter().map(|entry| format!("the entry is {}", entry.dn)));
        notes.extend(entry.iter().flat_map(|entry| &entry.member_of).map(|dn| format!("it is a member of {dn}")));
        let is_unknown = matches!(&verdict, Ok(DirectoryVerdict::Refused(why)) if why.ends_with(source::NO_SUCH_USER));
        let notes = [notes, warnings].concat();
        Some(Finding { entry: entry.map(|entry| entry.id), is_unknown, is_outage, notes, verdict })
    }

    async fn log_in(&self, question: &Question<'_>) -> Result<DirectoryVerdict, LoginUnavailable> {
        if !self.takes(question) {
            return Ok(DirectoryVerdict::Abstained);
        }
        if let Some(user) = self.accepted.find(question) {
            return Ok(DirectoryVerdict::Accepted(user));
        }
        let mut answer = None;
        let verdict = self.decide(question, &mut answer).await.map_err(|error| self.unavailable(question, &error))?;
        if let (DirectoryVerdict::Accepted(user), Some(mut answer)) = (&verdict, answer) {
            if self.source.may_cache(&answer) {
                self.accepted.insert(question, user);
            }
            if let Some(service) = self.service.upgrade() {
                answer.warnings.extend(flaws_of_settings(&user.username, &user.spec(), service.storage_folders()));
            }
            let is_login = !matches!(question.credential, Credential::PublicKeyOffer(_) | Credential::Pass);
            if is_login && !answer.warnings.is_empty() {
                let (username, warning) = (user.username.as_str(), answer.warnings.join("; "));
                tracing::warn!(sender = "directory", directory = self.name(), username, warning, "doubtful answer");
            }
        }
        Ok(verdict)
    }
}

impl Configured {
    fn takes(&self, question: &Question<'_>) -> bool {
        let is_left_alone = self.bounds.new_users_only && question.user.is_some();
        !is_left_alone && self.source.takes(question)
    }

    /// Decides a login or a trial. `last` gets the answer that the result rests on.
    async fn decide(&self, question: &Question<'_>, last: &mut Option<Answer>) -> Result<DirectoryVerdict> {
        if !is_well_formed(question.username, MAX_NAME_BYTES) {
            return Ok(self.bounds.refused("takes no name that is empty, too long or not text"));
        }
        // LDAP takes an empty password as an anonymous bind, and hooks take it as a login by key.
        if matches!(question.credential, Credential::Password(_))
            && !is_well_formed(password(question), MAX_PASSWORD_BYTES)
        {
            return Ok(self.bounds.refused("takes no password that is empty, too long or not text"));
        }
        let deadline = Instant::now() + self.timeout;
        let user = match self.ask(question, deadline, last).await? {
            AnswerOutcome::Decided(verdict) => return Ok(verdict),
            AnswerOutcome::AskAbout(user) => user,
        };
        // Two spellings are one user if the directory accepts the credential for the stored one too.
        let again = Question { username: user.username.as_str(), user: Some(&user), is_verified: false, ..*question };
        Ok(match self.ask(&again, deadline, last).await? {
            AnswerOutcome::Decided(verdict) => verdict,
            AnswerOutcome::AskAbout(other) => {
                self.bounds.refused(&format!("names another spelling of {}", other.username))
            }
        })
    }

    async fn ask(
        &self,
        question: &Question<'_>,
        deadline: Instant,
        last: &mut Option<Answer>,
    ) -> Result<AnswerOutcome> {
        let service = self.service.upgrade().context("this node is shutting down")?;
        let ask = async {
            let _permit = self.permits.acquire().await?;
            self.source
                .ask(question, question.user.map(|user| DirectoryLogins::new(&service).user_for_directory(user)))
                .await
        };
        let reply = tokio::time::timeout_at(deadline, ask).await;
        let answer =
            match reply.map_err(|_| anyhow!("no answer within {} s", self.timeout.as_secs()).context(Outage))?? {
                Reply::No(why) => return Ok(AnswerOutcome::Decided(self.bounds.refused(why))),
                Reply::User(answer) => last.insert(*answer),
            };
        let outcome = DirectoryLogins::new(&service).accept_answer(&self.bounds, question, answer).await;
        outcome.map_err(|error| NotStored { is_lasting: error.code == Code::Invalid, why: error.message }.into())
    }

    fn unavailable(&self, question: &Question<'_>, error: &anyhow::Error) -> LoginUnavailable {
        let has_cache = question.user.is_some_and(|user| user.rules.external_auth_cache_seconds > 0);
        let password = Credential::Password(String::new().into());
        let takes_passwords = self.source.takes(&Question { credential: &password, ..*question });

        // A tenant sees the refused logins of its users, and a refused home or mount can name another tenant's user.
        let has_tenant = question.user.is_some_and(|user| user.role.is_some());
        let lasting = error.downcast_ref::<NotStored>().filter(|error| error.is_lasting);
        let lasting_cause = lasting.map(|NotStored { why, .. }| {
            let shown = if has_tenant && !why.starts_with("groups:") { "see `flotilla directory list`" } else { why };
            format!("the answer of directory {} cannot be stored: {shown}", self.name())
        });

        LoginUnavailable {
            lasting_cause,
            for_client: format!("directory {} gave no usable answer, try again later", self.name()),
            for_operator: format!("{:?}: {error:#}", question.username),
            is_outage: error.is::<Outage>() && takes_passwords && !has_cache,
        }
    }
}

fn is_well_formed(text: &str, max_bytes: usize) -> bool {
    (1..=max_bytes).contains(&text.len()) && !text.contains('\0')
}
