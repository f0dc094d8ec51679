//! What all transfers share: their preconditions, and the watch on the control connection while data flows.

use std::sync::Arc;

use flotilla_session::OpenFile;
use tokio::time::{Instant, sleep};

use super::channel::Channel;
use super::client::Client;
use super::{CLIENT_LEFT, Control, IDLE_CHECK_INTERVAL, beside, is_idle};
use crate::command::argument;
use crate::data::{Abort, Pending};
use crate::reply::{Outcome, Reply, require};
use crate::shared::ServerState;
use flotilla_net::stream::Meter;

pub(super) const EARLY_QUIT: &str = "the client sent QUIT before the reply";
/// The maximum number of commands that are read ahead during a transfer.
const MAX_WAITING: usize = 64;

/// What REST and ALLO have said about the next transfer.
#[derive(Default)]
pub(super) struct Announced {
    pub offset: u64,
    pub size: Option<u64>,
}

impl Announced {
    pub fn restart(&mut self, text: &[u8]) -> Outcome {
        self.offset = byte_count(text)?;
        Ok(Reply::new(350, format!("the next transfer begins at byte {}", self.offset)))
    }

    pub fn allocate(&mut self, text: &[u8]) -> Outcome {
        self.size = Some(byte_count(argument::split_word(text).0)?);
        Ok(Reply::new(200, "OK"))
    }
}

fn byte_count(text: &[u8]) -> Outcome<u64> {
    argument::size(text).ok_or_else(|| Reply::new(501, "a number of bytes is needed"))
}

/// The events on the control connection that abort a transfer. Each variant includes those before it.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum AbortOn {
    Abor,
    HangUp,
    Quit,
}

impl<'a> Client<'a, '_> {
    /// Checks that a transfer may begin. REST and ALLO hold for one transfer command, even if that is refused.
    pub fn prepare_transfer(&mut self) -> Outcome<Announced> {
        let announced = std::mem::take(&mut self.announced);
        let is_protected = self.control.protects_data || !self.control.requires_tls();
        require(is_protected, 521, "data connections must use TLS: send PROT P")?;
        self.control.connection.login.note_data_tls(self.control.protects_data);
        self.endpoint.as_ref().map(|_| announced).ok_or_else(no_endpoint)
    }

    /// Sends the preliminary reply, and runs `work` while it serves ABOR, STAT and NOOP.
    pub async fn transfer<F: Future<Output = Outcome<()>>>(
        &mut self,
        remark: impl AsRef<[u8]>,
        abort_on: AbortOn,
        work: impl FnOnce(Pending<'a>) -> F,
    ) -> Outcome<()> {
        let Control { shared, connection, .. } = *self.control;
        let (abort, endpoint) = (Arc::<Abort>::default(), self.endpoint.take().ok_or_else(no_endpoint)?);
        let strangers = endpoint.strangers();
        let pending = Pending {
            endpoint,
            tls: self.control.tls.clone().filter(|_| self.control.protects_data),
            requires_reuse: self.requires_tls_reuse(),
            config: &shared.config,
            connection,
            meter: Arc::clone(&self.meter),
            abort: Arc::clone(&abort),
        };
        self.control.channel.queue(&Reply::new(150, remark));
        let watch = async {
            let why = tokio::select! {
                why = interruption(&mut self.control.channel, abort_on, &self.meter) => why,
                () = stall(shared, &self.meter) => "no data has moved for too long",
                _ = connection.gate().closed() => "the session has ended",
            };
            abort.set(why);
            if why == CLIENT_LEFT {
                // The client's next login must wait for this session's slot, and for its kept upload.
                self.session.finish(CLIENT_LEFT);
                self.control.channel.waiting.retain(|next| next.as_ref().is_err_and(|reply| reply.is_last));
            }
        };
        let mut ended = beside(watch, work(pending)).await;
        if let Err(reply) = &mut ended {
            let stranger = strangers.and_then(|strangers| strangers.last());
            let advice =
                |from| format!("a data connection from {from} was refused: the user's ftp_data_addresses can admit it");
            reply.advice = stranger.map(advice).or(reply.advice.take());
            let (advice, reply) = (reply.advice.as_deref(), String::from_utf8_lossy(reply.bytes.trim_ascii()));
            tracing::info!(sender = "ftp", %reply, advice, "FTP transfer failed");
        }
        ended
    }
}

/// Closes the file of a transfer that has succeeded, and abandons any other.
pub(super) async fn end(file: &dyn OpenFile, transferred: Outcome<()>) -> Outcome {
    match &transferred {
        Ok(()) => file.close().await?,
        Err(reply) => {
            file.note_interruption(&reply.reason());
            file.abandon().await;
        }
    }
    transferred.map(|()| Reply::new(226, "transfer complete"))
}

fn no_endpoint() -> Reply {
    Reply::new(425, "send EPSV or PASV first")
}

/// Reads commands until one aborts the transfer, and returns the reason. All but STAT and NOOP wait for their turn.
async fn interruption(channel: &mut Channel, abort_on: AbortOn, meter: &Meter) -> &'static str {
    let moved_before = meter.moved();
    let _ = channel.flush().await;
    loop {
        match channel.waiting.back() {
            Some(Ok(command)) if command.verb == "ABOR" => return "the client sent ABOR",
            Some(Ok(command)) if command.verb == "QUIT" && abort_on == AbortOn::Quit => {
                return EARLY_QUIT;
            }
            Some(Err(reply)) if reply.is_last && abort_on >= AbortOn::HangUp => return CLIENT_LEFT,
            Some(Err(reply)) if reply.is_last => return std::future::pending().await,
            _ if channel.waiting.len() >= MAX_WAITING => break,
            _ => {}
        }
        match (channel.receive().await, channel.waiting.is_empty()) {
            (Ok(command), true) if command.verb == "NOOP" => channel.queue(&Reply::new(200, "OK")),
            (Ok(command), true) if command.verb == "STAT" && command.argument.is_empty() => {
                channel.queue(&Reply::new(213, format!("{} bytes transferred so far", meter.moved() - moved_before)));
            }
            (next, _) => channel.waiting.push_back(next),
        }
    }
    // An ABOR or a hang-up behind these commands would go unnoticed.
    "too many commands wait for its end"
}

/// Waits until no data has moved for as long as the idle timeout.
async fn stall(shared: &ServerState, meter: &Meter) {
    let (mut moved, mut active) = (meter.moved(), Instant::now());
    while !is_idle(shared, active) {
        sleep(IDLE_CHECK_INTERVAL).await;
        if meter.moved() != moved {
            (moved, active) = (meter.moved(), Instant::now());
        }
    }
}
