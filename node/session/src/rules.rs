//! Checks a user's permissions and rules (protocol section 20). It needs no session.

mod access_time;
pub mod guest;
mod operation;
pub mod patterns;
pub mod rights;
mod ruling;
pub(crate) mod shared_retention;
mod upload_mode;

use std::time::UNIX_EPOCH;

use flotilla_model::WallTime;

pub use self::access_time::{LocalTime, TimeZone};
pub use self::operation::Operation;
pub use self::ruling::{Ruling, Source};
pub use self::upload_mode::{DirectObstacle, UploadPlace};

pub fn wall_time() -> WallTime {
    WallTime(UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as u64))
}
