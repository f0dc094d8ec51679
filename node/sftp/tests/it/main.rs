//! Black-box tests of the engine, with raw packets and with third-party clients.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod answers;
mod back_pressure;
mod client;
mod codec;
mod directory;
mod failures;
mod fixtures;
mod fuzz;
mod openssh;
mod order;
mod protocol;
