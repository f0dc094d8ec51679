//! Checks of the workspace's structure and documentation.

#![allow(clippy::unwrap_used)]

mod gate;
mod generated;
mod log_lines;
mod metrics;
mod pages;
mod tidy;
