//! One notice on its way to its recipients.

use std::collections::BTreeSet;

use flotilla_archive::ChainedEvent;
use flotilla_model::event::EventKind;
use flotilla_model::{Automation, AutomationSpec, Username};
use tokio::time::Instant;

use crate::events::notices::Notice;
use crate::jobs::automations::run::Run;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Recipient {
    pub address: String,
    /// The user whose own address it is. That user's mail has only its own notices.
    pub user: Option<Username>,
}

pub(super) struct Letter {
    pub event: ChainedEvent,
    pub notice: Notice,
    /// The end of the automation's wait.
    pub due: Instant,
    /// The recipients who have yet to get it.
    pub waiting: BTreeSet<Recipient>,
    /// The recipients who have got it or have refused it.
    served: BTreeSet<Recipient>,
    has_reached_anybody: bool,
    /// The time of the first failure that may pass, and the reason of the last one.
    pub failing: Option<(Instant, String)>,
    /// Why a recipient cannot be mailed at present.
    obstacle: Option<String>,
    refusal: Option<String>,
}

impl Letter {
    pub fn new(run: &Run, automation: &Automation, event: ChainedEvent) -> Letter {
        let mut letter = Letter {
            notice: Notice { cause: None, ..Notice::of(&automation.spec, &event).unwrap_or_default() },
            event,
            due: Instant::now(),
            waiting: BTreeSet::new(),
            served: BTreeSet::new(),
            has_reached_anybody: false,
            failing: None,
            obstacle: None,
            refusal: None,
        };
        letter.follow_automation(run, automation);
        letter
    }

    /// Takes the automation's present wait and recipients.
    pub fn follow_automation(&mut self, run: &Run, automation: &Automation) {
        self.due = Instant::now() + run.wait_for(automation, &self.event);
        self.find_recipients(run, automation);
    }

    pub fn is_still_for(&mut self, to: &Recipient, run: &Run, automation: &Automation) -> bool {
        self.find_recipients(run, automation);
        self.waiting.contains(to)
    }

    /// Records that a recipient has got the mail, or never will.
    pub fn end_for(&mut self, to: &Recipient, refusal: Option<&str>) {
        self.waiting.remove(to);
        self.served.insert(to.clone());
        match refusal {
            None => self.has_reached_anybody = true,
            Some(reason) => _ = self.refusal.get_or_insert_with(|| reason.to_owned()),
        }
    }

    /// Returns whether any recipient has got it, and why another has not.
    pub fn result(self) -> (bool, String) {
        (self.has_reached_anybody, self.refusal.or(self.obstacle).unwrap_or_default())
    }

    fn find_recipients(&mut self, run: &Run, automation: &Automation) {
        self.waiting.clear();
        self.obstacle = run.check_user(automation, &self.event).err();
        if self.obstacle.is_some() {
            return;
        }

        let state = run.state();
        let user = self.notice.report.username.as_ref().and_then(|name| state.user(name));
        let is_for_operators =
            matches!(&self.event.fact, EventKind::Automation { report, .. } if report.is_for_operators());

        for address in &automation.spec.mail {
            if address != AutomationSpec::THE_USER {
                self.waiting.insert(Recipient { address: address.clone(), user: None });
            } else if is_for_operators {
                continue;
            } else if let Some(user) = user.filter(|user| !user.email.is_empty()) {
                self.waiting.insert(Recipient { address: user.email.clone(), user: Some(user.username.clone()) });
            } else {
                self.obstacle = Some("the user has no e-mail address".into());
            }
        }

        if self.waiting.is_empty() && self.obstacle.is_none() {
            self.obstacle = Some("the automation has no recipient for it".into());
        }
        self.waiting.retain(|to| !self.served.contains(to));
    }
}
