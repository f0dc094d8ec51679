//! Fault tests against real processes, and benchmarks against other servers. Nothing depends on this crate.

pub mod admin;
pub mod balancer;
pub mod certificate;
pub mod check;
pub mod client;
pub mod cluster;
pub mod content;
pub mod disk;
pub mod figures;
pub mod fleet;
pub mod history;
pub mod lab;
pub mod launch;
pub mod nemesis;
pub mod net;
pub mod probe;
pub mod report;
pub mod rest;
pub mod run;
pub mod selftest;
pub mod soak;
pub mod stall;
pub mod workload;
