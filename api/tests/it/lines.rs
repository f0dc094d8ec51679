//! Captures the log lines of a test's own thread.
//!
//! One global subscriber is installed before any server logs, because `tracing` caches each call site's interest for
//! the whole process.

use std::cell::RefCell;
use std::fmt::Write as _;
use std::sync::Once;
use std::time::Duration;

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tracing::field::{Field, Visit};
use tracing::span;

thread_local! {
    static READER: RefCell<Option<UnboundedSender<String>>> = const { RefCell::new(None) };
}

pub fn install() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| tracing::subscriber::set_global_default(Writer).expect("the only one"));
}

/// The lines logged by this thread. In a single-threaded test, they include the server's.
pub struct Lines {
    coming: UnboundedReceiver<String>,
    read: Vec<String>,
}

impl Lines {
    pub fn from_now() -> Lines {
        install();
        let (to, coming) = unbounded_channel();
        READER.with(|reader| reader.replace(Some(to)));
        Lines { coming, read: Vec::new() }
    }

    /// Waits for a line that holds this text.
    pub async fn reach(&mut self, text: &str) {
        let reached = async {
            while !self.read.iter().any(|line| line.contains(text)) {
                self.read.push(self.coming.recv().await.expect("the thread lives"));
            }
        };
        tokio::time::timeout(Duration::from_secs(30), reached).await.expect(text);
    }

    /// Returns the lines logged so far whose `sender` field has the given value.
    pub fn of(&mut self, sender: &str) -> Vec<&str> {
        self.read.extend(std::iter::from_fn(|| self.coming.try_recv().ok()));
        let sender = format!("sender={sender:?} ");
        self.read.iter().filter(|line| line.contains(&sender)).map(String::as_str).collect()
    }
}

/// A `tracing` subscriber that formats each event's fields as a line, and sends it to the test on the current thread.
struct Writer;

struct Line(String);

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        write!(self.0, "{field}={value:?} ").expect("written");
    }
}

impl tracing::Subscriber for Writer {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        metadata.target().starts_with("flotilla")
    }
    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn event(&self, event: &tracing::Event<'_>) {
        READER.with_borrow(|reader| {
            let Some(reader) = reader else { return };
            let mut line = Line(String::new());
            event.record(&mut line);
            // Its test may have ended.
            _ = reader.send(line.0);
        });
    }
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}
