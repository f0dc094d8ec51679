//! Tests of the session core through its public API.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod between;
mod cuts;
mod evasion;
mod events;
mod fleet;
mod ghosts;
mod house;
mod journal;
mod ledger;
mod logins;
mod quota;
mod refused;
mod rights;
mod rights_kept;
mod rights_names;
mod scans;
mod scans_nodes;
mod shortage;
mod slots;
mod stalling;
mod storages;
mod support;
mod troubled;
mod uploads;
mod visits;
