//! Decodes requests and encodes replies of SFTP version 3 (draft-ietf-secsh-filexfer-02). All input is untrusted. Names
//! are raw bytes and are never converted.

mod attributes;
mod frame;
mod long_name;
pub mod numbers;
mod parse;
mod read;
pub mod reply;
mod request;

pub use attributes::read_attributes;
pub use frame::{Assembler, Frame, FrameTooLong};
pub use long_name::long_name;
pub use parse::parse;
pub use request::{ChecksumRequest, ExtendedRequest, MalformedPacket, Request};

/// The maximum size of a packet without its length field, as in OpenSSH.
pub const MAX_PACKET: usize = 256 * 1024;
/// The bytes tolerated beyond [`MAX_PACKET`], for clients whose largest WRITE does not allow for its header.
pub const PACKET_SLACK: usize = 1024;
/// The largest READ served and the largest WRITE announced. As in OpenSSH, it leaves 1 KiB of a packet for the header.
pub const MAX_TRANSFER: usize = MAX_PACKET - 1024;
