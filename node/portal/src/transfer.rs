//! Moves the bytes of files, for users and for guests.

pub mod digests;
pub mod download;
pub mod form;
mod headers;
pub mod upload;
pub mod zip;
mod zip_names;
