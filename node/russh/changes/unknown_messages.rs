//! Answers an unknown message with UNIMPLEMENTED (RFC 4253, section 11.4). A client that probes for a feature waits for
//! that answer.
//!
//! This edit can go once russh's server sends UNIMPLEMENTED, with the packet's sequence number, for each message that
//! it does not know. Test in `jepsen/clients/test_packets.py`:
//! `test_an_unknown_message_is_answered_with_its_number_and_the_session_goes_on`.

use crate::Edit;

pub const EDITS: &[Edit] = &[Edit {
    file: "server/mod.rs",
    find: "    // A re-key starts only once the client is authenticated.",
    with: "    if matches!(pkt.buffer.first(), Some(0 | 8..=19 | 22..=29 | 54..=59 | 62..=79 | 83..=89 | 101..))
        && session.kex == SessionKexState::Idle
        && let Some(enc) = session.common.encrypted.as_mut()
    {
        push_packet!(enc.write, {
            enc.write.push(msg::UNIMPLEMENTED);
            // The counter is already that of the next packet.
            enc.write.extend_from_slice(&pkt.seqn.0.wrapping_sub(1).to_be_bytes());
        });
        return Ok(());
    }

$0",
}];
