//! Delivers the notices of automations to the receivers and the mail server of the current configuration.

mod mail;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use arc_swap::ArcSwap;
use flotilla_model::{Automation, AutomationSpec, Name, Queue};
use flotilla_session::events::actions::HookError;
use flotilla_session::events::notices::{Mail, Notice, Notifier};

use self::mail::Mailer;
use crate::config::{Config, ReceiverSection};
use crate::hook::{Callee, FileLocator, HookPayload};

const NO_MAIL: &str = "this node's configuration has no [mail]";

#[derive(Debug)]
pub struct NodeNotifier {
    pub loaded: ArcSwap<Loaded>,
    pub files: FileLocator,
}

/// The receivers and the mail server of one configuration, with their secrets read.
#[derive(Debug)]
pub struct Loaded {
    receivers: BTreeMap<String, (ReceiverSection, Callee)>,
    mailer: Option<Mailer>,
}

impl Loaded {
    pub fn of(config: &Config) -> Result<Arc<Loaded>> {
        let load = |(number, section): (usize, &ReceiverSection)| match Callee::new(&section.delivery()) {
            Ok(callee) => Ok((section.name.clone(), (section.clone(), callee))),
            Err(error) => Err(anyhow!("receiver[{number}]: {}", format!("{error:#}").replace("actions.", ""))),
        };
        let receivers = config.receiver.iter().enumerate().map(load).collect::<Result<_>>()?;
        Ok(Arc::new(Loaded { receivers, mailer: config.mail.as_ref().map(Mailer::new).transpose().context("mail")? }))
    }

    /// A receiver that a role may not use counts as unknown.
    fn receiver(&self, name: &str, owner: Option<&Name>) -> Result<&Callee, String> {
        let allows =
            |section: &ReceiverSection| owner.is_none_or(|role| section.roles.iter().any(|it| it == role.as_str()));
        let found = self.receivers.get(name).filter(|(section, _)| allows(section));
        let whom = owner.map(|role| format!(" for the role {role}")).unwrap_or_default();
        found
            .map(|(_, callee)| callee)
            .ok_or_else(|| format!("this node's configuration has no [[receiver]] {name:?}{whom}"))
    }
}

#[async_trait::async_trait]
impl Notifier for NodeNotifier {
    fn retry_time(&self, spec: &AutomationSpec, queue: Queue) -> Option<Duration> {
        let loaded = self.loaded.load();
        let seconds = match queue {
            Queue::Mail => loaded.mailer.as_ref()?.section.retry_seconds,
            _ => loaded.receivers.get(&spec.call)?.0.retry_seconds,
        };
        Some(Duration::from_secs(seconds.into()))
    }

    fn check_receiver(&self, name: &str, owner: Option<&Name>) -> Result<(), String> {
        self.loaded.load().receiver(name, owner).map(drop)
    }

    fn receivers(&self, owner: Option<&Name>) -> Vec<String> {
        let loaded = self.loaded.load();
        loaded.receivers.keys().filter(|name| loaded.receiver(name, owner).is_ok()).cloned().collect()
    }

    fn check_mail(&self, address: Option<&str>) -> Result<(), String> {
        let loaded = self.loaded.load();
        let mailer = loaded.mailer.as_ref().ok_or(NO_MAIL)?;
        address.map_or(Ok(()), |address| mailer.recipient(address).map(drop))
    }

    async fn call(&self, automation: &Automation, notice: &Notice) -> Result<(), HookError> {
        let loaded = self.loaded.load_full();
        let callee =
            loaded.receiver(&automation.spec.call, automation.spec.owner.as_ref()).map_err(HookError::Failed)?;
        callee.call(async { Ok(()) }, || HookPayload::of_notice(automation, notice, &self.files)).await
    }

    async fn mail(&self, mail: Mail) -> Result<(), HookError> {
        let loaded = self.loaded.load_full();
        loaded.mailer.as_ref().ok_or_else(|| HookError::Failed(NO_MAIL.into()))?.send(mail).await
    }
}
