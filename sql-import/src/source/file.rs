//! Reads text files of any size and encoding, as a UTF-8 stream or line by line.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use encoding_rs::{Encoding, UTF_8};
use encoding_rs_io::DecodeReaderBytesBuilder;
use flotilla_auth::text;

use crate::mapping::Mapping;

/// The maximum size of a line, or of a record that spans several lines.
pub(super) const MAX_RECORD_BYTES: usize = 1 << 20;

/// Opens a file and decodes it to UTF-8. UTF-8 input passes unchanged, so invalid bytes are detected and not replaced.
pub(super) fn open(path: &Path, mapping: &Mapping) -> Result<impl BufRead + use<>> {
    let mut file = BufReader::new(File::open(path)?);
    let head = file.fill_buf()?;
    let is_packed = [&b"PK\x03\x04"[..], b"\xd0\xcf\x11\xe0", b"\x1f\x8b"].iter().any(|mark| head.starts_with(mark));
    ensure!(!is_packed, "it is a workbook or an archive: save it as CSV, or unpack it");
    let encoding = match &mapping.encoding {
        Some(label) => {
            Encoding::for_label(label.as_bytes()).with_context(|| format!("{label:?} is not a known encoding"))?
        }
        None => UTF_8,
    };
    let mut decoding = DecodeReaderBytesBuilder::new();
    decoding
        .encoding(Some(encoding).filter(|encoding| *encoding != UTF_8))
        .bom_override(true)
        .utf8_passthru(true)
        .strip_bom(true);
    let mut decoded = BufReader::new(decoding.build(file));

    // UTF-16 without a mark would pass as UTF-8, and fail later for a missing column.
    let has_nul = decoded.fill_buf()?.iter().take(2).any(|byte| *byte == 0);
    ensure!(!has_nul, "{}, or say its encoding: --encoding utf-16le or utf-16be", text::NotText(1));
    Ok(decoded)
}

/// Returns the lines with their numbers. They may end with LF, CR LF or CR.
pub(super) fn lines(path: &Path, mapping: &Mapping) -> Result<impl Iterator<Item = Result<(u64, Vec<u8>)>> + use<>> {
    let mut bytes = open(path, mapping)?.bytes().peekable();
    let mut next = move |number: u64| {
        let mut line = Vec::new();
        while let Some(byte) = bytes.next().transpose()? {
            if matches!(byte, b'\r' | b'\n') {
                bytes.next_if(|next| byte == b'\r' && matches!(next, Ok(b'\n')));
                return Ok(Some((number, line)));
            }
            ensure!(line.len() < MAX_RECORD_BYTES, "line {number} is longer than 1 MiB");
            line.push(byte);
        }
        Ok((!line.is_empty()).then_some((number, line)))
    };
    Ok((1..).map_while(move |number| next(number).transpose()))
}

/// Returns the lines of an account file that are neither blank nor comments.
pub(super) fn entries(path: &Path, mapping: &Mapping) -> Result<impl Iterator<Item = Result<(u64, String)>> + use<>> {
    let is_ignored = |(_, line): &(u64, Vec<u8>)| matches!(line.trim_ascii(), [] | [b'#', ..]);
    let content = lines(path, mapping)?.filter(move |line| !line.as_ref().is_ok_and(is_ignored));
    Ok(content.map(|line| line.and_then(|(number, line)| Ok((number, utf8(number, line)?.trim().to_owned())))))
}

pub(super) fn utf8(number: u64, line: Vec<u8>) -> Result<String> {
    String::from_utf8(line).map_err(|_| {
        anyhow::anyhow!("{}, or say its encoding: --encoding windows-1252", text::NotText(number as usize))
    })
}
