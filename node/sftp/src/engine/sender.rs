//! The sender task, which sends replies in order. It is the only part of the engine that waits for output.

use std::sync::Arc;

use super::{ChannelClosed, reorder::Reply, shared::EngineCore};

/// Sends replies until none is left. It is spawned when a reply is ready and no sender is running.
pub(super) async fn run(shared: Arc<EngineCore>) {
    while let Some(Reply { bytes, memory }) = next_reply(&shared) {
        let result = send(&shared, bytes).await;
        shared.change_and_notify(|state, _| {
            if let Some(memory) = memory {
                state.schedule.sent(memory);
            }
            if result.is_err() {
                state.on_client_gone();
            }
        });
    }
}

fn next_reply(shared: &Arc<EngineCore>) -> Option<Reply> {
    shared.change_and_notify(|state, _| {
        let reply = state.replies.pop_front();
        state.is_sending = reply.is_some();
        reply
    })
}

async fn send(shared: &EngineCore, bytes: bytes::Bytes) -> Result<(), ChannelClosed> {
    let mut client_gone = shared.client_gone.subscribe();
    tokio::select! {
        biased;
        _ = client_gone.wait_for(|client_gone| *client_gone) => Err(ChannelClosed),
        result = shared.out.send(bytes) => result,
    }
}
