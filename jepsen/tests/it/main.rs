//! End-to-end tests of the behaviour that `docs/` promises, against real processes.

#![allow(clippy::unwrap_used)]

mod administration;
mod backup;
mod bad_input;
mod balancer;
mod checkers;
mod clients;
mod clocks;
mod container;
mod data_disk;
mod demonstration;
mod evasion;
mod exhaustion;
mod faults;
mod freeze;
mod grpc;
mod history;
mod import;
mod life;
mod life_addresses;
mod life_drain;
mod life_join;
mod life_keys;
mod life_remove;
mod life_restart;
mod logs;
mod malformed;
mod manual;
mod mount_options;
mod openapi;
mod order;
mod protocol;
mod quota;
mod readiness;
mod refused;
mod revocation;
mod service;
mod sessions;
mod sftpgo_client;
mod shares;
mod slots;
mod snapshots;
mod storages;
mod terminal;
mod transfers;
