//! The admin API: a service layer with gRPC and REST adapters. One listener serves both, plus health and metrics.

pub mod access;
mod authorize;
pub mod backup;
pub mod clock;
pub mod error;
pub mod grpc;
pub mod human;
pub mod interface;
pub mod join_token;
mod json;
mod peer;
mod readiness;
mod requests;
pub mod rest;
pub mod server;
pub mod service;
pub mod sources;

pub use access::Verb;
pub use error::{ApiError, Code};
pub use flotilla_net::trusted_proxies::{AddressHeader, TrustedProxies};
pub use flotilla_session::Protocol;
pub use flotilla_session::rules::Ruling;
pub use json::shape::{folder_of_json, group_of_json};
pub use json::user::{rules_to_json, user_of_json};
pub use peer::CertificateName;
pub use readiness::Readiness;
pub use requests::{HTTPD, REQUESTS};
pub use rest::openapi;
pub use server::{ApiServer, Config, ServerCertificate, Tls, TlsError, TlsMaterial};
pub use service::nodes::join_settings::{JoinSettings, read_node_names};
pub use service::nodes::vault::{HostKeyChange, HostKeyView, ImportedHostKeys, PasswordMarker, Vault, VaultError};
pub use service::records::filesystem::{FilesystemError, Filesystems, WithSecret};
pub use service::{Caller, Service};

/// The name of a cluster's first admin token, and the default of `token reset`.
pub const FIRST_TOKEN: &str = "admin";

/// The name of the Unix socket in the data folder that serves the admin API without a token.
pub const LOCAL_SOCKET: &str = "admin.sock";
