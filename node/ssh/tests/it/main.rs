//! Tests of the SSH server over real sockets, with OpenSSH's and russh's clients, real files and a one-node cluster.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod algorithms;
#[allow(dead_code, reason = "the session core's tests use the rest")]
#[path = "../../../session/tests/it/between.rs"]
mod between;
mod channels;
mod client;
mod containment;
mod cuts;
mod limits;
mod liveness;
mod login;
mod machine;
mod openssh;
mod penalties;
mod proxy;
mod refused;
mod slow;
#[path = "../../../session/tests/it/support.rs"]
mod support;
mod transfer;
mod world;
