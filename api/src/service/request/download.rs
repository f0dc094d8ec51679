//! A file that is sent while it is being written.

use std::io::{self, Write};

use flotilla_model::LogIndex;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

/// The number of writes buffered for a slow client. Each has at most 1 MiB.
const BUFFERED_WRITES: usize = 8;

/// A backup or a dump of the state at `log_index`.
pub struct Download {
    pub log_index: LogIndex,
    /// The content. An incomplete file ends with an error, at which the adapter must abort its response.
    pub chunks: BoxStream<'static, io::Result<Vec<u8>>>,
}

impl Download {
    /// Streams what `write` writes on a blocking thread. Its writes fail once the download is dropped.
    pub(in crate::service) fn written_by(
        log_index: LogIndex,
        write: impl FnOnce(ChunkWriter) -> anyhow::Result<()> + Send + 'static,
    ) -> Download {
        let (sender, receiver) = mpsc::channel(BUFFERED_WRITES);
        let writing = tokio::task::spawn_blocking(move || write(ChunkWriter(sender)));
        // The channel also closes if the task panics or never starts, so only its result proves the file whole.
        let end = stream::once(async { writing.await?.map_err(io::Error::other) });
        let failure = end.filter_map(|end| std::future::ready(end.err().map(Err)));
        Download { log_index, chunks: ReceiverStream::new(receiver).map(Ok).chain(failure).boxed() }
    }
}

/// A blocking writer into a [`Download`].
pub(in crate::service) struct ChunkWriter(mpsc::Sender<Vec<u8>>);

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.blocking_send(bytes.to_vec()).map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn chunks_before(end: fn() -> anyhow::Result<()>) -> Vec<Option<Vec<u8>>> {
        let download = Download::written_by(1, move |mut out| {
            out.write_all(&[7])?;
            end()
        });
        download.chunks.map(Result::ok).collect().await
    }

    #[tokio::test]
    async fn a_download_ends_with_an_error_unless_its_writer_succeeded() {
        assert_eq!(chunks_before(|| Ok(())).await, [Some(vec![7])]);
        assert_eq!(chunks_before(|| anyhow::bail!("no archive")).await, [Some(vec![7]), None]);
        assert_eq!(chunks_before(|| std::panic::resume_unwind(Box::new(()))).await, [Some(vec![7]), None]);
    }
}
