//! The wall clock.

/// Returns this node's wall-clock time in ms since 1970. It is good enough for expiry dates, because the cluster's
/// safety does not depend on them.
pub fn wall_ms() -> u64 {
    std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).map_or(0, |d| d.as_millis() as u64)
}
