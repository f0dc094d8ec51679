//! The sender task, which sends replies in order. It is the only part of the engine that waits for output.

use std::sync::Arc;

use super::{Gone, line::Reply, shared::Shared};

/// Sends replies until none is left. It is spawned when a reply is ready and no sender is running.
pub(super) async fn run(shared: Arc<Shared>) {
    while let Some(Reply { bytes, room }) = next_reply(&shared) {
        let result = send(&shared, bytes).await;
        shared.change_and_tell(|state, _| {
            if let Some(room) = room {
                state.schedule.sent(room);
            }
            if result.is_err() {
                state.leave();
            }
        });
    }
}

fn next_reply(shared: &Arc<Shared>) -> Option<Reply> {
    shared.change_and_tell(|state, _| {
        let reply = state.replies.pop_front();
        state.is_sending = reply.is_some();
        reply
    })
}

async fn send(shared: &Shared, bytes: bytes::Bytes) -> Result<(), Gone> {
    let mut unheard = shared.unheard.subscribe();
    tokio::select! {
        biased;
        _ = unheard.wait_for(|unheard| *unheard) => Err(Gone),
        result = shared.out.send(bytes) => result,
    }
}
