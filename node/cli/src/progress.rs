//! Shows the progress of long operations on stderr. On a terminal, a bar appears after one second. Elsewhere, a line is
//! printed each time the operation starts to wait for something new.

use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use bytesize::ByteSize;
use flotilla_api::human::value::sanitize;
use flotilla_proto::admin::v1;

use super::failure::CliError;

/// How long an operation runs before its progress bar appears.
const SHOW_DELAY: Duration = Duration::from_secs(1);
/// The minimum time between redraws.
const REDRAW_INTERVAL: Duration = Duration::from_millis(100);
const WIDTH: usize = 24;

/// A progress bar, erased on drop.
pub(crate) struct ProgressBar {
    /// The name of the operation.
    label: String,
    began: Instant,
    drawn: Option<Instant>,
    terminal: bool,
    /// The text of the last `waiting: ...` line, kept to avoid repeating it. Used only if stderr is not a terminal.
    last_wait_reason: String,
}

impl ProgressBar {
    pub(crate) fn new(label: impl Into<String>) -> ProgressBar {
        let terminal = std::io::stderr().is_terminal();
        ProgressBar {
            label: label.into(),
            began: Instant::now(),
            drawn: None,
            terminal,
            last_wait_reason: String::new(),
        }
    }

    /// Updates the display. A `total` of 0 means unknown.
    pub(crate) fn show(&mut self, progress: &v1::Progress) {
        if !self.terminal {
            return self.print_wait_reason(progress);
        }
        let soon = self.drawn.is_some_and(|drawn| drawn.elapsed() < REDRAW_INTERVAL);
        if self.began.elapsed() < SHOW_DELAY || soon {
            return;
        }
        self.drawn = Some(Instant::now());
        // Return to the start of the line, and erase the rest of the previous text.
        eprint!("\r{}\x1b[K", line(&self.label, progress));
        let _ = std::io::stderr().flush();
    }

    pub(crate) fn bytes(&mut self, stage: &str, done: u64, total: u64) {
        self.count(stage, done, total, "bytes");
    }

    pub(crate) fn count(&mut self, stage: &str, done: u64, total: u64, unit: &str) {
        self.show(&v1::Progress { stage: stage.into(), done, total, unit: unit.into(), ..Default::default() });
    }

    fn print_wait_reason(&mut self, progress: &v1::Progress) {
        if !progress.waits_for.is_empty() && progress.waits_for != self.last_wait_reason {
            eprintln!("waiting: {}", sanitize(&progress.waits_for));
            self.last_wait_reason.clone_from(&progress.waits_for);
        }
    }
}

impl Drop for ProgressBar {
    fn drop(&mut self) {
        if self.drawn.is_some() {
            eprint!("\r\x1b[K");
        }
    }
}

/// Formats the progress line, without a newline.
fn line(label: &str, progress: &v1::Progress) -> String {
    let v1::Progress { stage, done, total, unit, waits_for, .. } = progress;
    let amount = |number: u64| if unit == "bytes" { ByteSize(number).to_string() } else { number.to_string() };
    let words = if unit == "bytes" { String::new() } else { format!(" {unit}") };
    let bar = match total {
        0 => format!("{}{words}", amount(*done)),
        total => {
            let full = (done.min(total) * WIDTH as u64 / total) as usize;
            let percent = done.min(total) * 100 / total;
            let (done, all) = (amount(*done), amount(*total));
            format!("[{}{}] {percent:3} % {done}/{all}{words}", "#".repeat(full), "-".repeat(WIDTH - full))
        }
    };
    let waits = if waits_for.is_empty() { String::new() } else { format!(" (waits for {})", sanitize(waits_for)) };
    format!("{label}: {stage}{waits} {bar}")
}

/// Displays a progress stream until the operation ends or `wait` elapses.
pub(super) async fn follow(
    label: &str,
    mut stream: tonic::Streaming<v1::Progress>,
    wait: Duration,
) -> Result<FollowOutcome, CliError> {
    let mut bar = ProgressBar::new(label);
    let mut last = v1::Progress::default();
    let end = tokio::time::Instant::now() + wait;
    loop {
        // Messages arrive only on changes, so also wake up to redraw.
        let next = tokio::time::timeout_at(end.min(tokio::time::Instant::now() + SHOW_DELAY), stream.message()).await;
        match next {
            Ok(message) => match message? {
                Some(progress) if progress.ended => return Ok(FollowOutcome::Ended(progress)),
                Some(progress) => last = progress,
                None => return Err(CliError::other(format!("{label}: the node ended the stream: ask another one"))),
            },
            Err(_) if tokio::time::Instant::now() >= end => return Ok(FollowOutcome::TimedOut(last)),
            Err(_) => {}
        }
        bar.show(&last);
    }
}

pub(super) enum FollowOutcome {
    Ended(v1::Progress),
    /// The operation was still running at the timeout.
    TimedOut(v1::Progress),
}

/// Displays a progress stream while `work` runs. Errors of the stream are ignored.
pub(super) async fn show_during<T>(
    label: &str,
    stream: Result<tonic::Response<tonic::Streaming<v1::Progress>>, tonic::Status>,
    work: impl Future<Output = T>,
) -> T {
    let shown = async {
        if let Ok(stream) = stream {
            let _ = follow(label, stream.into_inner(), Duration::from_secs(86_400)).await;
        }
        std::future::pending().await
    };
    tokio::select! {
        done = work => done,
        never = shown => never,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_shows_how_far_it_is_and_what_it_waits_for() {
        let progress = v1::Progress {
            stage: "catching up".into(),
            done: 50,
            total: 200,
            unit: "log entries".into(),
            ..Default::default()
        };
        let shown = line("node 4", &progress);
        assert_eq!(shown, "node 4: catching up [######------------------]  25 % 50/200 log entries");
        let waiting = v1::Progress {
            stage: "waiting".into(),
            waits_for: "2 open files".into(),
            unit: "files".into(),
            ..Default::default()
        };
        assert_eq!(line("scan of alice", &waiting), "scan of alice: waiting (waits for 2 open files) 0 files");
        let over = v1::Progress {
            stage: "receiving".into(),
            done: 3 << 20,
            total: 1 << 20,
            unit: "bytes".into(),
            ..Default::default()
        };
        assert_eq!(line("backup", &over), format!("backup: receiving [{}] 100 % 3.0 MiB/1.0 MiB", "#".repeat(24)));
        let open = v1::Progress { stage: "receiving".into(), done: 1536, unit: "bytes".into(), ..Default::default() };
        assert_eq!(line("backup", &open), "backup: receiving 1.5 KiB");
    }
}
