//! The session in which a job works on a user's files, so that credits, fences, cuts and hooks apply. It takes no slot.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use flotilla_cluster::Lease;
use flotilla_model::command::OpenSession;
use flotilla_model::{Amount, SessionId, User};

use crate::connection::Job;
use crate::login::owner::{self, OpenReport};
use crate::session::Lifecycle;
use crate::{Connection, Core, Session};

const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// A session that is open in the log. Dropping it closes the session.
pub(super) struct Slotless {
    pub id: SessionId,
    pub core: Arc<Core>,
    pub lease: Arc<Lease>,
    pub connection: Arc<Connection>,
    ending: Ending,
}

struct Ending {
    lifecycle: Arc<Lifecycle>,
    reason: &'static str,
    /// Keeps the session from being taken for a silent client's.
    _job: Job,
}

impl Drop for Ending {
    fn drop(&mut self) {
        self.lifecycle.end(self.reason);
    }
}

impl Slotless {
    /// Asks the log for a session. `reason` is what the history says at its end.
    pub async fn open(
        core: Arc<Core>,
        lease: Arc<Lease>,
        user: &User,
        [protocol, method, reason]: [&'static str; 3],
    ) -> Result<Slotless, String> {
        let nowhere = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        let connection = Connection::new(nowhere, nowhere);
        let _job = connection.job();
        let open = OpenSession {
            username: user.username.clone(),
            incarnation: user.incarnation,
            credential_revision: user.credential_revision,
            remote: nowhere.to_string(),
            protocol: protocol.into(),
            method: method.into(),
            ahead: Amount::ZERO,
            handshake: None,
        };
        let (lifecycle, report) = owner::start(&core, &connection, &lease, open, OPEN_TIMEOUT);
        let ending = Ending { lifecycle, reason, _job };
        match report.await {
            Ok(OpenReport::Opened(id)) => Ok(Slotless { id, core, lease, connection, ending }),
            Ok(OpenReport::Refused(refusal)) => Err(refusal.to_string()),
            Ok(OpenReport::Unavailable(why)) => Err(why),
            Ok(OpenReport::LeaseOver) | Err(_) => Err("the node has lost its lease".into()),
        }
    }

    /// Opens the user's home.
    pub async fn enter(&self, user: &User) -> Result<Arc<Session>, String> {
        let Slotless { id, core, lease, connection, ending } = self;
        Session::enter(&core.services, connection, &ending.lifecycle, Arc::clone(lease), *id, user).await
    }
}
