//! Conversions between the state machine's records and gRPC messages. They do not validate, which is the `api` crate's
//! job.

mod quota;
mod record;
mod rules;
mod session;
mod token;
mod user;

pub use quota::{folder_scan, quota};
pub use record::{admin, folder, group, role};
pub use rules::{mount, mount_from, rules, rules_from, with_folder_quota};
pub use session::{handshake, session};
pub use token::token;
pub use user::{filters_from, user};
