//! Adds to the history why a link has refused a guest (protocol rule 24.14). The guest learns no reason.
//!
//! A guest never waits for such an event.

use std::sync::Arc;
use std::time::Duration;

use flotilla_archive::{EventFilter, LinkSelection, NewerConditions, Search};
use flotilla_model::command::PortalStep;
use flotilla_model::{Link, LinkId, SecretDigest, User};
use tokio::time::timeout;

use super::PortalRefusal;
use crate::connection::Connection;
use crate::core::Core;
use crate::rules::wall_time;

const SEARCH_TIME: Duration = Duration::from_secs(10);

impl Core {
    /// Records a refusal in the history of the link's owner. No refusal is recorded if the guest's address is banned,
    /// if the owner was removed, or if the owner may not list the link's folder.
    pub fn record_link_refusal(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        owner: &Arc<User>,
        link: LinkId,
        reason: &str,
    ) {
        if !self.link_refusals.admit(Some(&owner.username), link, reason) {
            return;
        }

        let core = Arc::clone(self);
        let connection = Arc::clone(connection);
        let owner = Arc::clone(owner);
        let step = PortalStep::RecordRefusal { link, reason: reason.to_owned() };
        tokio::spawn(async move { core.submit_for(&connection, &owner, step).await });
    }

    /// Records why the link with this digest has not admitted a guest. An address that never was a link leaves nothing.
    pub(super) fn record_unadmitted(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        digest: &SecretDigest,
        refusal: &PortalRefusal,
    ) {
        if let PortalRefusal::Unavailable(_) = refusal {
            return;
        }

        let state = self.state();
        let id = LinkId::of(digest);
        let Some(link) = state.link(id) else { return self.record_if_revoked(connection, id) };
        let Some(owner) = state.user(&link.owner) else { return };
        if link.spec.digest != *digest {
            return;
        }

        let reason = match (state.link_obstacle(link, wall_time()), refusal) {
            (Some(obstacle), _) => obstacle.to_owned(),
            (None, PortalRefusal::Full(_)) => "its owner is at the session limit".to_owned(),
            (None, PortalRefusal::Forbidden(why)) => format!("its owner's login rules refuse the guest: {why}"),
            (None, _) => "its owner could not be confirmed".to_owned(),
        };
        self.record_link_refusal(connection, owner, id, &reason);
    }

    /// The state forgets a revoked link, so only the history knows its owner.
    fn record_if_revoked(self: &Arc<Self>, connection: &Arc<Connection>, link: LinkId) {
        if !self.link_refusals.admit(None, link, "") {
            return;
        }

        let core = Arc::clone(self);
        let connection = Arc::clone(connection);
        tokio::spawn(async move {
            if let Ok(Some(owner)) = timeout(SEARCH_TIME, core.owner_of_revoked(link)).await {
                core.record_link_refusal(&connection, &owner, link, Link::REVOKED);
            }
        });
    }

    async fn owner_of_revoked(&self, link: LinkId) -> Option<Arc<User>> {
        let links = LinkSelection { ids: [link].into(), ..LinkSelection::default() };
        let newer = NewerConditions { links, ..NewerConditions::default() };
        let filter = EventFilter { kinds: vec!["link_revoked".into()], newer, ..EventFilter::default() };
        let search = Search { filter, numbers: 1..=u64::MAX, newest_first: true, limit: 1 };

        let state = self.state();
        let revocation = self.services.history().collect(&state, search).await.events.pop()?;
        let owner = state.user(revocation.fact.username()?)?;

        // A later user may have the name.
        if owner.incarnation > revocation.index { None } else { Some(Arc::clone(owner)) }
    }
}
