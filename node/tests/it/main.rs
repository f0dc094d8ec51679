//! Checks of the workspace's structure, dependencies and documentation.

#![allow(clippy::unwrap_used)]

mod dependencies;
mod gate;
mod log_lines;
mod metrics;
mod pages;
mod tidy;
