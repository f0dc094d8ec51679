//! Copies a relayed connection in both directions, and preserves how it ends. In plain FTP, only the difference between
//! FIN and a reset tells a whole file from a part.

use std::io;

use socket2::SockRef;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::tcp::{ReadHalf, WriteHalf};

use crate::passive::Incoming;

/// The size of each direction's buffer.
const COPY_BYTES: usize = 32 * 1024;
/// The limit on the data that waits in a socket. Data in flight to the client is not limited, so that a distant client
/// keeps its speed.
const QUEUE_BYTES: u32 = 128 * 1024;

/// Copies until both sides have closed. An error on either side resets both, and so does dropping the future.
pub(super) async fn run(mut client: Incoming, mut owner: Incoming) -> io::Result<()> {
    SockRef::from(&client.tcp).set_tcp_notsent_lowat(QUEUE_BYTES)?;
    SockRef::from(&owner.tcp).set_tcp_notsent_lowat(QUEUE_BYTES)?;
    SockRef::from(&owner.tcp).set_recv_buffer_size(QUEUE_BYTES as usize)?;
    owner.tcp.write_all(&client.first).await?;
    let ((mut from_client, to_client), (mut from_owner, to_owner)) = (client.tcp.split(), owner.tcp.split());
    tokio::try_join!(copy(&mut from_client, to_owner), copy(&mut from_owner, to_client))?;
    client.take().and(owner.take()).map(drop)
}

/// Copies one direction, and passes its FIN on. While it waits for one socket, it watches the other for a reset.
async fn copy(from: &mut ReadHalf<'_>, mut to: WriteHalf<'_>) -> io::Result<()> {
    let mut buffer = vec![0; COPY_BYTES];
    loop {
        let length = unless_reset(to.ready(Interest::ERROR), from.read(&mut buffer)).await?;
        if length == 0 {
            return to.shutdown().await;
        }
        unless_reset(from.ready(Interest::ERROR), to.write_all(&buffer[..length])).await?;
    }
}

async fn unless_reset<T>(reset: impl Future, step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    tokio::select! {
        biased;
        _ = reset => Err(io::ErrorKind::ConnectionReset.into()),
        done = step => done,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::net::TcpStream;
    use tokio::task::JoinHandle;

    use super::*;

    /// Starts a pipe, and returns the ends of the client and of the owner.
    fn start(first: &[u8]) -> ([TcpStream; 2], JoinHandle<io::Result<()>>) {
        let ((mut near_client, client), (near_owner, owner)) = (Incoming::pair(), Incoming::pair());
        near_client.first = first.to_vec();
        ([client, owner], tokio::spawn(run(near_client, near_owner)))
    }

    async fn send(from: &mut TcpStream, to: &mut TcpStream, bytes: &[u8]) -> Vec<u8> {
        let mut received = Vec::new();
        let sent = async { from.write_all(bytes).await.and(from.shutdown().await) };
        tokio::try_join!(sent, to.read_to_end(&mut received)).unwrap();
        received
    }

    #[tokio::test]
    async fn each_direction_arrives_whole_and_ends_with_fin() {
        let ([mut client, mut owner], pipe) = start(b"first ");
        assert_eq!(send(&mut client, &mut owner, b"second").await, b"first second");
        let file = b"0123456".repeat(300_000);
        assert!(send(&mut owner, &mut client, &file).await == file);
        pipe.await.unwrap().unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_reset_reaches_a_side_that_reads_nothing() {
        for side in 0..2 {
            let (mut ends, pipe) = start(b"");
            ends.rotate_left(side);
            let [mut sender, mut stalled] = ends;
            // The paused clock advances only when no task can run, so the loop ends with all buffers full.
            let chunk = vec![0; COPY_BYTES];
            for _ in 0..100 {
                while let Ok(sent) = tokio::time::timeout(Duration::from_secs(1), sender.write(&chunk)).await {
                    sent.unwrap();
                }
            }
            sender.set_zero_linger().unwrap();
            drop(sender);

            pipe.await.unwrap().unwrap_err();
            assert_eq!(stalled.read_to_end(&mut Vec::new()).await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
        }
    }
}
