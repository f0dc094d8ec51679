//! The life of a control connection: its login, its commands and its end.
//!
//! One task serves a client. It runs the commands in order, and watches the control connection during a transfer.

mod channel;
mod client;
mod download;
mod endpoint;
mod entries;
mod files;
mod list;
mod login;
mod options;
mod quirks;
mod transfer;
mod upload;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use flotilla_net::GatedSocket;
use flotilla_net::penalties::Offence;
use flotilla_net::startups::StartupPermit;
use flotilla_session::{Connection, EndReason, Session};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until};

use self::channel::Channel;
use self::client::Client;
use crate::command::Command;
use crate::config::Listen;
use crate::listing::Facts;
use crate::reply::{Outcome, Reply};
use crate::shared::ServerState;
use crate::tls::DataTls;

/// The time without a command after which a draining node closes a connection. A busy client starts its next file
/// sooner.
const DRAIN_IDLE_TIME: Duration = Duration::from_secs(2);
/// The interval at which the idle timeout is checked. A reload can change that timeout.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The reason in the record of a session that its client has ended.
const CLIENT_LEFT: &str = "connection closed";

/// The state of a control connection that exists before the login too.
struct Control<'a> {
    shared: &'a ServerState,
    listen: &'a Listen,
    connection: &'a Arc<Connection>,
    channel: Channel,
    /// The TLS settings for data connections, once the control connection uses TLS.
    tls: Option<DataTls>,
    /// Whether data connections use TLS.
    protects_data: bool,
    facts: Facts,
    /// Whether the last TYPE asked for ASCII mode.
    is_ascii: Option<bool>,
    /// The end of the last command other than NOOP.
    active: Instant,
    /// The reason why the server closes the connection in order, if it does.
    end_reason: Option<EndReason>,
}

/// Serves a connection until it ends. Returns the reason to penalize the client's address, if there is one.
pub(crate) async fn serve(
    shared: &Arc<ServerState>,
    listen: &Listen,
    tcp: TcpStream,
    first: Vec<u8>,
    connection: &Arc<Connection>,
    permit: StartupPermit,
    login_deadline: Instant,
) -> Option<Offence> {
    // Clients send a part of ABOR as urgent data.
    let _ = socket2::SockRef::from(&tcp).set_out_of_band_inline(true);
    let socket = GatedSocket::new(tcp, Arc::clone(connection));
    socket.use_for_liveness();
    let control = Control {
        shared,
        listen,
        connection,
        channel: Channel::new(&socket, &first),
        tls: None,
        protects_data: false,
        facts: Facts::ALL,
        is_ascii: None,
        active: Instant::now(),
        end_reason: None,
    };
    control.run(permit, login_deadline).await
}

/// Runs `work` to its end, with `side` beside it. `side` is always polled first, and may be dropped unfinished.
async fn beside<T>(side: impl Future<Output = ()>, work: impl Future<Output = T>) -> T {
    let side = async {
        side.await;
        std::future::pending::<Infallible>().await
    };
    tokio::select! {
        biased;
        never = side => match never {},
        done = work => done,
    }
}

impl Control<'_> {
    async fn run(mut self, permit: StartupPermit, login_deadline: Instant) -> Option<Offence> {
        let (login, offence) = Box::pin(self.log_in(login_deadline)).await;
        match login {
            Ok(admitted) => {
                drop(permit);
                Box::pin(self.run_session(admitted.session())).await;
            }
            Err(refusal) => self.channel.close(refusal).await,
        }
        offence
    }

    async fn run_session(mut self, session: &Arc<Session>) {
        tracing::Span::current()
            .record("connection_id", tracing::field::display(session.id()))
            .record("username", session.username().as_str());
        // The open channel keeps the session's end from resetting the connection before the last reply.
        if let Err(refused) = session.open_channel().await {
            return self.channel.close(Reply::new(421, refused.0)).await;
        }
        let finish_at_cut = async { session.finish(&session.connection().gate().closed().await.to_string()) };
        let last = beside(finish_at_cut, Client::new(&mut self, session).run()).await;
        if let Err(reason) = self.connection.gate().check() {
            self.connection.gate().cut(reason);
        }
        // The session ends before the reply to QUIT, so the client's next login waits for the slot.
        session.finish(&self.end_reason.map_or(CLIENT_LEFT.to_owned(), |reason| reason.to_string()));
        self.channel.close(last).await;
        session.close_channel();
    }

    /// Sends the queued replies, and waits for the next command.
    async fn next_command(&mut self) -> Outcome<Command> {
        let drained = async {
            self.shared.drain.cancelled().await;
            sleep_until(self.active + DRAIN_IDLE_TIME).await;
        };
        let idle = async {
            while !is_idle(self.shared, self.active) {
                tokio::time::sleep(IDLE_CHECK_INTERVAL).await;
            }
        };
        let reason = tokio::select! {
            biased;
            () = drained => EndReason::Drained,
            () = idle => EndReason::Idle,
            next = self.channel.next() => return next,
        };
        Err(Reply::new(421, self.end_reason.insert(reason).to_string()))
    }
}

/// Returns whether the idle timeout has passed since `active`.
fn is_idle(shared: &ServerState, active: Instant) -> bool {
    let limit = shared.admission.idle();
    !limit.is_zero() && active.elapsed() >= limit
}
