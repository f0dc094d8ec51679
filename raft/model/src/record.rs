//! The records of the replicated state.
//!
//! Fields have the names that operators know, such as `username`, `max_sessions` and `quota_size`.

pub mod account;
mod action;
mod activity;
pub mod admin;
pub mod answered;
pub(crate) mod change;
mod credited;
mod file_event;
pub mod group;
mod moves;
pub mod named;
pub mod node;
pub mod session;
pub mod settings;
mod source;
mod uploads;
pub mod user;
mod user_fields;

pub use account::*;
pub use action::*;
pub use activity::*;
pub use admin::*;
pub use answered::*;
pub use change::FieldChange;
pub use credited::*;
pub use file_event::*;
pub use group::*;
pub use moves::*;
pub use named::*;
pub use node::*;
pub use session::*;
pub use settings::*;
pub use source::*;
pub use uploads::*;
pub use user::*;
