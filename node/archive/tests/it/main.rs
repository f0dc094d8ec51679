//! Tests of the archive through its public API, with real files and the real state machine.
#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod appends;
mod damage;
mod deliveries;
mod filter;
mod life;
mod log;
mod node;
mod past_user;
mod retention;
mod search;
