//! Who is calling: admins' logins, tokens, API keys and one-time codes, and what each caller may see.

pub mod api_keys;
pub mod browser;
pub(crate) mod identity;
pub(super) mod local_logins;
mod own_password;
pub mod sign_on;
pub(super) mod throttle;
pub mod tokens;
pub mod totp;
pub mod visibility;
