//! What every request needs: its context, checks of its fields, paging, retries, and waits for other nodes.

pub mod checks;
pub(super) mod cuts;
pub mod download;
mod quorum;
pub mod request_context;
pub(super) mod retry;
pub mod rows;
