//! The russh callbacks of one connection. Each delegates to a submodule.
//!
//! A waiting callback blocks russh's session loop. So every wait has a deadline, and also ends if the connection is
//! closed by force.

mod channels;
mod data;
mod exec;
mod handshake;
mod host_keys;
mod keys;
mod login;
mod outlet;
mod peer;
mod prompts;
mod refuse;
mod running;
mod subsystem;
mod unavailable;

use flotilla_auth::Secret;
use flotilla_session::Credential;
use russh::client::GexParams;
use russh::kex::dh::groups::DhGroup;
use russh::keys::{Algorithm, Certificate};
use russh::server::{Auth, ChannelOpenHandle, Msg, PublicKeyOffer, Response, Session, VerifiedPublicKey};
use russh::{Channel, ChannelId, ChannelOpenFailure, Names, Pty};
use tracing::{Instrument, Span};

use channels::Channels;
use login::Login;
pub(crate) use peer::{AttemptOutcome, Peer};

use std::sync::Arc;

/// Why a connection ended, as far as russh or a callback knows.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandlerError {
    #[error("client left")]
    ClientLeft,
    #[error("{0}")]
    Unavailable(String),
    #[error("too many login attempts")]
    TooManyAttempts,
    #[error("user name changed between login attempts")]
    UserChanged,
    #[error("too many channels were asked for at once")]
    TooManyChannels,
    #[error("too many channels were opened, one after the other")]
    ChannelsExhausted,
    #[error("{0}")]
    Cut(String),
    #[error("session panicked")]
    Panicked,
    #[error("session did not end")]
    Stuck,
    #[error(transparent)]
    Ssh(russh::Error),
}

impl From<russh::Error> for HandlerError {
    fn from(error: russh::Error) -> Self {
        match error {
            russh::Error::Join(_) => HandlerError::Panicked,
            other => HandlerError::Ssh(other),
        }
    }
}

pub(crate) struct Handler {
    peer: Arc<Peer>,
    /// The configuration that the connection began with. It has the host keys.
    russh: Arc<russh::server::Config>,
    host_key_algorithm: Option<Algorithm>,
    has_proved_keys: bool,
    login: Login,
    channels: Channels,
}

impl Handler {
    pub(crate) fn new(peer: Arc<Peer>, russh: Arc<russh::server::Config>) -> Self {
        let (login, channels) = (Login::default(), Channels::default());
        Handler { peer, russh, host_key_algorithm: None, has_proved_keys: false, login, channels }
    }

    fn span(&self) -> Span {
        self.peer.span.clone()
    }
}

impl Drop for Handler {
    fn drop(&mut self) {
        self.span().in_scope(|| {
            self.channels.leave_all();
            // Finish the session before it is dropped, because a drop cannot record the reason.
            self.peer.finish();
        });
    }
}

impl russh::server::Handler for Handler {
    type Error = HandlerError;

    async fn lookup_dh_gex_group(&mut self, wanted: &GexParams) -> Result<Option<DhGroup>, HandlerError> {
        Ok(crate::policy::exchange_group(wanted))
    }

    fn negotiated(&mut self, names: &Names) {
        self.note_handshake(names);
    }

    async fn authentication_banner(&mut self) -> Result<Option<String>, HandlerError> {
        self.disconnect_if_unavailable().instrument(self.span()).await;
        let banner = &self.peer.shared.config.login_banner;
        Ok((!banner.is_empty()).then(|| banner.clone()))
    }

    async fn auth_none(&mut self, user: &str) -> Result<Auth, HandlerError> {
        self.login_none(user)
    }

    async fn auth_password(&mut self, user: &str, password: &[u8]) -> Result<Auth, HandlerError> {
        let span = self.span();
        self.login_secret(user, Credential::Password(Secret::new(password))).instrument(span).await
    }

    async fn auth_publickey_offered(&mut self, user: &str, offer: PublicKeyOffer<'_>) -> Result<Auth, HandlerError> {
        let span = self.span();
        self.login_key_offered(user, offer).instrument(span).await
    }

    fn auth_publickey_declined(&mut self, user: &str, reason: &str) {
        self.peer.shared.core.refuse_kind_of_key(&self.peer.connection, user, reason);
    }

    async fn auth_publickey(&mut self, user: &str, key: VerifiedPublicKey<'_>) -> Result<Auth, HandlerError> {
        let span = self.span();
        let key = self.usable_key(key.public_key, key.algorithm).ok();
        self.login_signed(user, key.map(Credential::PublicKey)).instrument(span).await
    }

    async fn auth_openssh_certificate(&mut self, user: &str, certificate: &Certificate) -> Result<Auth, HandlerError> {
        let span = self.span();
        self.login_signed(user, keys::usable_certificate(certificate)).instrument(span).await
    }

    async fn auth_keyboard_interactive<'a>(
        &'a mut self,
        user: &str,
        _: &str,
        response: Option<Response<'a>>,
    ) -> Result<Auth, HandlerError> {
        let (span, answer) = (self.span(), response.map(|mut answers| Secret::new(answers.next().unwrap_or_default())));
        self.login_interactive(user, answer).instrument(span).await
    }

    async fn auth_succeeded(&mut self, session: &mut Session) -> Result<(), HandlerError> {
        self.login_succeeded(session)
    }

    async fn global_request(
        &mut self,
        name: &str,
        data: &[u8],
        session: &mut Session,
    ) -> Result<Option<Vec<u8>>, HandlerError> {
        let (span, id) = (self.span(), session.session_id().to_vec());
        Ok(if name == host_keys::PROVE { self.prove_host_keys(data, &id).instrument(span).await } else { None })
    }

    async fn channel_open_session(
        &mut self,
        channel: Channel<Msg>,
        reply: ChannelOpenHandle,
        _: &mut Session,
    ) -> Result<(), HandlerError> {
        let span = self.span();
        self.open_channel(channel, reply).instrument(span).await
    }

    async fn channel_open_x11(
        &mut self,
        channel: Channel<Msg>,
        _: &str,
        _: u32,
        reply: ChannelOpenHandle,
        _: &mut Session,
    ) -> Result<(), HandlerError> {
        self.refuse_channel(channel, reply, ChannelOpenFailure::AdministrativelyProhibited).await
    }

    async fn channel_open_direct_tcpip(
        &mut self,
        channel: Channel<Msg>,
        _: &str,
        _: u32,
        _: &str,
        _: u32,
        reply: ChannelOpenHandle,
        _: &mut Session,
    ) -> Result<(), HandlerError> {
        self.refuse_channel(channel, reply, ChannelOpenFailure::AdministrativelyProhibited).await
    }

    async fn channel_open_forwarded_tcpip(
        &mut self,
        channel: Channel<Msg>,
        _: &str,
        _: u32,
        _: &str,
        _: u32,
        reply: ChannelOpenHandle,
        _: &mut Session,
    ) -> Result<(), HandlerError> {
        self.refuse_channel(channel, reply, ChannelOpenFailure::AdministrativelyProhibited).await
    }

    async fn channel_open_direct_streamlocal(
        &mut self,
        channel: Channel<Msg>,
        _: &str,
        reply: ChannelOpenHandle,
        _: &mut Session,
    ) -> Result<(), HandlerError> {
        self.refuse_channel(channel, reply, ChannelOpenFailure::AdministrativelyProhibited).await
    }

    async fn channel_close(&mut self, channel: ChannelId, _: &mut Session) -> Result<(), HandlerError> {
        let span = self.span();
        span.in_scope(|| self.channel_closed(channel));
        Ok(())
    }

    async fn channel_eof(&mut self, channel: ChannelId, session: &mut Session) -> Result<(), HandlerError> {
        let span = self.span();
        span.in_scope(|| self.channel_ended(channel, session))
    }

    async fn data(&mut self, channel: ChannelId, data: &[u8], session: &mut Session) -> Result<(), HandlerError> {
        let span = self.span();
        self.take_data(channel, data, session).instrument(span).await
    }

    async fn subsystem_request(
        &mut self,
        channel: ChannelId,
        name: &str,
        session: &mut Session,
    ) -> Result<(), HandlerError> {
        let span = self.span();
        span.in_scope(|| self.start_subsystem(channel, name, session))
    }

    async fn shell_request(&mut self, channel: ChannelId, session: &mut Session) -> Result<(), HandlerError> {
        let span = self.span();
        span.in_scope(|| self.refuse_command(channel, b"", session))
    }

    async fn exec_request(
        &mut self,
        channel: ChannelId,
        line: &[u8],
        session: &mut Session,
    ) -> Result<(), HandlerError> {
        let span = self.span();
        span.in_scope(|| self.start_command(channel, line, session))
    }

    async fn pty_request(
        &mut self,
        channel: ChannelId,
        _: &str,
        _: u32,
        _: u32,
        _: u32,
        _: u32,
        _: &[(Pty, u32)],
        session: &mut Session,
    ) -> Result<(), HandlerError> {
        // No terminal is made, but `ssh -tt` would end at a refusal.
        Ok(session.channel_success(channel)?)
    }

    async fn env_request(
        &mut self,
        channel: ChannelId,
        _: &str,
        _: &str,
        session: &mut Session,
    ) -> Result<(), HandlerError> {
        refuse::silently(channel, session)
    }

    async fn x11_request(
        &mut self,
        channel: ChannelId,
        _: bool,
        _: &str,
        _: &str,
        _: u32,
        session: &mut Session,
    ) -> Result<(), HandlerError> {
        refuse::silently(channel, session)
    }

    async fn window_change_request(
        &mut self,
        channel: ChannelId,
        _: u32,
        _: u32,
        _: u32,
        _: u32,
        session: &mut Session,
    ) -> Result<(), HandlerError> {
        refuse::silently(channel, session)
    }

    async fn signal(&mut self, channel: ChannelId, _: russh::Sig, session: &mut Session) -> Result<(), HandlerError> {
        refuse::silently(channel, session)
    }
}
