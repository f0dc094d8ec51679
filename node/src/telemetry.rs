//! Sets up logging and metrics. Each log line is a JSON object with fields such as `time`, `level` and `sender`.

mod descriptions;
mod line;
mod recorder;

use std::borrow::Cow;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use arc_swap::ArcSwapOption;
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::prelude::*;
use tracing_subscriber::reload::Handle;
use tracing_subscriber::{EnvFilter, Registry, reload};

use self::line::JsonLine;
pub use self::recorder::init_metrics;
use crate::config::LogSection;

/// A handle for changing the log's level and file at runtime.
pub struct Logs {
    filter: Handle<EnvFilter, Registry>,
    output: Output,
}

/// The log's destination: a replaceable file, or else standard error. Each line is appended with a single write.
#[derive(Clone, Default)]
struct Output {
    file: Arc<ArcSwapOption<File>>,
    /// Whether standard error is connected to systemd's journal.
    is_journal: bool,
    /// The prefix that gives systemd's journal the severity of the log line being written. The journal strips the
    /// prefix, and uses it for filters such as `journalctl -p warning`.
    priority: &'static str,
}

impl Output {
    fn open(path: Option<&Path>) -> Result<Option<Arc<File>>> {
        let Some(path) = path else { return Ok(None) };
        // Not world-readable, because the log names users, addresses and files.
        let file = OpenOptions::new().create(true).append(true).mode(0o640).open(path);
        Ok(Some(Arc::new(file.with_context(|| format!("log.file = {}", path.display()))?)))
    }
}

impl MakeWriter<'_> for Output {
    type Writer = Output;

    fn make_writer(&self) -> Output {
        self.clone()
    }

    fn make_writer_for(&self, line: &Metadata<'_>) -> Output {
        let priority = match *line.level() {
            _ if !self.is_journal => "",
            Level::ERROR => "<3>",
            Level::WARN => "<4>",
            Level::INFO => "<6>",
            Level::DEBUG | Level::TRACE => "<7>",
        };
        Output { priority, ..self.clone() }
    }
}

/// Returns whether standard error goes to systemd's journal. `JOURNAL_STREAM` stays set after a redirection, so its
/// device and inode are compared with those of standard error.
fn is_journal() -> bool {
    let stderr = io::stderr().as_fd().try_clone_to_owned().map(File::from).and_then(|stream| stream.metadata());
    let named = std::env::var("JOURNAL_STREAM");
    stderr.is_ok_and(|stream| named.is_ok_and(|named| named == format!("{}:{}", stream.dev(), stream.ino())))
}

impl Write for Output {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let shown = escaped(line);
        match &*self.file.load() {
            Some(file) => (&**file).write_all(&shown)?,
            None => io::stderr().write_all(&[self.priority.as_bytes(), &shown].concat())?,
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Escapes the invisible and control characters that JSON leaves unescaped. They occur only inside strings, so the line
/// parses to the same value.
fn escaped(line: &[u8]) -> Cow<'_, [u8]> {
    let hidden = |c: char| !matches!(c, '\0'..='~') && flotilla_auth::text::is_hidden(c);
    match std::str::from_utf8(line) {
        Ok(text) if text.contains(hidden) => {
            let mut shown = String::with_capacity(line.len() + 16);
            for c in text.chars() {
                match hidden(c) {
                    true => c.encode_utf16(&mut [0; 2]).iter().for_each(|unit| shown += &format!("\\u{unit:04x}")),
                    false => shown.push(c),
                }
            }
            Cow::Owned(shown.into_bytes())
        }
        _ => Cow::Borrowed(line),
    }
}

/// A validated filter and an opened log file, ready for [`Logs::replace`].
pub struct PreparedLog {
    filter: EnvFilter,
    file: Option<Arc<File>>,
}

impl Logs {
    /// Installs the log writer. Event and span fields are flattened into one JSON object per line.
    pub fn init(log: &LogSection) -> Result<Logs> {
        let output = Output { is_journal: is_journal(), ..Output::default() };
        output.file.store(Output::open(log.file.as_deref())?);
        let (filter, handle) = reload::Layer::new(filter(log)?);
        let layer =
            tracing_subscriber::fmt::layer().fmt_fields(JsonLine).event_format(JsonLine).with_writer(output.clone());
        tracing_subscriber::registry().with(layer.with_filter(filter)).init();
        std::panic::set_hook(Box::new(|panic| {
            metrics::counter!("flotilla_panics_total").increment(1);
            tracing::error!(sender = "panic", message = %panic);
        }));
        Ok(Logs { filter: handle, output })
    }

    /// Parses the configured log level and reopens the log file, which allows log rotation. The result takes effect
    /// only when it is passed to [`Logs::replace`].
    pub fn prepare(&self, log: &LogSection) -> Result<PreparedLog> {
        Ok(PreparedLog { filter: filter(log)?, file: Output::open(log.file.as_deref())? })
    }

    pub fn replace(&self, next: PreparedLog) {
        self.output.file.store(next.file);
        // Fails only without the subscriber, which lives as long as the process.
        let _ = self.filter.reload(next.filter);
    }
}

/// Builds the log filter from `log.level`. If that is simply `info`, `warn` or `error`, openraft logs only errors.
///
/// openraft would otherwise warn on every heartbeat to an unreachable peer. Flotilla reports such a peer once, as a
/// `peer_away` event.
fn filter(log: &LogSection) -> Result<EnvFilter> {
    let plain = !log.level.contains(['=', ',']) && log.level != "debug" && log.level != "trace";
    let engine = if plain { ",openraft=error" } else { "" };
    let requests = if log.requests { "info" } else { "off" };
    let httpd = if log.compat.is_some() { String::new() } else { format!(",{}=off", flotilla_api::HTTPD) };
    let directives = format!("{}{engine}{httpd},{}={requests}", log.level, flotilla_api::REQUESTS);
    EnvFilter::try_new(directives).with_context(|| format!("log.level = {:?}", log.level))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_line_hides_nothing_and_reads_as_before_in_a_file_that_is_not_for_everybody() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("node.log");
        let output = Output::default();
        output.file.store(Output::open(Some(&path)).expect("opened"));
        let text = "M\u{fc}ller \u{202e}fdp\u{200b} \u{e0041}\u{7f}\u{85}";
        let line = format!("{}\n", serde_json::json!({"path": text}));
        output.clone().write_all(line.as_bytes()).expect("written");
        let written = std::fs::read_to_string(&path).expect("text");
        assert_eq!(written, "{\"path\":\"M\u{fc}ller \\u202efdp\\u200b \\udb40\\udc41\\u007f\\u0085\"}\n");
        assert_eq!(serde_json::from_str::<serde_json::Value>(&written).expect("JSON")["path"], text);
        let mode = std::fs::metadata(&path).expect("there").permissions().mode();
        assert_eq!(mode & 0o007, 0, "{mode:o}");
    }
}
