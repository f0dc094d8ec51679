//! Conversions between the state machine's records and gRPC messages. They do not validate, which is the `api` crate's
//! job.

mod quota;
mod record;
mod session;
mod token;
mod user;

pub use quota::quota;
pub use record::{admin, folder, group, role};
pub use session::session;
pub use token::token;
pub use user::{filters_from, user};
