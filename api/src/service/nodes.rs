//! The cluster itself: its members, keys, storages, backups and monitoring.

pub mod backups;
pub mod cluster;
mod floor;
pub(super) mod host_keys;
pub mod join_settings;
pub mod membership;
pub mod monitor;
mod storages;
pub mod summary;
pub mod vault;
