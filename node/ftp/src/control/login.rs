//! The commands up to the login: AUTH, USER and PASS.

use std::io;
use std::time::Duration;

use flotilla_auth::Secret;
use flotilla_net::Refusal;
use flotilla_net::penalties::Offence;
use flotilla_session::{AdmittedSession, AuthOutcome, Credential, Protocol, RefusalCause};
use tokio::time::{Instant, timeout_at};

use super::{Control, channel, options};
use crate::command::{Command, argument};
use crate::config::TlsMode;
use crate::reply::{Outcome, Reply, require};

const MAX_PASSWORDS: usize = 3;
/// The maximum number of commands before the login.
const MAX_COMMANDS: usize = 100;
/// The time allowed for checking one password. It includes waiting for a Raft election, and for dead sessions to end.
const AUTHENTICATION_TIME: Duration = Duration::from_secs(8);

#[derive(Default)]
struct Login {
    /// The name that the next PASS is for.
    user: Option<String>,
    /// The names for which the client has sent a wrong password, and no right one since.
    rejected: Vec<String>,
    refused_passwords: usize,
    /// Whether a password was right, or could not be checked.
    is_blameless: bool,
    admitted: Option<AdmittedSession>,
}

impl Login {
    fn refuse_password(&mut self) -> Reply {
        self.refused_passwords += 1;
        Reply { is_last: self.refused_passwords >= MAX_PASSWORDS, ..Reply::new(530, "Login incorrect") }
    }
}

impl Control<'_> {
    /// Serves the client until it has a session, or until the connection must close. Also returns the reason to
    /// penalize its address.
    pub(super) async fn log_in(&mut self, deadline: Instant) -> (Outcome<AdmittedSession>, Option<Offence>) {
        let mut login = Login::default();
        let ended = timeout_at(deadline, self.serve_login(&mut login)).await;
        let offence = match &ended {
            _ if !login.rejected.is_empty() => Some(Offence::AuthFailed),
            _ if login.is_blameless => None,
            Err(_) => Some(Offence::Grace),
            Ok(_) => Some(Offence::NoAuth),
        };
        (ended.unwrap_or_else(|_| Err(Reply::new(421, "the login took too long"))), offence)
    }

    async fn serve_login(&mut self, login: &mut Login) -> Outcome<AdmittedSession> {
        if self.listen.tls == TlsMode::Implicit {
            self.start_tls().await?;
            self.protects_data = true;
        }
        self.channel.queue(&Reply::new(220, "Flotilla is ready").below(&self.shared.config.login_banner));
        for _ in 0..MAX_COMMANDS {
            let next = self.next_command().await;
            self.refuse_proxy_header()?;
            match async { self.before_login(login, next?).await }.await {
                Ok(None) => {}
                Ok(Some(reply)) | Err(reply) if reply.is_last => return Err(reply),
                Ok(Some(reply)) | Err(reply) => self.channel.queue(&reply),
            }
            self.active = Instant::now();
            if let Some(admitted) = login.admitted.take() {
                return Ok(admitted);
            }
        }
        Err(Reply::new(421, "too many commands before the login"))
    }

    /// Runs one command, and returns its reply unless that is already sent.
    async fn before_login(&mut self, login: &mut Login, command: Command) -> Outcome<Option<Reply>> {
        match command.verb.as_str() {
            "AUTH" => {
                login.user = None;
                self.auth(&command.argument).await.map(|()| None)
            }
            "USER" => self.user(login, &command.argument).map(Some),
            "PASS" => self.pass(login, Secret::new(command.argument)).await.map(Some),
            verb if options::needs_login(verb) => Err(Reply::new(530, "log in with USER and PASS first")),
            _ => self.option(&command).map(Some),
        }
    }

    /// Fails if a balancer sends PROXY headers that this listener does not expect. Its clients would all have the
    /// balancer's address.
    fn refuse_proxy_header(&self) -> Outcome<()> {
        if self.channel.began_with_proxy_header != Some(true) {
            return Ok(());
        }
        self.shared.admission.record_refusal(Protocol::Ftp, self.connection.remote(), &Refusal::UnexpectedProxy);
        Err(Reply::new(421, "this listener takes no PROXY header"))
    }

    async fn auth(&mut self, mechanism: &[u8]) -> Outcome<()> {
        require(self.listen.tls != TlsMode::Off, 502, "this listener has no TLS")?;
        require(self.tls.is_none(), 503, "TLS is already in use")?;
        let is_tls = matches!(argument::keyword(mechanism).as_str(), "TLS" | "TLS-C" | "SSL");
        require(is_tls, 504, "only AUTH TLS is supported")?;
        self.channel.queue(&Reply::new(234, "begin the TLS handshake"));
        self.start_tls().await
    }

    async fn start_tls(&mut self) -> Outcome<()> {
        let tls = self.shared.tls.as_ref().ok_or_else(|| Reply::new(421, "this node has no certificate"))?;
        let started = self.channel.start_tls(tls).await;
        // Other errors come from clients that just leave, such as port checks.
        if let Some(error) = started.as_ref().err().filter(|error| error.kind() == io::ErrorKind::InvalidData) {
            self.record_tls_refusal(format!("the TLS handshake failed: {error}"));
        }
        self.tls = Some(started.map_err(|_| channel::closed())?);
        self.connection.login.note_tls();
        Ok(())
    }

    fn user(&self, login: &mut Login, name: &[u8]) -> Outcome {
        if self.listen.tls == TlsMode::Required && self.tls.is_none() {
            self.record_tls_refusal("the client did not use TLS, which is required (ftp.listen)".into());
            return Err(Reply::new(534, "TLS is required: use explicit FTPS (AUTH TLS)"));
        }
        login.user = str::from_utf8(name).ok().filter(|name| !name.is_empty()).map(str::to_owned);
        let name = login.user.as_ref().ok_or_else(|| Reply::new(501, "USER needs a name in UTF-8"))?;
        self.shared.core.begin_login(self.connection, name);
        Ok(Reply::new(331, "send the password"))
    }

    async fn pass(&self, login: &mut Login, password: Secret) -> Outcome {
        let user = login.user.take().ok_or_else(|| Reply::new(503, "send USER first"))?;
        let (password, deadline) = (Credential::Password(password), Instant::now() + AUTHENTICATION_TIME);
        // The end of the input is no reason to stop, because a script may pipe all its commands through `nc`.
        let outcome = tokio::select! {
            outcome = self.shared.core.authenticate(self.connection, &user, password, deadline) => outcome,
            _ = self.connection.gate().closed() => return Err(channel::closed()),
        };
        match outcome {
            AuthOutcome::Accepted(admitted) => {
                login.rejected.retain(|name| *name != user);
                (login.admitted, login.is_blameless) = (Some(admitted), true);
                Ok(Reply::new(230, "logged in"))
            }
            AuthOutcome::AcceptedButRefused(why) | AuthOutcome::Unavailable(why) => {
                login.is_blameless = true;
                Err(Reply::new(421, why))
            }
            AuthOutcome::NoGuess => {
                login.is_blameless = true;
                Err(login.refuse_password())
            }
            AuthOutcome::Rejected | AuthOutcome::More | AuthOutcome::Declined | AuthOutcome::KeyAcceptable => {
                login.rejected.push(user);
                Err(login.refuse_password())
            }
        }
    }

    fn record_tls_refusal(&self, why: String) {
        let (address, client) = (self.connection.remote().ip(), self.connection.client());
        self.shared.core.login_monitor().record_refused_connection(address, client, &RefusalCause::Tls.because(why));
    }
}
