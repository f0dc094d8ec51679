//! The configured directories. Each asks its [`Source`] within limits, and passes the answer to the admin service.

mod cache;
mod external_auth;
mod hook;
mod ldap;
mod pre_login;
mod source;
mod tahoe;

use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use async_trait::async_trait;
use flotilla_api::Service;
use flotilla_api::service::directories::DirectoryBounds;
use flotilla_auth::password::MAX_PASSWORD_BYTES;
use flotilla_session::Credential;
use flotilla_session::directory::{Directory, DirectoryVerdict, LoginUnavailable, Question};
use tokio::sync::Semaphore;

use self::cache::AcceptedLogins;
use self::hook::Hook;
use self::source::{Reply, Source, password};
use crate::config::Config;
use crate::config::directory::{DirectoryKind, DirectorySection};
use crate::stores::UserStores;

/// The number of questions that one directory gets at once. Further ones wait, within their timeout.
const MAX_QUESTIONS: usize = 64;
const MAX_NAME_BYTES: usize = 255;

struct Configured {
    source: Box<dyn Source>,
    bounds: DirectoryBounds,
    timeout: Duration,
    permits: Semaphore,
    accepted: AcceptedLogins,
    /// The reference is weak because the service holds the session core, which holds the directories.
    service: Weak<Service>,
}

/// Returns the node's directories in the order in which they are asked.
pub fn open(config: &Config, service: &Arc<Service>, stores: &Arc<UserStores>) -> Result<Vec<Arc<dyn Directory>>> {
    let mut all: Vec<Arc<dyn Directory>> = Vec::new();
    if config.stores.pass_through.is_some() {
        all.push(Arc::clone(stores) as _);
    }
    for section in &config.directory {
        all.push(Arc::new(Configured {
            source: source(section).with_context(|| format!("directory {}", section.name))?,
            bounds: bounds(section),
            timeout: Duration::from_secs(section.timeout_seconds),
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
    source(section).map(drop)
}

fn source(section: &DirectorySection) -> Result<Box<dyn Source>> {
    Ok(match section.kind {
        DirectoryKind::ExternalAuth => {
            Box::new(external_auth::ExternalAuth { hook: Hook::new(section)?, scope: section.scope })
        }
        DirectoryKind::PreLogin => Box::new(pre_login::PreLogin(Hook::new(section)?)),
        DirectoryKind::Tahoe => Box::new(tahoe::AccountServer::new(section)?),
        DirectoryKind::Ldap => Box::new(ldap::LdapServer::new(section)?),
    })
}

fn bounds(section: &DirectorySection) -> DirectoryBounds {
    let section = section.clone();
    DirectoryBounds {
        name: section.name,
        new_users_only: section.new_users_only,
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

    async fn log_in(&self, question: &Question<'_>) -> Result<DirectoryVerdict, LoginUnavailable> {
        let is_left_alone = self.bounds.new_users_only && question.user.is_some();
        if is_left_alone || !self.source.takes(question) {
            return Ok(DirectoryVerdict::Abstained);
        }
        if !is_well_formed(question.username, MAX_NAME_BYTES) {
            return Ok(DirectoryVerdict::Refused("the name is empty, too long or not text".into()));
        }
        // LDAP takes an empty password as an anonymous bind, and hooks take it as a login by key.
        if matches!(question.credential, Credential::Password(_))
            && !is_well_formed(password(question), MAX_PASSWORD_BYTES)
        {
            return Ok(DirectoryVerdict::Refused("the password is empty, too long or not text".into()));
        }
        if let Some(user) = self.accepted.find(question) {
            return Ok(DirectoryVerdict::Accepted(user));
        }
        self.decide(question).await.map_err(|error| LoginUnavailable {
            for_client: format!("directory {} gave no usable answer, try again later", self.name()),
            for_operator: format!("{:?}: {error:#}", question.username),
        })
    }
}

impl Configured {
    async fn decide(&self, question: &Question<'_>) -> Result<DirectoryVerdict> {
        let service = self.service.upgrade().context("this node is shutting down")?;
        let ask = async {
            let _permit = self.permits.acquire().await?;
            self.source.ask(question, question.user.map(|user| service.user_for_directory(user))).await
        };
        let reply = tokio::time::timeout(self.timeout, ask).await;
        let answer = match reply.map_err(|_| anyhow!("no answer within {} s", self.timeout.as_secs()))?? {
            Reply::No(why) => return Ok(DirectoryVerdict::Refused(format!("directory {} {why}", self.name()))),
            Reply::User(answer) => answer,
        };
        let verdict = service.accept_answer(&self.bounds, question, &answer).await;
        let verdict = verdict.map_err(|error| anyhow!("the answer was not stored: {}", error.message))?;
        if let (DirectoryVerdict::Accepted(user), true) = (&verdict, self.source.may_cache(&answer)) {
            self.accepted.insert(question, user);
        }
        Ok(verdict)
    }
}

fn is_well_formed(text: &str, max_bytes: usize) -> bool {
    (1..=max_bytes).contains(&text.len()) && !text.contains('\0')
}
