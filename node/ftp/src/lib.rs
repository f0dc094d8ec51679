//! The FTP and FTPS server (RFC 959, 2428, 3659 and 4217), a front end of the session core.

mod command;
mod config;
mod control;
mod data;
mod line_ends;
mod listing;
mod passive;
mod relay;
mod reply;
mod server;
mod shared;
mod tls;

pub use config::{Config, Listen, RelayConfig, TlsMode, UploadEnd};
pub use server::{Error, FtpServer};
