//! Logs users in to the portal, and admits the sessions of their tickets (protocol section 24).

mod account;
mod guests;
mod link_refusals;
mod receipts;
mod setup;
mod sign_on;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use flotilla_auth::secret::random_text;
use flotilla_auth::{Secret, name};
use flotilla_cluster::new_request_id;
use flotilla_model::command::PortalStep;
use flotilla_model::{
    CommandId, CommandOutput, LogIndex, Refusal, SIGN_ON, SecretDigest, State, Ticket, User, WallTime,
};
use sha2::{Digest, Sha256};
use tokio::time::Instant;

pub use self::guests::Guest;
pub use self::receipts::Receipts;
use super::admit::{self, Admission};
use super::authenticate::{Decision, MAX_ROUNDS, record};
use super::verify::{ELECTION_WAIT, Login};
use super::{AdmittedSession, Credential};
use crate::connection::login_progress::Proof;
use crate::connection::{Connection, PasswordVersion};
use crate::core::Core;
use crate::credentials::recheck::{Client, Unconfirmed};
use crate::login_monitor::{RefusalCause, RefusalReason};
use crate::rules::wall_time;

/// The time for one login, with its waits for an election and for dead sessions.
const LOGIN_TIME: Duration = Duration::from_secs(14);
const CONFIRM_TIME: Duration = Duration::from_secs(1);

/// Why the portal does not serve a client. The client may see each text.
#[derive(Debug, thiserror::Error)]
pub enum PortalRefusal {
    /// `is_guess` says whether the client's address gets a penalty.
    #[error("the name, the password or the code is wrong, or this login is not allowed")]
    Wrong { is_guess: bool },
    /// The ticket or the link is unknown, or has ended.
    #[error("the login has ended")]
    Unknown,
    /// The ticket serves only to finish the user's setup.
    #[error("the account must be set up first")]
    SetupNeeded,
    #[error("{0}")]
    Forbidden(String),
    #[error("{0}")]
    Invalid(String),
    /// The user is at its session limit.
    #[error("{0}")]
    Full(String),
    #[error("{0}")]
    Unavailable(String),
}

/// A name with its password, and perhaps a one-time code.
pub struct PasswordLogin {
    pub username: String,
    pub password: Secret,
    pub code: Option<Secret>,
}

/// Who asks for a ticket. Each kind has its own limit, and only a browser can finish a setup.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TicketKind {
    Browser,
    Script,
}

/// A user who has shown a valid ticket.
#[derive(Clone)]
pub struct Holder {
    pub user: Arc<User>,
    pub ticket: Ticket,
    pub has_signed_on: bool,
    password_version: Option<PasswordVersion>,
}

impl Holder {
    /// Returns the holder's login method. With `SIGN_ON`, each check also refuses what a sign-on would skip.
    fn method(&self) -> &'static str {
        if self.has_signed_on { SIGN_ON } else { Credential::Pass.method() }
    }
}

/// Makes a token with its ticket. The token is the user's name, `mark` and a secret, and the digest covers all three.
///
/// The mark is empty, or ends with a dot. It tells of a sign-on, or holds the version of a directory's password.
fn new_ticket(user: &User, mark: &str, enrolment: Option<LogIndex>, lifetime: Duration) -> (String, Ticket) {
    let token = format!("{}.{mark}{}", URL_SAFE_NO_PAD.encode(user.username.as_str()), random_text(32));
    let expires = WallTime(wall_time().0.saturating_add(lifetime.as_millis() as u64));
    let ticket = Ticket { digest: digest_of(token.as_bytes()), enrolment, expires };
    (token, ticket)
}

pub fn digest_of(secret: &[u8]) -> SecretDigest {
    *Sha256::digest(secret).first_chunk().expect("a digest has 32 bytes")
}

fn unavailable(error: impl ToString) -> PortalRefusal {
    PortalRefusal::Unavailable(error.to_string())
}

impl From<Decision> for PortalRefusal {
    fn from(decision: Decision) -> PortalRefusal {
        match decision {
            Decision::AcceptedButRefused(why) if why.cause == RefusalCause::SessionLimit => {
                PortalRefusal::Full(why.text.into())
            }
            Decision::AcceptedButRefused(why) => PortalRefusal::Unavailable(why.text.into()),
            Decision::Unavailable(why) => PortalRefusal::Unavailable(why),
            other => PortalRefusal::Wrong { is_guess: !matches!(other, Decision::SpentCode) },
        }
    }
}

impl Core {
    /// Opens a session by a password alone, as Basic authentication does.
    pub async fn open_by_password(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        given: PasswordLogin,
    ) -> Result<AdmittedSession, PortalRefusal> {
        match self.decide_password(connection, given, true).await? {
            Decision::Accepted(admitted) => Ok(admitted),
            refused => Err(refused.into()),
        }
    }

    /// Logs a user in for at most `lifetime`, and returns the ticket's token with its expiry.
    pub async fn issue_ticket(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        given: PasswordLogin,
        kind: TicketKind,
        lifetime: Duration,
    ) -> Result<(String, WallTime), PortalRefusal> {
        connection.login.is_browser.store(kind == TicketKind::Browser, Ordering::Relaxed);
        let (user, proof) = self.prove(connection, given).await?;
        let lifetime = self.recheck_policy(&user).ticket_lifetime.unwrap_or(lifetime).min(lifetime);
        let mark = connection.login.password_version.lock().map(|version| format!("{version}.")).unwrap_or_default();
        let (token, ticket) = new_ticket(&user, &mark, proof.enrolment, lifetime);
        let expires = ticket.expires;

        let step =
            if kind == TicketKind::Script { PortalStep::IssueToken(ticket) } else { PortalStep::IssueTicket(ticket) };
        self.submit_for(connection, &user, step).await.map(|()| (token, expires))
    }

    /// Returns the holder of a token, if it may use the portal from this address now.
    pub async fn check_ticket(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        token: &str,
    ) -> Result<Holder, PortalRefusal> {
        match self.check_setup_ticket(connection, token).await? {
            (holder, None) => Ok(holder),
            (_, Some(_)) => Err(PortalRefusal::SetupNeeded),
        }
    }

    async fn check_holder(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        token: &str,
    ) -> Result<Holder, PortalRefusal> {
        let known = self.find_ticket(token).await?;
        let max_age = self.recheck_policy(&known.user).passes.unwrap_or_default();
        let login = self.pass_login(connection, &known.user, known.method());
        self.confirm_pass(&login, &known.user, Some(&known), max_age).await?;

        // The directory's answer may have changed the user, or ended the ticket.
        let holder = self.find_ticket(token).await?;
        let login = Login { opens_session: false, ..self.pass_login(connection, &holder.user, holder.method()) };
        login.check(&holder.user).map_err(|why| login.refuse(why))?;
        Ok(holder)
    }

    /// Returns the holder of a token, and checks no restriction. That is enough only for a logout.
    pub async fn find_ticket(&self, token: &str) -> Result<Holder, PortalRefusal> {
        let username = token.split_once('.').and_then(|(name, _)| URL_SAFE_NO_PAD.decode(name).ok());
        let username = username.and_then(|name| name::username(str::from_utf8(&name).ok()?).ok());
        let (username, digest) = (username.ok_or(PortalRefusal::Unknown)?, digest_of(token.as_bytes()));
        let has_signed_on = token.split_once('.').is_some_and(|(_, rest)| rest.starts_with(sign_on::MARK));
        let password_version = token.split('.').nth(1).and_then(|mark| mark.parse().ok());
        let find = |state: &State| {
            let user = state.user(&username)?;
            let ticket = state.ticket(user, &digest, wall_time())?.clone();
            Some(Holder { user: Arc::clone(user), ticket, has_signed_on, password_version })
        };
        self.find_fresh(find).await
    }

    pub async fn open_by_ticket(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        holder: &Holder,
    ) -> Result<AdmittedSession, PortalRefusal> {
        let Holder { user, ticket, has_signed_on, password_version } = holder;
        connection.ticket.get_or_init(|| ticket.digest);
        *connection.login.password_version.lock() = *password_version;

        let first_step = if *has_signed_on { SIGN_ON } else { "password" };
        let steps = [first_step].into_iter().chain(ticket.enrolment.map(|_| super::steps::CODE)).collect();
        let mut proof = Proof::new(user);
        (proof.steps, proof.key, proof.enrolment) = (steps, Some(ticket.suffix()), ticket.enrolment);
        self.open_by_pass(&self.pass_login(connection, user, holder.method()), user, Some(holder), &proof).await
    }

    /// Ends a login, with its sessions on all nodes.
    pub async fn end_ticket(&self, connection: &Connection, holder: &Holder) -> Result<(), PortalRefusal> {
        self.submit_for(connection, &holder.user, PortalStep::EndTicket(holder.ticket.digest)).await
    }

    /// Returns this node's copy of the replicated state.
    pub fn state(&self) -> Arc<State> {
        self.services.cluster.state()
    }

    async fn prove(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        given: PasswordLogin,
    ) -> Result<(Arc<User>, Proof), PortalRefusal> {
        match self.decide_password(connection, given, false).await? {
            Decision::Proven(user, proof) => Ok((user, proof)),
            refused => Err(refused.into()),
        }
    }

    /// Fails for a refusal that is no guess, and returns every other decision.
    async fn decide_password(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        PasswordLogin { username, password, code }: PasswordLogin,
        opens_session: bool,
    ) -> Result<Decision, PortalRefusal> {
        let (credential, deadline) = (&Credential::Password(password), Instant::now() + LOGIN_TIME);
        let (username, method, code) = (username.as_str(), credential.method(), code.as_ref());
        let login =
            Login { core: self, connection, username, credential, method, before: None, code, deadline, opens_session };
        match login.run().await {
            Decision::Rejected(_) if login.is_habit() => Err(PortalRefusal::Wrong { is_guess: false }),
            decision => Ok(decision),
        }
    }

    /// Looks for a ticket or a link. The lease bounds how long a revoked one is found (P3). A node that lags refuses
    /// none (P4).
    async fn find_fresh<T>(&self, find: impl Fn(&State) -> Option<T>) -> Result<T, PortalRefusal> {
        let cluster = &self.services.cluster;
        let has_lease = cluster.lease().is_some_and(|lease| lease.check().is_ok());
        if let Some(found) = find(&cluster.state()).filter(|_| has_lease) {
            return Ok(found);
        }
        cluster.refusal_barrier(ELECTION_WAIT).await.map_err(unavailable)?;
        find(&cluster.state()).ok_or(PortalRefusal::Unknown)
    }

    fn pass_login<'a>(
        self: &'a Arc<Self>,
        connection: &'a Arc<Connection>,
        user: &'a User,
        method: &'static str,
    ) -> Login<'a> {
        Login {
            core: self,
            connection,
            username: user.username.as_str(),
            credential: &Credential::Pass,
            method,
            before: None,
            code: None,
            deadline: Instant::now() + LOGIN_TIME,
            opens_session: true,
        }
    }

    /// Rechecks the user of a ticket or a link. A refusal ends a ticket for good, and only pauses a link.
    async fn confirm_pass(
        self: &Arc<Self>,
        login: &Login<'_>,
        user: &Arc<User>,
        holder: Option<&Holder>,
        max_age: Duration,
    ) -> Result<(), PortalRefusal> {
        let connection = login.connection;
        let client = Client::of(connection, true, holder.and_then(|holder| holder.password_version));
        match self.recheck(user, Some(client), max_age).await {
            Ok(()) => Ok(()),
            Err(Unconfirmed::Unavailable(why)) => {
                record(login, &Decision::Unavailable(why.clone()));
                Err(PortalRefusal::Unavailable(why))
            }
            Err(Unconfirmed::Refused(why)) => {
                record(login, &Decision::Rejected(RefusalCause::Disabled.because(why)));
                if let Some(Holder { ticket, .. }) = holder {
                    self.submit_for(connection, user, PortalStep::EndTicket(ticket.digest)).await?;
                }
                Err(PortalRefusal::Unknown)
            }
        }
    }

    /// Opens the session of a ticket or a link. Apply refuses it if that has ended.
    async fn open_by_pass(
        self: &Arc<Self>,
        login: &Login<'_>,
        known: &Arc<User>,
        holder: Option<&Holder>,
        proof: &Proof,
    ) -> Result<AdmittedSession, PortalRefusal> {
        self.confirm_pass(login, known, holder, Duration::ZERO).await?;

        // A slow directory must not use up the time for the wait for a slot.
        let login = Login { deadline: Instant::now() + LOGIN_TIME, ..*login };
        for _ in 0..MAX_ROUNDS {
            let current = self.state().user(&known.username).cloned();
            let user = current.filter(|user| user.incarnation == known.incarnation).ok_or(PortalRefusal::Unknown)?;
            login.check(&user).map_err(|why| login.refuse(why))?;
            let decision = match admit::run(&login, &user, proof).await {
                Admission::Admitted(session) => Decision::Accepted(AdmittedSession::new(session)),
                Admission::Rejected(why) => return Err(login.refuse(why)),
                Admission::Refused(why) => Decision::AcceptedButRefused(why),
                Admission::Unavailable(why) => Decision::Unavailable(why),
                Admission::UserChanged => continue,
            };
            record(&login, &decision);
            return if let Decision::Accepted(admitted) = decision { Ok(admitted) } else { Err(decision.into()) };
        }
        Err(PortalRefusal::Unknown)
    }

    /// Logs a step in the user's name, and gives the nodes a moment to make its cuts.
    async fn submit_for(&self, connection: &Connection, user: &User, step: PortalStep) -> Result<(), PortalRefusal> {
        let cluster = &self.services.cluster;
        let actor = format!("user {} from {}", user.username, connection.remote().ip());
        let submitted = cluster.submit(CommandId::Request(new_request_id()), &actor, step.of(user), ELECTION_WAIT);
        match submitted.await.map_err(unavailable)?.reply {
            Ok(CommandOutput::Revoked { nodes, .. }) if !nodes.is_empty() => {
                cluster.cuts_effective(&nodes, cluster.state().applied_index(), CONFIRM_TIME).await;
                Ok(())
            }
            Ok(_) => Ok(()),
            Err(Refusal::NameNotFound { .. } | Refusal::UserNotFound { .. }) => Err(PortalRefusal::Unknown),
            Err(Refusal::Invalid(why)) => Err(PortalRefusal::Invalid(why)),
            Err(Refusal::UserChanged { .. }) => Err(unavailable("the account has just been changed: try again")),
            // Other refusals can name other users and their homes.
            Err(refusal) => {
                tracing::warn!(sender = "portal", username = %user.username, %refusal, "a change is refused");
                Err(PortalRefusal::Forbidden("the server has refused this change: ask its operator".into()))
            }
        }
    }
}

impl Login<'_> {
    /// Records the refusal of a valid ticket or link.
    fn refuse(&self, why: RefusalReason) -> PortalRefusal {
        let text = why.text.to_string();
        record(self, &Decision::Rejected(why));
        PortalRefusal::Forbidden(text)
    }
}
