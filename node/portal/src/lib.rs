//! The portal: partners' files in a browser and over HTTPS. It is a front end of the session core.
//!
//! `client.rs` serves a socket, `routes.rs` takes each request to its handler, and `access.rs` finds out who asks. No
//! handler checks a permission for a path: the session does.

mod access;
mod brand;
mod call;
mod client;
mod conditions;
mod failure;
mod files;
mod folders;
mod forwarding;
mod guest;
mod links;
mod listing;
mod pages;
mod path;
mod routes;
mod server;
mod sessions;
mod sftpgo;
mod transfer;
mod tree;

pub use brand::{Accent, Brand, Logo, LogoError, NoColour};
pub use server::{BindError, Config, PortalServer};
