//! Tests of the encryption layer over a real folder.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

mod encrypted;
