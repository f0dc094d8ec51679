//! Creates and finds links, and admits their guests (protocol rules 24.8 to 24.10).

use std::sync::Arc;

use flotilla_auth::{Secret, Verdict};
use flotilla_model::command::PortalStep;
use flotilla_model::{Link, LinkId, LinkSpec, SecretDigest, State, User};

use super::{Holder, PortalRefusal, digest_of, unavailable};
use crate::connection::Connection;
use crate::connection::login_progress::Proof;
use crate::core::Core;
use crate::login::AdmittedSession;
use crate::rules::wall_time;

/// The login method of a guest's session.
const METHOD: &str = "link";

/// A working link with its owner. It may have no use left.
#[derive(Clone)]
pub struct Guest {
    pub link: Arc<Link>,
    pub owner: Arc<User>,
}

impl Core {
    /// Returns whether something can tell at any time if the user may still log in. Hooks need a credential for that.
    pub fn can_have_links(&self, user: &User) -> bool {
        user.rules.checked_by.is_empty()
            || self.directories().iter().any(|one| one.directory.has_entries() && one.directory.checks(user))
    }

    pub async fn create_link(
        &self,
        connection: &Connection,
        Holder { user, ticket, .. }: &Holder,
        spec: LinkSpec,
    ) -> Result<(), PortalRefusal> {
        if !self.can_have_links(user) {
            return Err(PortalRefusal::Forbidden("the directory of this account allows no links".into()));
        }

        let step = PortalStep::CreateLink { spec, ticket: ticket.digest };
        self.submit_for(connection, user, step).await
    }

    pub async fn revoke_link(&self, connection: &Connection, holder: &Holder, id: LinkId) -> Result<(), PortalRefusal> {
        self.submit_for(connection, &holder.user, PortalStep::RevokeLink(id)).await
    }

    /// Returns the link with this secret, if it works from this address now. The connection is then a guest's.
    pub async fn find_link(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        secret: &str,
    ) -> Result<Guest, PortalRefusal> {
        let digest = digest_of(secret.as_bytes());
        let found = self.admit_guest(connection, digest).await;
        found.inspect_err(|refusal| self.record_unadmitted(connection, &digest, refusal)).map_err(for_guest)
    }

    async fn admit_guest(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        digest: SecretDigest,
    ) -> Result<Guest, PortalRefusal> {
        let find = |state: &State| {
            let link = state.link(LinkId::of(&digest)).filter(|link| link.spec.digest == digest)?;
            let owner = state.user(&link.owner).filter(|_| state.link_obstacle(link, wall_time()).is_none())?;
            Some(Guest { link: state.settled_link(link), owner: Arc::clone(owner) })
        };
        let known = self.find_fresh(find).await?;
        if !self.can_have_links(&known.owner) {
            return Err(PortalRefusal::Unknown);
        }

        connection.link.get_or_init(|| Arc::clone(&known.link));
        let max_age = self.recheck_policy(&known.owner).passes.unwrap_or_default();
        self.confirm_pass(&self.pass_login(connection, &known.owner, METHOD), &known.owner, None, max_age).await?;

        // The directory's answer may have changed the owner, or ended the link.
        let guest = self.find_fresh(find).await?;
        let login = self.pass_login(connection, &guest.owner, METHOD);
        login.check(&guest.owner).map_err(|why| login.refuse(why))?;
        Ok(guest)
    }

    pub async fn check_link_password(&self, link: &Link, password: &Secret) -> Result<(), PortalRefusal> {
        let Some(stored) = &link.spec.password_hash else { return Ok(()) };
        match self.verifier.verify(&format!("link/{}", link.id()), 0, stored, password).await {
            Verdict::Right => Ok(()),
            Verdict::Busy => Err(unavailable("too many logins at this moment, try again later")),
            _ => Err(PortalRefusal::Wrong { is_guess: true }),
        }
    }

    /// Opens the owner's session, narrowed to the link.
    pub async fn open_by_link(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        Guest { link, owner }: &Guest,
    ) -> Result<AdmittedSession, PortalRefusal> {
        connection.link.get_or_init(|| Arc::clone(link));
        let mut proof = Proof::new(owner);
        proof.steps.push(METHOD);

        let opened = self.open_by_pass(&self.pass_login(connection, owner, METHOD), owner, None, &proof).await;
        opened.inspect_err(|refusal| self.record_unadmitted(connection, &link.spec.digest, refusal)).map_err(for_guest)
    }

    /// Logs a step that spends or returns something of a guest's link. Fails with `Unknown` if the link does not allow
    /// the step.
    pub async fn submit_for_guest(
        &self,
        connection: &Connection,
        guest: &Guest,
        step: PortalStep,
    ) -> Result<(), PortalRefusal> {
        self.submit_for(connection, &guest.owner, step).await
    }
}

/// Removes all that a refusal says about the owner.
fn for_guest(refusal: PortalRefusal) -> PortalRefusal {
    match refusal {
        PortalRefusal::Full(_) => PortalRefusal::Full("the link is busy: try again in a moment".into()),
        PortalRefusal::Unavailable(_) => unavailable("the service is not available: try again in a moment"),
        _ => PortalRefusal::Unknown,
    }
}
