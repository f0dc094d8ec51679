//! Single sign-on by OpenID Connect, for the console and the portal (protocol section 27).
//!
//! This crate finds out who a person is. The site decides whom that person may log in as. A node keeps nothing about a
//! login in progress, so any node can finish it. Start at `site.rs`.

mod attempt;
mod claims;
mod id_token;
mod provider;
mod refusal;
mod settings;
mod site;
mod transport;

pub use self::attempt::Attempt;
pub use self::refusal::{Cause, Refusal};
pub use self::settings::{AdminRule, Settings, is_secure_url};
pub use self::site::{CALLBACK_PATH, START_PATH, SignOn, SignedOn};
pub use self::transport::Transport;
