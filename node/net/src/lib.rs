//! The network code that does not depend on a file transfer protocol.
//!
//! A server binds a [`listener`] and runs the [`accept`] loop on it. For each new connection it reads the [`proxy`]
//! header, and checks the banned addresses ([`penalties`]) and the limits on unfinished logins ([`startups`]). It then
//! writes only through a [`GatedSocket`].

pub mod accept;
pub mod listener;
mod liveness;
pub mod penalties;
pub mod proxy;
mod socket;
pub mod startups;
mod tcp_info;
pub mod throttle;

pub use socket::GatedSocket;
pub use tcp_info::TcpStatus;
