//! Sends plain-text mail through the configured SMTP server, over a new connection each time.

use std::time::Duration;

use anyhow::{Context, Result};
use flotilla_auth::secret_file;
use flotilla_session::events::actions::HookError;
use lettre::message::Mailbox;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{Address, AsyncSmtpTransport, AsyncTransport, Message, Tokio1Executor};

use crate::config::{MailSection, MailTls};

const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Mailer {
    pub section: MailSection,
    from: Mailbox,
    transport: AsyncSmtpTransport<Tokio1Executor>,
}

impl std::fmt::Debug for Mailer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Mailer").finish_non_exhaustive()
    }
}

impl Mailer {
    pub fn new(section: &MailSection) -> Result<Mailer> {
        let ((host, port), from) =
            (section.host_and_port().context("server")?, section.from.parse::<Mailbox>().context("from")?);
        let tls = match section.tls {
            MailTls::Starttls => Tls::Required(trust(section, &host)?),
            MailTls::Implicit => Tls::Wrapper(trust(section, &host)?),
            MailTls::None => Tls::None,
        };
        let own_name = ClientId::Domain(from.email.domain().to_owned());
        let mut builder =
            AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(host).port(port).tls(tls).hello_name(own_name);
        if let Some(file) = &section.password_file {
            let password = secret_file::read("password_file", file)?.trim_end_matches(['\r', '\n']).to_owned();
            builder = builder.credentials(Credentials::new(section.username.clone(), password));
        }
        Ok(Mailer { section: section.clone(), from, transport: builder.build() })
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

    pub async fn send(&self, to: &str, subject: &str, body: String) -> Result<(), HookError> {
        let message = Message::builder()
            .from(self.from.clone())
            .to(self.recipient(to).map_err(HookError::Failed)?.into())
            .subject(subject)
            .message_id(Some(format!("<{}@{}>", uuid::Uuid::now_v7(), self.from.email.domain())))
            .raw_header(HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".into()))
            .header(ContentType::TEXT_PLAIN)
            .body(body)
            .map_err(|error| HookError::Failed(error.to_string()))?;
        match tokio::time::timeout(TIMEOUT, self.transport.send(message)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(error)) if error.is_permanent() => {
                Err(HookError::Failed(format!("the mail server refused it: {error}")))
            }
            Ok(Err(error)) => Err(HookError::Unreachable(format!("the mail server did not take it: {error}"))),
            Err(_) => Err(HookError::Unreachable(format!("the mail server did not answer within {TIMEOUT:?}"))),
        }
    }
}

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
