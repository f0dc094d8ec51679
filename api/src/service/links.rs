//! Lists and revokes the links that a user has made in the portal (protocol section 24).

use std::sync::Arc;

use flotilla_auth::name;
use flotilla_model::command::PortalStep;
use flotilla_model::{Link, Refusal, RequestId, State, User, WallTime, is_own_key};
use flotilla_proto::admin::v1;

use super::{AppliedChange, Caller, Service, request_context, wall_ms};
use crate::access::Verb;
use crate::error::ApiError;

impl Service {
    pub async fn links(&self, caller: &Caller, username: &str) -> Result<(Arc<State>, Vec<v1::Link>), ApiError> {
        caller.authorize(Verb::ListLinks)?;
        let (state, user) = self.find(caller, username, false).await?;
        let links = links_of(&state, &user);
        Ok((state, links))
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
    let describe = |link: &Arc<Link>| v1::Link {
        id: link.id().to_string(),
        kind: link.spec.kind.word().into(),
        path: flotilla_archive::text::path(&link.spec.path),
        created_at: link.created_at.0,
        expires_at: link.spec.expires.0,
        uses: link.uses,
        max_uses: link.spec.max_uses,
        max_size: link.spec.max_size,
        has_password: link.spec.password_hash.is_some(),
        ended: state.link_end(link, WallTime(wall_ms())).unwrap_or_default().into(),
    };
    state.links_of(&user.username).map(describe).collect()
}

/// Warns after a new password of what the old one may have opened, and what stays open.
pub(super) fn warn_of_own_access(state: &State, user: &User) {
    let (name, links) = (&user.username, links_of(state, user).iter().filter(|link| link.ended.is_empty()).count());
    if links > 0 {
        request_context::warn(format!(
            "password: the user's links stay open ({links}): see `flotilla link list {name}`"
        ));
    }
    let keys = user.public_keys.iter().filter(|line| is_own_key(line)).count();
    if keys > 0 {
        request_context::warn(format!("password: the keys that the user has added in the portal stay valid ({keys})"));
    }
}
