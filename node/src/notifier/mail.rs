//! Sends plain-text mail through the configured SMTP server, over a new connection each time.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use flotilla_auth::secret_file;
use flotilla_session::events::actions::HookError;
use flotilla_session::events::notices::Mail;
use lettre::message::Mailbox;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{AsyncSmtpConnection, Certificate, CertificateStore, TlsParameters};
use lettre::transport::smtp::extension::{ClientId, Extension, MailParameter};
use lettre::transport::smtp::{Error, commands};
use lettre::{Address, Message};
use tokio::net::UdpSocket;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use crate::config::{MailSection, MailTls};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// The least waits of RFC 5321, section 4.5.3.2: for the greeting and each command, and for the data with its answer.
const COMMAND_TIMEOUT: Duration = Duration::from_mins(5);
const DATA_TIMEOUT: Duration = Duration::from_mins(3 + 10);
const QUIT_TIMEOUT: Duration = Duration::from_secs(2);
/// The time after a refused login in which no other is tried. Many servers lock an account after a few failures.
const LOGIN_PAUSE: Duration = Duration::from_mins(5);

pub(super) struct Mailer {
    pub section: MailSection,
    host: String,
    port: u16,
    from: Mailbox,
    tls: Option<TlsParameters>,
    credentials: Option<Credentials>,
    /// The time and the reason of the last login, if it was refused. It is locked during a login.
    refused_login: Mutex<Option<(Instant, String)>>,
}

impl std::fmt::Debug for Mailer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Mailer").finish_non_exhaustive()
    }
}

impl Mailer {
    pub fn new(section: &MailSection) -> Result<Mailer> {
        let (host, port) = section.host_and_port().context("server")?;
        let from = section.from.parse::<Mailbox>().context("from")?;
        let tls = if section.tls == MailTls::None { None } else { Some(trust(section, &host)?) };

        let mut credentials = None;
        if let Some(file) = &section.password_file {
            let password = secret_file::read("password_file", file)?.trim_end_matches(['\r', '\n']).to_owned();
            credentials = Some(Credentials::new(section.username.clone(), password));
        }
        Ok(Mailer { section: section.clone(), host, port, from, tls, credentials, refused_login: Mutex::default() })
    }

    pub fn recipient(&self, text: &str) -> Result<Address, String> {
        // These characters make some servers pass a mail on to another domain.
        let is_plain = |address: &Address| !address.user().contains(['%', '!', '"', '@']);
        let address = text.parse().ok().filter(is_plain).ok_or_else(|| format!("{text:?} is no e-mail address"))?;
        let domain = address.domain().to_lowercase();
        let allows = |allowed: &String| match allowed.to_lowercase().strip_prefix('*') {
            Some(end) => end.is_empty() || end.starts_with('.') && domain.ends_with(end),
            None => allowed.to_lowercase() == domain,
        };
        let is_allowed = self.section.allowed_domains.iter().any(allows);
        if is_allowed { Ok(address) } else { Err(format!("the domain {domain} is not in mail.allowed_domains")) }
    }

    /// Only a refusal of the recipient or of the content is final. Any other failure concerns all mails, and is retried.
    pub async fn send(&self, mail: Mail) -> Result<(), HookError> {
        let to = self.recipient(&mail.to).map_err(HookError::Failed)?;
        let message = Message::builder()
            .from(self.from.clone())
            .to(to.clone().into())
            .subject(mail.subject)
            .message_id(Some(format!("<{}@{}>", mail.id, self.from.email.domain())))
            .raw_header(HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".into()))
            .header(ContentType::TEXT_PLAIN)
            .body(mail.body)
            .map_err(|error| HookError::Failed(error.to_string()))?;

        let mut connection = self.connect().await?;
        let sent = async {
            self.log_in(&mut connection).await?;
            self.transfer(&mut connection, to, &message.formatted()).await
        };
        let sent = sent.await;

        let _ = timeout(QUIT_TIMEOUT, connection.abort()).await;
        sent
    }

    async fn connect(&self) -> Result<AsyncSmtpConnection, HookError> {
        let connecting = async {
            let own_name = self.own_name().await;
            let implicit = self.tls.clone().filter(|_| self.section.tls == MailTls::Implicit);
            let server = (self.host.as_str(), self.port);
            let mut connection =
                AsyncSmtpConnection::connect_tokio1(server, Some(CONNECT_TIMEOUT), &own_name, implicit, None).await?;

            if let Some(tls) = self.tls.clone().filter(|_| self.section.tls == MailTls::Starttls) {
                connection.starttls(tls, &own_name).await?;
            }
            Ok(connection)
        };
        within(COMMAND_TIMEOUT, connecting).await?.map_err(|error| not_taken(&error))
    }

    /// Returns the name for EHLO. A host without a full name gives its address (RFC 5321, section 4.1.4).
    async fn own_name(&self) -> ClientId {
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        if !self.section.helo_name.is_empty() {
            return ClientId::Domain(self.section.helo_name.clone());
        }
        if host.contains('.') {
            return ClientId::Domain(host);
        }

        match self.own_address().await {
            Some(IpAddr::V4(address)) => ClientId::Ipv4(address),
            Some(IpAddr::V6(address)) => ClientId::Ipv6(address),
            None => ClientId::default(),
        }
    }

    /// Returns this host's address on the route to the server. Connecting a UDP socket sends nothing.
    async fn own_address(&self) -> Option<IpAddr> {
        let server = tokio::net::lookup_host((self.host.as_str(), self.port)).await.ok()?.next()?;
        let socket = UdpSocket::bind(if server.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).await.ok()?;
        socket.connect(server).await.ok()?;
        Some(socket.local_addr().ok()?.ip())
    }

    async fn log_in(&self, connection: &mut AsyncSmtpConnection) -> Result<(), HookError> {
        let Some(credentials) = &self.credentials else { return Ok(()) };
        let mut refused = self.refused_login.lock().await;
        if let Some((_, reason)) = refused.as_ref().filter(|(at, _)| at.elapsed() < LOGIN_PAUSE) {
            return Err(HookError::Unreachable(reason.clone()));
        }

        match within(COMMAND_TIMEOUT, connection.auth(DEFAULT_MECHANISMS, credentials)).await? {
            Ok(_) => Ok(()),
            Err(error) if error.is_permanent() => {
                let reason = format!("the mail server refused the login: {error}");
                *refused = Some((Instant::now(), reason.clone()));
                Err(HookError::Unreachable(reason))
            }
            Err(error) => Err(not_taken(&error)),
        }
    }

    async fn transfer(&self, connection: &mut AsyncSmtpConnection, to: Address, data: &[u8]) -> Result<(), HookError> {
        let mut options = Vec::new();
        if !to.to_string().is_ascii() || !self.from.email.to_string().is_ascii() {
            if !connection.server_info().supports_feature(Extension::SmtpUtfEight) {
                return Err(HookError::Failed("the mail server takes only addresses in ASCII".into()));
            }
            options.push(MailParameter::SmtpUtfEight);
        }

        let sender = commands::Mail::new(Some(self.from.email.clone()), options);
        within(COMMAND_TIMEOUT, connection.command(sender)).await?.map_err(|error| not_taken(&error))?;

        let recipient = commands::Rcpt::new(to, Vec::new());
        within(COMMAND_TIMEOUT, connection.command(recipient)).await?.map_err(|error| refused(&error))?;
        within(COMMAND_TIMEOUT, connection.command(commands::Data)).await?.map_err(|error| refused(&error))?;

        match timeout(DATA_TIMEOUT, connection.message(data)).await {
            Ok(Ok(answer)) if answer.has_code(250) => Ok(()),
            Ok(Err(error)) if error.is_permanent() || error.is_transient() => Err(refused(&error)),
            Ok(Ok(answer)) => Err(HookError::Unconfirmed(format!("the mail server answered {}", answer.code()))),
            Ok(Err(error)) => Err(HookError::Unconfirmed(format!("the mail server did not confirm it: {error}"))),
            Err(_) => {
                Err(HookError::Unconfirmed(format!("the mail server did not confirm it within {DATA_TIMEOUT:?}")))
            }
        }
    }
}

async fn within<T>(
    limit: Duration,
    step: impl Future<Output = Result<T, Error>>,
) -> Result<Result<T, Error>, HookError> {
    let late = |_| HookError::Unreachable(format!("the mail server did not answer within {limit:?}"));
    timeout(limit, step).await.map_err(late)
}

fn not_taken(error: &Error) -> HookError {
    HookError::Unreachable(format!("the mail server did not take it: {error}"))
}

fn refused(error: &Error) -> HookError {
    if error.is_permanent() {
        HookError::Failed(format!("the mail server refused it: {error}"))
    } else {
        not_taken(error)
    }
}

/// Returns the TLS settings. rustls refuses a server whose own certificate is marked as a CA, even if `ca_file` has it.
fn trust(section: &MailSection, host: &str) -> Result<TlsParameters> {
    let mut tls = TlsParameters::builder(host.to_owned());
    if let Some(file) = &section.ca_file {
        let pem = crate::pem_files::read("ca_file", file)?;
        anyhow::ensure!(pem.contains("BEGIN CERTIFICATE"), "ca_file: it holds no PEM certificate");
        let roots = Certificate::from_pem(pem.as_bytes()).context("ca_file")?;
        tls = tls.certificate_store(CertificateStore::None).add_root_certificate(roots);
    }
    tls.build_rustls().context("ca_file")
}
