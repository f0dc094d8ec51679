//! SFTP version 3 without SSH: the codec, the engine that turns packets into calls on a session's files, and an adapter
//! for byte streams.
//!
//! The engine runs inside the SSH session loop, so it never waits for output. Start reading at [`engine`].

pub mod checksum;
pub mod codec;
pub mod engine;
pub mod status;
pub mod stream;

pub use engine::{Budget, ChannelClosed, CloseReason, Config, Engine, FeedResult, InlineSink, ReplySink};
pub use stream::serve_stream;
