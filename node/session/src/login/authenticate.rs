//! Runs a login, from the credential to the outcome.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use flotilla_model::User;
use tokio::time::Instant;

use super::admit::{self, Admission};
use super::steps;
use super::verify::{Login, LoginVerdict};
use crate::connection::login_progress::Proof;
use crate::connection::{Connection, Protocol};
use crate::core::Core;
use crate::login::{AdmittedSession, AuthOutcome, CodeError, Credential, NextStep, Prompt};
use crate::login_monitor::{RefusalCause, RefusalReason, RefusedClient};
use crate::text::bounded_text;

/// The maximum number of admission attempts while the user's record keeps changing.
pub(super) const MAX_ROUNDS: usize = 4;

/// The refusal reason for a client that offers a valid key and never signs with it.
pub(super) const UNSIGNED: &str = "the client offered a key of the user's and gave no valid signature by it";

/// An [`AuthOutcome`] with the detailed reasons that only operators see.
pub(super) enum Decision {
    Accepted(AdmittedSession),
    /// The credentials are enough, and the login has asked for no session.
    Proven(Arc<User>, Proof),
    More,
    KeyAcceptable,
    Rejected(RefusalReason),
    SpentCode,
    AcceptedButRefused(RefusalReason),
    Unavailable(String),
}

impl From<Decision> for AuthOutcome {
    fn from(decision: Decision) -> AuthOutcome {
        match decision {
            Decision::Accepted(admitted) => AuthOutcome::Accepted(admitted),
            Decision::KeyAcceptable => AuthOutcome::KeyAcceptable,
            Decision::More => AuthOutcome::More,
            Decision::Rejected(_) | Decision::Proven(..) => AuthOutcome::Rejected,
            Decision::SpentCode => AuthOutcome::NoGuess,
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
        let (before, next) = connection.login.partial.lock().clone().unzip();
        let Some(method) = steps::method_of(&credential, next) else { return AuthOutcome::Rejected };
        let credential = match credential {
            Credential::Answer(password) if method != steps::CODE => Credential::Password(password),
            other => other,
        };
        let code = if let Credential::Answer(code) = &credential { Some(code) } else { None };
        let before = before.as_ref();
        connection.login.has_right_password.store(false, Ordering::Relaxed);
        let (credential, opens_session) = (&credential, true);
        let login =
            Login { core: self, connection, username, credential, method, before, code, deadline, opens_session };
        let decision = login.run().await;
        match decision {
            // sshd has authenticated this client, so it may learn the reason.
            Decision::Rejected(why) if matches!(credential, Credential::System) => {
                Decision::AcceptedButRefused(why).into()
            }
            Decision::Rejected(why) if is_invited(&login) || why.cause == RefusalCause::Unavailable => {
                AuthOutcome::Declined
            }
            Decision::Rejected(_) if login.is_habit() => AuthOutcome::NoGuess,
            decision => decision.into(),
        }
    }
}

impl Login<'_> {
    /// Decides the login by its deadline, and records the decision.
    pub async fn run(&self) -> Decision {
        let decision = tokio::time::timeout_at(self.deadline, decide_with_ftp_code(self)).await;
        let decision = decision.unwrap_or_else(|_| Decision::Unavailable("the login took too long".into()));
        record(self, &decision);
        self.count_guess(&decision);
        decision
    }
}

/// Returns whether the client signed because an offer was accepted that could not be checked.
fn is_invited(login: &Login<'_>) -> bool {
    match login.credential {
        Credential::Certificate(_) => true,
        Credential::PublicKey(_) => login.connection.login.is_invited.load(Ordering::Relaxed),
        _ => false,
    }
}

/// Takes the one-time code from the end of an FTP password, if the user needs one.
async fn decide_with_ftp_code(login: &Login<'_>) -> Decision {
    let (Credential::Password(both), Protocol::Ftp) = (login.credential, login.connection.protocol()) else {
        return decide(login).await;
    };
    let (password, code) = steps::split_code(both);
    let split = Login { credential: &password, code: Some(&code), ..*login };
    let ends_in_code = code.expose().iter().all(u8::is_ascii_digit);
    // Only a directory with entries can resolve another name without a credential. So a hook's user with codes must
    // type the name of its record, and not a name that the hook maps to it.
    let renamed = if ends_in_code { login.renamed_user().await } else { None };
    let needs_code = || login.record().or_else(|| renamed.clone()).is_some_and(|user| login.needs_code(&user));
    let needed = needs_code();
    let (likely, other) = if needed { (&split, login) } else { (login, &split) };
    match decide(likely).await {
        // The rejection's read barrier has brought a changed enrolment.
        Decision::Rejected(_) if needs_code() != needed => decide(other).await,
        Decision::Rejected(why) if needed && !ends_in_code && why.cause == RefusalCause::WrongCredential => {
            Decision::Rejected(RefusalCause::CodeMissing.because("the password does not end in a one-time code"))
        }
        decision => decision,
    }
}

async fn decide(login: &Login<'_>) -> Decision {
    if login.core.is_draining() {
        return Decision::Unavailable("this node is shutting down".into());
    }
    if let Err(why) = login.check_guesses() {
        return Decision::Rejected(why);
    }
    let mut verdict = login.verify_fresh().await;
    for _ in 0..MAX_ROUNDS {
        if login.method != steps::CODE {
            verdict = login.or_external(verdict).await;
        }
        let user = match verdict {
            LoginVerdict::Valid(user) => user,
            LoginVerdict::Rejected(why) => return Decision::Rejected(why),
            LoginVerdict::Unavailable(why) => return Decision::Unavailable(why),
        };
        if matches!(login.credential, Credential::PublicKeyOffer(_)) {
            return Decision::KeyAcceptable;
        }
        let proof = match login.complete(&user).await {
            Ok(proof) => proof,
            Err(Decision::More) => {
                super::upgrade::begin(login, &user);
                return Decision::More;
            }
            Err(decision) => return decision,
        };
        if !login.opens_session {
            super::upgrade::begin(login, &user);
            return Decision::Proven(user, proof);
        }
        match admit::run(login, &user, &proof).await {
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
pub(super) fn record(login: &Login<'_>, decision: &Decision) {
    let offers = &login.connection.offers;
    let note = |why, key| offers.note(login.username, login.record().is_some(), why, key);
    let result = match decision {
        Decision::KeyAcceptable => return note(RefusalCause::NoKeyTaken.because(UNSIGNED), None),
        Decision::More => return note(missing_step(login), None),
        Decision::Rejected(why) if matches!(login.credential, Credential::Certificate(_)) => {
            refused(login, why);
            return offers.forget();
        }
        // The client may go on with its certificate or another key, so this is no refusal yet.
        Decision::Rejected(why) if is_invited(login) => {
            let cause = if why.cause == RefusalCause::WrongCredential { RefusalCause::NoKeyTaken } else { why.cause };
            return note(RefusalReason { cause, ..why.clone() }, login.fingerprint());
        }
        Decision::Rejected(why) if matches!(login.credential, Credential::PublicKeyOffer(_)) => {
            return note(why.clone(), login.fingerprint());
        }
        Decision::Accepted(admitted) => {
            log_success(login, admitted);
            "accepted"
        }
        Decision::Proven(..) => "accepted",
        Decision::AcceptedButRefused(why) => {
            refused(login, why);
            "refused"
        }
        Decision::Rejected(why) => {
            refused(login, why);
            "rejected"
        }
        Decision::SpentCode => {
            refused_client(login, &RefusalCause::Code.because(CodeError::Used.to_string()), true);
            "rejected"
        }
        Decision::Unavailable(why) => {
            let explanation = login.connection.login.lasting_failure.lock().take();
            refused(login, &RefusalReason { explanation, ..RefusalCause::Unavailable.because(why.clone()) });
            "unavailable"
        }
    };
    offers.forget();
    metrics::counter!("flotilla_logins_total", "result" => result, "method" => login.method).increment(1);
}

/// Returns the reason to record if the client leaves between two steps.
fn missing_step(login: &Login<'_>) -> RefusalReason {
    match login.connection.login.next_step() {
        Some(NextStep { password: false, prompt: Some(Prompt::Code) }) => {
            login.missing_code("the first credential was right, but the client gave no one-time code after it")
        }
        _ => RefusalCause::PasswordMissing
            .because("the first credential was right, but the client gave no password after it"),
    }
}

fn refused(login: &Login<'_>, why: &RefusalReason) {
    refused_client(login, why, is_invited(login) || login.is_habit());
}

fn refused_client(login: &Login<'_>, why: &RefusalReason, guessed_nothing: bool) {
    let connection = login.connection;
    let visitor = RefusedClient {
        address: connection.remote().ip(),
        client: connection.client(),
        username: login.username,
        method: login.method,
        is_user: login.record().is_some(),
        guessed_nothing,
    };
    login.core.services.login_monitor.refused(&visitor, connection.protocol().name(), why);
}

fn log_success(login: &Login<'_>, admitted: &AdmittedSession) {
    tracing::info!(
        sender = "login",
        ip = %login.connection.remote().ip(),
        username = login.username,
        method = login.method,
        protocol = login.connection.protocol().name(),
        tls = login.connection.tls(false),
        connection_id = %admitted.session().id(),
        "login"
    );
}
