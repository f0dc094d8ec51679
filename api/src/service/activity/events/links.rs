//! Finds the links that a search names by an id or a label.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_archive::{EventFilter, LinkSelection, NamePart, NewerConditions, Search};
use flotilla_model::State;
use flotilla_model::event::EventKind;

use crate::error::ApiError;
use crate::human::link;
use crate::service::{Caller, Service};

const MAX_LINKS: usize = 100;

impl Service {
    /// Narrows a filter to the links that `typed` names, unless that is empty. Fails if the caller sees no such link.
    pub(super) async fn select_links(
        &self,
        caller: &Caller,
        state: &Arc<State>,
        typed: &str,
        filter: &mut EventFilter,
    ) -> Result<(), ApiError> {
        if typed.is_empty() {
            return Ok(());
        }
        let wanted = parse(typed)?;

        let mut found = BTreeMap::new();
        for link in state.all_links() {
            let is_of_user = filter.username.is_empty() || filter.username == link.owner.as_str();
            let is_seen = state.user(&link.owner).is_some_and(|owner| caller.sees(owner));
            if is_of_user && is_seen && wanted.selects(link.id(), &link.spec.options.label) {
                found.insert(link.id(), (link.owner.clone(), link.created_at.0));
            }
        }

        // The state has forgotten the links that were revoked.
        let creations = self.bounded_history().collect(state, creations_of(wanted, filter)).await;
        for event in &creations.events {
            if let EventKind::Link { id, username, .. } = &event.fact {
                found.insert(*id, (username.clone(), event.wall.0));
            }
        }

        let Some(first_time) = found.values().map(|(_, created_at)| *created_at).min() else {
            let doubt = if creations.missing.is_empty() { "" } else { ", but a part of the history is missing" };
            return Err(ApiError::not_found(format!("no link has this address, id or label{doubt}")));
        };
        if found.len() > MAX_LINKS {
            let why = format_args!("over {MAX_LINKS} links match: give more of the label, or the owner");
            return Err(ApiError::field("link", why));
        }

        filter.from_time = filter.from_time.max(first_time);
        for (id, (owner, _)) in found {
            filter.newer.links.ids.insert(id);
            filter.newer.links.owners.insert(owner);
        }
        Ok(())
    }
}

fn parse(typed: &str) -> Result<LinkSelection, ApiError> {
    // An export repeats its search, and proxies log queries.
    if link::id_in_address(typed).is_some() {
        return Err(ApiError::field("link", "an address holds a secret: give the link's id or label"));
    }

    let ids = typed.parse().into_iter().collect();
    let wanted = LinkSelection { ids, label: NamePart::new(typed), ..LinkSelection::default() };
    if wanted.is_empty() {
        return Err(ApiError::field("link", "it has no letter to search for"));
    }
    Ok(wanted)
}

/// Returns the search for the creations of links, among the user and the role of a filter.
fn creations_of(links: LinkSelection, among: &EventFilter) -> Search {
    let filter = EventFilter {
        username: among.username.clone(),
        role: among.role.clone(),
        kinds: vec!["link_created".into()],
        newer: NewerConditions { links, ..NewerConditions::default() },
        ..EventFilter::default()
    };
    Search { filter, numbers: 1..=u64::MAX, newest_first: true, limit: MAX_LINKS + 1 }
}
