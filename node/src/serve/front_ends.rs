//! The servers that accept file transfer clients. They run and shut down as a group.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use anyhow::anyhow;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// The tasks of the servers that accept file transfer clients, each with the name of its protocol.
#[derive(Default)]
pub(super) struct FrontEnds {
    drain: CancellationToken,
    tasks: Vec<(&'static str, JoinHandle<()>)>,
}

impl FrontEnds {
    /// Returns a token that is cancelled when the servers must stop accepting connections.
    pub fn drain_token(&self) -> CancellationToken {
        self.drain.clone()
    }

    /// Runs a server. It must return once the drain has begun and its last connection has closed.
    pub fn spawn(&mut self, protocol: &'static str, server: impl Future<Output = ()> + Send + 'static) {
        self.tasks.push((protocol, tokio::spawn(server)));
    }

    /// Waits until any server exits, and returns an error that names it. Servers are expected to run until shutdown
    /// begins.
    pub async fn failure(&mut self) -> anyhow::Error {
        poll_fn(|cx| {
            for (index, (_, task)) in self.tasks.iter_mut().enumerate() {
                if let Poll::Ready(ended) = Pin::new(task).poll(cx) {
                    let (protocol, _) = self.tasks.remove(index);
                    return Poll::Ready(anyhow!("the {protocol} listener ended: {ended:?}"));
                }
            }
            Poll::Pending
        })
        .await
    }

    /// Makes all servers stop accepting connections.
    pub fn begin_drain(&self) {
        self.drain.cancel();
    }

    /// Waits until all servers have ended. The wait may be cancelled and repeated.
    pub async fn drained(&mut self) {
        while let Some((_, task)) = self.tasks.last_mut() {
            let _ = task.await;
            self.tasks.pop();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_failure_names_its_server_and_a_drain_waits_for_all_others() {
        let mut front_ends = FrontEnds::default();
        let (drain, slow_ended) = (front_ends.drain_token(), CancellationToken::new());
        let on_end = slow_ended.clone().drop_guard();
        front_ends.spawn("slow", async move {
            drain.cancelled().await;
            drop(on_end);
        });
        front_ends.spawn("broken", async {});
        front_ends.spawn("quick", async {});
        assert_eq!(front_ends.failure().await.to_string(), "the broken listener ended: Ok(())");
        assert!(!slow_ended.is_cancelled());

        front_ends.begin_drain();
        front_ends.drained().await;
        assert!(slow_ended.is_cancelled());
    }
}
