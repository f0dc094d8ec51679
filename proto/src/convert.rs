//! Conversions between the model's records and gRPC messages. Validation belongs to the service layer.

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
