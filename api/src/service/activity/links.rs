//! Lists and revokes the links that a user has made in the portal (protocol section 24).

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use flotilla_auth::name;
use flotilla_model::command::PortalStep;
use flotilla_model::{Link, LinkId, Refusal, RequestId, State, User, is_own_key};
use flotilla_proto::admin::v1;
use flotilla_session::rules::{guest, wall_time};

use crate::access::Verb;
use crate::error::ApiError;
use crate::service::request::request_context;
use crate::service::request::rows::PageRequest;
use crate::service::{AppliedChange, Caller, Service};

impl Service {
    /// Lists a user's links from the log alone, so it does not notice a changed file or a full quota. The owner's page
    /// in the portal does.
    pub async fn links(&self, caller: &Caller, username: &str) -> Result<(Arc<State>, Vec<v1::Link>), ApiError> {
        caller.authorize(Verb::ListLinks)?;
        let (state, user) = self.find(caller, username, false).await?;
        let links = links_of(&state, &user);
        Ok((state, links))
    }

    /// Lists the links of all users whom the caller sees, by user and id. `page.after` has the form `USERNAME/ID`.
    pub async fn all_links(&self, caller: &Caller, page: PageRequest) -> Result<(Arc<State>, Vec<v1::Link>), ApiError> {
        caller.authorize(Verb::ListLinks)?;
        let invalid = || ApiError::field("after", "must have the form USERNAME/ID");
        let mut after = None;
        if !page.after.is_empty() {
            let (username, id) = page.after.split_once('/').ok_or_else(invalid)?;
            after = Some((username, id.parse::<LinkId>().map_err(|_| invalid())?));
        }

        let state = self.state(false).await?;
        let mut all = BTreeMap::new();
        for link in state.all_links() {
            if let Some(owner) = state.user(&link.owner).filter(|owner| caller.sees(owner)) {
                all.insert((owner.username.as_str(), link.id()), (owner, link));
            }
        }

        let rows = page.take(
            after.as_ref(),
            |row: &(&(&str, LinkId), _)| row.0,
            |after| all.range((after.copied().map_or(Unbounded, Excluded), Unbounded)),
        );
        let links = rows.into_iter().map(|(_, (owner, link))| describe(&state, owner, link)).collect();
        Ok((Arc::clone(&state), links))
    }

    pub async fn revoke_link(
        &self,
        caller: &Caller,
        id: Option<RequestId>,
        username: &str,
        link: &str,
    ) -> Result<AppliedChange, ApiError> {
        caller.authorize(Verb::RevokeLink)?;
        let (username, link) = (name::username(username)?, link.parse().map_err(|why| ApiError::field("id", why))?);
        let command = |state: &State| {
            let user =
                state.user(&username).filter(|user| caller.sees(user)).ok_or(Refusal::UserNotFound { username })?;
            Ok(PortalStep::RevokeLink(link).of(user))
        };
        self.change_on(caller, id, command).await
    }
}

pub fn links_of(state: &State, user: &User) -> Vec<v1::Link> {
    state.links_of(&user.username).map(|link| describe(state, user, link)).collect()
}

fn describe(state: &State, owner: &User, stored: &Arc<Link>) -> v1::Link {
    let link = state.settled_link(stored);
    v1::Link {
        id: link.id().to_string(),
        kind: link.spec.kind.word().into(),
        path: flotilla_archive::text::path(&link.spec.path),
        created_at: link.created_at.0,
        expires_at: link.spec.expires.0,
        uses: link.uses,
        max_uses: link.spec.max_uses,
        max_size: link.spec.max_size,
        has_password: link.spec.password_hash.is_some(),
        ended: guest::obstacle(state, &link).unwrap_or_default(),
        username: owner.username.to_string(),
        label: link.spec.options.label.clone(),
        has_subfolders: link.spec.options.has_subfolders,
        restrictions: guest::restrictions(owner, link.admits_any_address(owner)),
    }
}

pub(in crate::service) fn count_open_links(state: &State, user: &User) -> usize {
    links_of(state, user).iter().filter(|link| link.ended.is_empty()).count()
}

/// Warns after a new password of what the old one may have opened, of what stays open, and of a pending setup.
pub(in crate::service) fn warn_of_own_access(state: &State, user: &User) {
    let name = &user.username;
    let links = count_open_links(state, user);
    if links > 0 {
        request_context::warn(format!(
            "password: the user's links stay open ({links}): see `flotilla link list {name}`"
        ));
    }
    let keys = user.public_keys.iter().filter(|line| is_own_key(line)).count();
    if keys > 0 {
        request_context::warn(format!("password: the keys that the user has added in the portal stay valid ({keys})"));
    }
    if let Some(summary) = state.setup_summary(user, wall_time()) {
        request_context::warn(format!("password: the {summary}"));
    }
}
