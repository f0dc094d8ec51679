//! The network code that does not depend on a file transfer protocol.
//!
//! A server binds a [`listener`] and runs the [`accept`] loop on it. For each new connection, the node's [`Admission`]
//! reads the [`proxy`] header, and checks the banned addresses ([`penalties`]) and the limits on unfinished logins
//! ([`startups`]). The server then writes only through a [`GatedSocket`], and ends by a [`Shutdown`].

pub mod accept;
mod admission;
pub mod listener;
mod liveness;
pub mod penalties;
pub mod proxy;
mod refusal;
mod shared_bans;
mod shutdown;
mod socket;
pub mod startups;
pub mod stream;
mod tcp_info;
mod telemetry;
pub mod throttle;
pub mod trusted_proxies;

pub use admission::{Admission, AdmissionConfig, Arrival, OpenConnection, Peer, ReloadableConfig};
pub use refusal::Refusal;
pub use shutdown::Shutdown;
pub use socket::GatedSocket;
pub use tcp_info::TcpStatus;
