//! Prints any number of events in bounded memory, as one table or one array.

use std::io::{ErrorKind, Write};

use flotilla_proto::admin::v1;

use super::row;
use crate::failure::CliError;
use crate::output::{Data, Format, Output};

/// The estimated size of the events that are printed together. A table's columns are aligned within such a batch.
const BATCH_BYTES: usize = 1 << 20;
/// The estimated size of an event without its changes.
const EVENT_BYTES: usize = 1 << 10;
const JSON_END: &str = "\n]\n";

pub(super) struct Printer<W> {
    format: Format,
    out: W,
    batch: Vec<v1::Event>,
    has_begun: bool,
}

impl<W: Write> Printer<W> {
    pub fn new(format: Format, out: W) -> Self {
        Printer { format, out, batch: Vec::new(), has_begun: false }
    }

    /// Takes the next events, and returns whether anybody still reads the output.
    pub fn add(&mut self, events: Vec<v1::Event>) -> Result<bool, CliError> {
        self.batch.extend(events);
        let changes = self.batch.iter().flat_map(|event| &event.changes);
        let bytes: usize = changes.map(|change| change.before.len() + change.after.len()).sum();
        if bytes + self.batch.len() * EVENT_BYTES < BATCH_BYTES { Ok(true) } else { self.print_batch() }
    }

    /// Prints the rest, or returns the whole result if it is less than one batch. Without this call a JSON array stays
    /// open, so that the output of a failed search does not parse.
    pub fn finish(mut self) -> Result<Output, CliError> {
        if !self.has_begun {
            return Ok(row::output(&self.batch));
        }
        if !self.batch.is_empty() {
            self.print_batch()?;
        }
        if self.format == Format::Json {
            write(&mut self.out, JSON_END)?;
        }
        Ok(Output::from_notes(Vec::new()))
    }

    fn print_batch(&mut self) -> Result<bool, CliError> {
        let events = std::mem::take(&mut self.batch);
        let text = match self.format {
            Format::Table => row::table(&events),
            format => Data::One(events.iter().map(row::to_json).collect()).text(format),
        };
        let (separator, text) = match (self.format, std::mem::replace(&mut self.has_begun, true)) {
            (Format::Json, false) => ("", text.trim_end_matches(JSON_END)),
            (Format::Json, true) => (",", text.trim_start_matches('[').trim_end_matches(JSON_END)),
            (Format::Table, true) => ("", text.split_once('\n').map_or("", |(_head, rows)| rows)),
            _ => ("", text.as_str()),
        };
        write(&mut self.out, [separator, text].concat())
    }
}

/// Writes and flushes. Returns `false` at a broken pipe (`| head`), which is not an error.
pub(super) fn write(out: &mut impl Write, bytes: impl AsRef<[u8]>) -> Result<bool, CliError> {
    match out.write_all(bytes.as_ref()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(CliError::other(format!("stdout: {error}"))),
        written => Ok(written.is_ok()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_join_to_the_text_of_one_result() {
        let events = [1, 2, 3].map(|number| v1::Event { number, ..Default::default() });
        for format in [Format::Table, Format::Json, Format::Yaml] {
            for printed in [2, 3] {
                let mut out = Vec::new();
                let mut printer = Printer::new(format, &mut out);
                for event in &events {
                    printer.add(vec![event.clone()]).unwrap();
                    assert!(event.number > printed || printer.print_batch().unwrap());
                }
                assert_eq!(printer.finish().unwrap().data.text(format), "");
                assert_eq!(String::from_utf8(out).unwrap(), row::output(&events).data.text(format));
            }
        }
    }

    #[test]
    fn a_closed_pipe_ends_the_output_and_a_full_disk_fails_it() {
        let (_, mut closed) = std::io::pipe().unwrap();
        assert!(!write(&mut closed, [0; 1 << 17]).unwrap());
        assert!(write(&mut &mut [0_u8; 2][..], "row").is_err());
    }
}
