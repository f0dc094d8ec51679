//! Puts a channel's replies into request order, regardless of when they complete.
//!
//! draft-ietf-secsh-filexfer-02 section 6.1 allows any order, but OpenSSH's server never reorders, and clients rely on
//! that. paramiko's `put` expects the next reply to belong to its oldest WRITE, and hangs on any other.
//!
//! The oldest request gets memory for its reply even when later replies hold the whole budget. The channel would
//! deadlock otherwise.

use std::collections::VecDeque;

use bytes::Bytes;

use super::schedule::ReplyMemory;

pub(super) struct Reply {
    pub bytes: Bytes,
    pub memory: Option<ReplyMemory>,
}

/// The requests that have no reply yet, or whose reply waits for an earlier one.
#[derive(Default)]
pub(super) struct ReorderBuffer {
    /// The sequence number of the oldest request in this buffer.
    first: u64,
    answers: VecDeque<Option<Reply>>,
}

impl ReorderBuffer {
    /// Adds a new request and returns its sequence number.
    pub fn push_request(&mut self) -> u64 {
        self.answers.push_back(None);
        self.first + self.answers.len() as u64 - 1
    }

    pub fn len(&self) -> usize {
        self.answers.len()
    }

    /// Returns the sequence number of the request whose reply must be sent next.
    pub fn first(&self) -> u64 {
        self.first
    }

    pub fn answer(&mut self, sequence: u64, reply: Reply) {
        let index = sequence.checked_sub(self.first).and_then(|index| usize::try_from(index).ok());
        if let Some(answer) = index.and_then(|index| self.answers.get_mut(index)) {
            *answer = Some(reply);
        }
    }

    /// Removes and returns the oldest request's reply, if it is ready.
    pub fn pop_ready(&mut self) -> Option<Reply> {
        let reply = self.answers.pop_front_if(|answer| answer.is_some())??;
        self.first += 1;
        Some(reply)
    }

    /// Removes all requests, and returns the replies that were ready.
    pub fn drain(&mut self) -> impl Iterator<Item = Reply> {
        self.first += self.answers.len() as u64;
        std::mem::take(&mut self.answers).into_iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(number: u8) -> Reply {
        Reply { bytes: vec![number].into(), memory: None }
    }

    #[test]
    fn an_answer_leaves_when_all_before_it_have_left() {
        let mut buffer = ReorderBuffer::default();
        let places: Vec<u64> = (0..4).map(|_| buffer.push_request()).collect();
        let mut left = Vec::new();
        for (ready, so_far) in [(2, 0), (0, 1), (3, 1), (1, 4)] {
            buffer.answer(places[ready], reply(ready as u8));
            left.extend(std::iter::from_fn(|| buffer.pop_ready()).map(|reply| reply.bytes[0]));
            assert_eq!(left.len(), so_far, "after {ready}");
        }
        assert_eq!(left, [0, 1, 2, 3]);
    }

    #[test]
    fn nothing_is_kept_for_a_line_that_was_disbanded() {
        let mut buffer = ReorderBuffer::default();
        let (first, second) = (buffer.push_request(), buffer.push_request());
        buffer.answer(second, reply(1));
        assert_eq!(buffer.drain().count(), 1);
        buffer.answer(first, reply(0));
        assert_eq!((buffer.len(), buffer.push_request()), (0, 2));
    }
}
