//! Remembers through which kind of channel the running request came.

/// The kind of channel that a request came through. One connection can carry all three.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RequestSource {
    Sftp,
    Scp,
    /// An SSH command that reads files without sending their content to the client.
    Command,
    /// A retention run, which has no client.
    Retention,
    /// An automation's copy or move, which has no client.
    Automation,
}

tokio::task_local!(static VIA: RequestSource);

impl RequestSource {
    /// Wraps the future `work`, so that its file operations are reported with `self` as their source.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        VIA.scope(self, work)
    }

    pub(crate) fn current() -> RequestSource {
        VIA.try_with(|via| *via).unwrap_or(RequestSource::Sftp)
    }
}
