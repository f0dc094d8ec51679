//! Reads a connection's TCP state from the kernel, and triggers TCP keepalive probes. The client's kernel acknowledges
//! a probe even if the client program is not reading.

use std::time::Duration;

use nix::sys::socket::getsockopt;
use nix::{getsockopt_impl, libc, sockopt_impl};
use rustix::net::sockopt::set_tcp_keepidle;
use tokio::net::TcpStream;

use crate::listener::KEEPALIVE_TIME;

/// The shortest keepalive idle time that the kernel accepts.
const MIN_KEEPALIVE_IDLE: Duration = Duration::from_secs(1);

/// A prefix of Linux's `struct tcp_info` (`uapi/linux/tcp.h`). The kernel fills as many bytes as requested, and has all
/// these fields since 4.6. They are all integers, so every bit pattern is valid.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct Info {
    state: u8,
    _congestion: [u8; 2],
    /// The number of TCP probes sent since the client's last acknowledgement.
    probes: u8,
    _options: [u8; 4],
    _sizes: [u32; 4],
    /// The number of unacknowledged segments.
    unacked: u32,
    _losses: [u32; 4],
    /// The time since data was last sent. This field and the next three are in milliseconds.
    last_data_sent: u32,
    _last_ack_sent: u32,
    last_data_recv: u32,
    last_ack_recv: u32,
    _path: [u32; 11],
    _totals: [u64; 4],
    _segments: [u32; 2],
    /// The number of bytes that wait for the client's window.
    notsent_bytes: u32,
    _min_rtt: u32,
}

sockopt_impl!(TcpInfo, GetOnly, libc::IPPROTO_TCP, libc::TCP_INFO, Info);

/// A snapshot of a connection's TCP state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TcpStatus {
    /// The time since data or an acknowledgement last arrived.
    pub silence: Duration,
    /// Whether the kernel is waiting for an acknowledgement.
    pub awaits_ack: bool,
    /// The number of written bytes that have not been sent yet.
    pub unsent_bytes: u32,
    /// The time since data was last sent, if the client's window is closed and more data waits.
    pub stalled: Option<Duration>,
}

/// Returns the TCP state, or `None` if the connection has ended.
pub(super) fn tcp_status(tcp: &TcpStream) -> Option<TcpStatus> {
    let info = getsockopt(tcp, TcpInfo).ok()?;
    let ago = |ms: u32| Duration::from_millis(ms.into());
    let shut = info.notsent_bytes > 0 && info.unacked == 0;
    Some(TcpStatus {
        silence: ago(info.last_data_recv.min(info.last_ack_recv)),
        // A live client with a closed window may have one probe in flight.
        awaits_ack: info.unacked > 0 || info.probes > 1,
        unsent_bytes: info.notsent_bytes,
        stalled: shut.then(|| ago(info.last_data_sent)),
    })
}

/// Returns whether the client has closed or reset its side, even if the server has not read that far yet.
pub(super) fn has_client_closed(tcp: &TcpStream) -> bool {
    const ESTABLISHED: u8 = 1;
    getsockopt(tcp, TcpInfo).is_ok_and(|info| info.state != ESTABLISHED)
}

/// Makes the kernel send a keepalive probe now, if the client has been silent for a second.
///
/// The probe carries no data for the client's program to read. Data in flight acts as a probe too. An error is ignored,
/// because it means that the connection has ended.
pub(super) fn probe(tcp: &TcpStream) {
    let _ = set_tcp_keepidle(tcp, MIN_KEEPALIVE_IDLE);
}

/// Restores the usual keepalive idle time.
pub(super) fn stop_probing(tcp: &TcpStream) {
    let _ = set_tcp_keepidle(tcp, KEEPALIVE_TIME);
}
