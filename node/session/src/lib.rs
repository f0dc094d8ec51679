//! The session core under every front end. It handles logins, permissions, quota, lease checks and file operations.
//!
//! The modules form layers, and each uses only those above it in this list:
//!
//! - `text` and [`files`]: the interface that front ends call, and clients' paths;
//! - [`login_monitor`], [`connection`] and [`credentials`]: a client before its login;
//! - `storages`, [`ledger`], [`rules`] and [`events`]: what a node knows and counts for all users;
//! - [`session`]: one user's work, with its mounts, open files and verbs;
//! - [`core`]: a node's sessions, and [`login`], which admits them;
//! - [`jobs`]: the work that no client waits for.

pub mod connection;
pub mod core;
pub mod credentials;
pub mod events;
pub mod files;
pub mod jobs;
pub mod ledger;
pub mod login;
pub mod login_monitor;
pub mod rules;
pub mod session;
mod storages;
mod text;

pub use connection::clients::{Client, Habit};
pub use connection::gate::{EndReason, Gate};
pub use connection::{Connection, Protocol};
pub use core::Core;
pub use core::home_folders::FolderReport;
pub use credentials::Credential;
pub use files::path::VPath;
pub use files::*;
pub use flotilla_model::Direction;
pub use login::{AdmittedSession, AuthOutcome};
pub use login_monitor::{LoginMonitor, RefusalCause, RefusalReason};
pub use session::bandwidth::{Bandwidth, SharedRate};
pub use session::services::{CoreConfig, StoragePaths};
pub use session::verb::UploadPlan;
pub use session::{ChannelId, ChannelRefused, RequestSource, Session};
pub use storages::own::UserStorageFactory;
pub use storages::{HomeStorage, StorageStatus, Storages};
