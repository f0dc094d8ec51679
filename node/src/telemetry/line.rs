//! Formats a log line as a JSON object: `time`, `level`, the event's fields in order, then the enclosing spans' fields.
//! An event without a `sender` gets one from its target.

use std::fmt;

use serde_json::Value;
use tracing::field::{Field, Visit};
use tracing::span::Record;
use tracing::{Event, Metadata, Subscriber};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, FormattedFields};
use tracing_subscriber::registry::LookupSpan;

pub struct JsonLine;

/// The character that precedes each field in a span's cached JSON fields. Compact JSON has no raw newlines, so
/// splitting on it is safe.
const FIELD_SEPARATOR: char = '\n';

/// Returns whether the tracing span comes from a Flotilla crate. Log lines omit the fields of all other spans.
fn is_ours(span: &Metadata<'_>) -> bool {
    span.target().starts_with("flotilla")
}

/// Returns the `sender` of an event that names none: the crate in its target, without the prefix `flotilla_`.
fn default_sender(target: &str) -> &str {
    match target.split_once("::").map_or(target, |(name, _)| name) {
        "flotilla" => "node",
        name => name.strip_prefix("flotilla_").unwrap_or(name),
    }
}

impl<'writer> FormatFields<'writer> for JsonLine {
    fn format_fields<R: RecordFields>(&self, writer: Writer<'writer>, given: R) -> fmt::Result {
        let mut fields = Fields { writer, before: FIELD_SEPARATOR, outcome: Ok(()) };
        given.record(&mut fields);
        fields.outcome
    }

    fn add_fields(&self, known: &'writer mut FormattedFields<Self>, later: &Record<'_>) -> fmt::Result {
        self.format_fields(known.as_writer(), later)
    }
}

impl<S> FormatEvent<S, JsonLine> for JsonLine
where
    S: Subscriber + for<'a> LookupSpan<'a>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, JsonLine>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut time = String::new();
        SystemTime.format_time(&mut Writer::new(&mut time))?;
        let level = event.metadata().level().as_str().to_lowercase();
        write!(writer, "{{\"time\":\"{time}\",\"level\":\"{level}\"")?;
        if event.metadata().fields().field("sender").is_none() {
            write!(writer, ",\"sender\":{}", Value::from(default_sender(event.metadata().target())))?;
        }
        let mut fields = Fields { writer: writer.by_ref(), before: ',', outcome: Ok(()) };
        event.record(&mut fields);
        fields.outcome?;
        for span in context.event_scope().into_iter().flatten().filter(|span| is_ours(span.metadata())) {
            if let Some(known) = span.extensions().get::<FormattedFields<JsonLine>>() {
                write_missing(&mut writer, &known.fields, event.metadata())?;
            }
        }
        writer.write_str("}\n")
    }
}

/// Appends a span's formatted fields, `of_span`, to the log line. Skips a field if `event` has a field of the same
/// name.
fn write_missing(writer: &mut Writer<'_>, of_span: &str, event: &Metadata<'_>) -> fmt::Result {
    for field in of_span.split(FIELD_SEPARATOR).filter(|field| !field.is_empty()) {
        let name = field[1..].split('"').next().unwrap_or_default();
        if event.fields().field(name).is_none() {
            write!(writer, ",{field}")?;
        }
    }
    Ok(())
}

struct Fields<'a> {
    writer: Writer<'a>,
    before: char,
    outcome: fmt::Result,
}

impl Fields<'_> {
    fn put(&mut self, field: &Field, value: impl Into<Value>) {
        if self.outcome.is_ok() {
            let name = Value::from(field.name().trim_start_matches("r#"));
            self.outcome = write!(self.writer, "{}{name}:{}", self.before, value.into());
        }
    }
}

impl Visit for Fields<'_> {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.put(field, format!("{value:?}"));
    }
    fn record_str(&mut self, field: &Field, value: &str) {
        self.put(field, value);
    }
    fn record_u64(&mut self, field: &Field, value: u64) {
        self.put(field, value);
    }
    fn record_i64(&mut self, field: &Field, value: i64) {
        self.put(field, value);
    }
    fn record_bool(&mut self, field: &Field, value: bool) {
        self.put(field, value);
    }
    fn record_f64(&mut self, field: &Field, value: f64) {
        self.put(field, value);
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::sync::{Arc, Mutex};

    use tracing::field::Empty;
    use tracing_subscriber::prelude::*;

    use super::*;

    #[derive(Clone, Default)]
    struct Lines(Arc<Mutex<Vec<u8>>>);

    impl Write for Lines {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().expect("nobody panicked").write(bytes)
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    /// Returns the text that `work` logs.
    fn logged(work: impl FnOnce()) -> String {
        let lines = Lines::default();
        let writer = lines.clone();
        let layer = tracing_subscriber::fmt::layer()
            .fmt_fields(JsonLine)
            .event_format(JsonLine)
            .with_writer(move || writer.clone());
        tracing::subscriber::with_default(tracing_subscriber::registry().with(layer), work);
        String::from_utf8(lines.0.lock().expect("nobody panicked").clone()).expect("it is text")
    }

    #[test]
    fn every_line_has_exactly_one_sender() {
        let text = logged(|| {
            tracing::info!(target: "flotilla_raft::lease", event = "lease_gained");
            tracing::info!(target: "flotilla::serve", "from the program");
            tracing::info!(target: "openraft::core::raft_core", "from a library");
            tracing::info!(target: "h2", "from a library's root");
            tracing::info!(target: "flotilla_session", sender = "Upload");
        });
        let sender = |line| serde_json::from_str::<Value>(line).expect("JSON")["sender"].clone();
        assert_eq!(text.lines().map(sender).collect::<Vec<_>>(), ["raft", "node", "openraft", "h2", "Upload"]);
        assert_eq!(text.matches("sender").count(), 5, "{text}");
    }

    #[test]
    fn a_line_says_whose_it_is_once_and_the_events_own_word_stands() {
        let text = logged(|| {
            let span = tracing::error_span!("connection", remote_addr = "192.0.2.1:7", username = Empty);
            span.in_scope(|| tracing::info!("before"));
            span.record("username", "a \"b\"\n");
            let _foreign = tracing::error_span!(target: "h2", "frame", id = 3).entered();
            span.in_scope(|| tracing::info!(remote_addr = "198.51.100.1:8", "behind"));
        });
        let [before, behind] = &text.lines().collect::<Vec<_>>()[..] else { panic!("two lines: {text}") };
        assert!(before.ends_with(r#","message":"before","remote_addr":"192.0.2.1:7"}"#), "{before}");
        let own = r#","message":"behind","remote_addr":"198.51.100.1:8","username":"a \"b\"\n"}"#;
        assert!(behind.ends_with(own), "{behind}");
    }
}
