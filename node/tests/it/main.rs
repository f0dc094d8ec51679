//! Tests of the whole workspace's shape.

#![allow(clippy::unwrap_used)]

mod dependencies;
mod gate;
mod log_lines;
mod metrics;
mod pages;
mod tidy;
