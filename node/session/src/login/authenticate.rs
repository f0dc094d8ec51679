//! Runs a login, from the credential to the outcome.

use std::sync::Arc;

use tokio::time::Instant;

use super::admit::{self, Admission};
use super::verify::{Login, LoginVerdict};
use crate::connection::Connection;
use crate::core::Core;
use crate::login::{AdmittedSession, AuthOutcome, Credential};
use crate::login_monitor::{RefusalCause, RefusalReason, RefusedClient};
use crate::text::bounded_text;

/// The maximum number of admission attempts while the user's record keeps changing.
const MAX_ROUNDS: usize = 4;

/// The refusal reason for a client that offers a valid key and never signs with it.
const UNSIGNED: &str = "the client offered a key of the user's and gave no valid signature by it";

/// An [`AuthOutcome`] with the detailed reasons that only operators see.
enum Decision {
    Accepted(AdmittedSession),
    KeyAcceptable,
    Rejected(RefusalReason),
    AcceptedButRefused(RefusalReason),
    Unavailable(String),
}

impl From<Decision> for AuthOutcome {
    fn from(decision: Decision) -> AuthOutcome {
        match decision {
            Decision::Accepted(admitted) => AuthOutcome::Accepted(admitted),
            Decision::KeyAcceptable => AuthOutcome::KeyAcceptable,
            Decision::Rejected(_) => AuthOutcome::Rejected,
            Decision::AcceptedButRefused(why) => AuthOutcome::AcceptedButRefused(bounded_text(why.text.into_owned())),
            Decision::Unavailable(why) => AuthOutcome::Unavailable(bounded_text(why)),
        }
    }
}

impl Core {
    /// Verifies a credential, and opens a session if it is valid.
    ///
    /// It may wait 5 s for an election, and 8 s for dead sessions to end if the user is at the session limit, but never
    /// past `deadline`. Drop the future if the client leaves. That closes any session it has opened.
    pub async fn authenticate(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        username: &str,
        credential: Credential,
        deadline: Instant,
    ) -> AuthOutcome {
        let login = Login { core: self, connection, username, credential: &credential, deadline };
        let decision = tokio::time::timeout_at(deadline, decide(&login)).await;
        let decision = decision.unwrap_or_else(|_| Decision::Unavailable("the login took too long".into()));
        record(&login, &decision);
        decision.into()
    }
}

async fn decide(login: &Login<'_>) -> Decision {
    if login.core.is_draining() {
        return Decision::Unavailable("this node is shutting down".into());
    }
    let mut verdict = login.verify_fresh().await;
    for _ in 0..MAX_ROUNDS {
        let user = match login.or_external(verdict).await {
            LoginVerdict::Valid(user) => user,
            LoginVerdict::Rejected(why) => return Decision::Rejected(why),
            LoginVerdict::Unavailable(why) => return Decision::Unavailable(why),
        };
        if matches!(login.credential, Credential::PublicKeyOffer(_)) {
            return Decision::KeyAcceptable;
        }
        match admit::run(login, &user).await {
            Admission::Admitted(session) => {
                super::upgrade::begin(login, &user);
                return Decision::Accepted(AdmittedSession::new(session));
            }
            Admission::Rejected(why) => return Decision::Rejected(why),
            Admission::Refused(why) => return Decision::AcceptedButRefused(why),
            Admission::Unavailable(why) => return Decision::Unavailable(why),
            // The state that refused the open is newer than the attempt, so no read barrier is needed.
            Admission::UserChanged => verdict = login.verify_local().await.1,
        }
    }
    Decision::Unavailable("the user is being changed, try again later".into())
}

/// Reports the decision to the node's log, the login monitor and the metrics.
fn record(login: &Login<'_>, decision: &Decision) {
    let offers = &login.connection.offers;
    let result = match decision {
        Decision::KeyAcceptable => {
            return offers.note(login.username, true, RefusalCause::NoKeyTaken.because(UNSIGNED));
        }
        Decision::Rejected(why) if matches!(login.credential, Credential::PublicKeyOffer(_)) => {
            return offers.note(login.username, login.record().is_some(), why.clone());
        }
        Decision::Accepted(admitted) => {
            log_success(login, admitted);
            "accepted"
        }
        Decision::AcceptedButRefused(why) => {
            refused(login, why);
            "refused"
        }
        Decision::Rejected(why) => {
            refused(login, why);
            "rejected"
        }
        Decision::Unavailable(why) => {
            refused(login, &RefusalCause::Unavailable.because(why.clone()));
            "unavailable"
        }
    };
    offers.forget();
    metrics::counter!("flotilla_logins_total", "result" => result, "method" => login.credential.method()).increment(1);
}

fn refused(login: &Login<'_>, why: &RefusalReason) {
    let connection = login.connection;
    let visitor = RefusedClient {
        address: connection.remote().ip(),
        client: connection.client(),
        username: login.username,
        method: login.credential.method(),
        is_user: login.record().is_some(),
        guessed_nothing: false,
    };
    login.core.services.login_monitor.refused(&visitor, connection.protocol().name(), why);
}

fn log_success(login: &Login<'_>, admitted: &AdmittedSession) {
    tracing::info!(
        sender = "login",
        ip = %login.connection.remote().ip(),
        username = login.username,
        method = login.credential.method(),
        protocol = login.connection.protocol().name(),
        connection_id = %admitted.session().id(),
        "login"
    );
}
