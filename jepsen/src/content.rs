//! Generates file contents that identify their upload and reveal truncation or corruption.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde::{Deserialize, Serialize};

/// The content that a reader found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ObservedContent {
    Absent,
    /// The complete, intact content of the upload with this id.
    Whole(u64),
    /// Content that is too short to identify.
    Short(Vec<u8>),
    /// Any other content, with a description.
    Broken(String),
}

/// The length of the header, which holds the id and the size in eight bytes each.
pub const HEAD: usize = 16;

/// Returns `size` bytes that are unique to `id`. Contents shorter than [`HEAD`] may be ambiguous.
pub fn content(id: u64, size: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(size.max(HEAD));
    bytes.extend_from_slice(&id.to_be_bytes());
    bytes.extend_from_slice(&(size as u64).to_be_bytes());
    bytes.resize(size.max(HEAD), 0);
    StdRng::seed_from_u64(id).fill(&mut bytes[HEAD..]);
    bytes.truncate(size);
    bytes
}

/// Identifies and verifies a file's content. `None` stands for a missing file.
pub fn recognise(bytes: Option<&[u8]>) -> ObservedContent {
    let Some(bytes) = bytes else { return ObservedContent::Absent };
    if bytes.len() < HEAD {
        return ObservedContent::Short(bytes.to_vec());
    }
    let number = |at: usize| bytes.get(at..at + 8).and_then(|part| part.try_into().ok()).map(u64::from_be_bytes);
    let (Some(id), Some(size)) = (number(0), number(8)) else {
        return ObservedContent::Broken(format!("{} bytes without a head", bytes.len()));
    };
    if size != bytes.len() as u64 {
        return ObservedContent::Broken(format!("{} bytes with the head of content {id} of {size}", bytes.len()));
    }
    match bytes.iter().zip(content(id, bytes.len())).position(|(is, should)| *is != should) {
        None => ObservedContent::Whole(id),
        Some(at) => ObservedContent::Broken(format!("content {id} of {size} bytes is another from byte {at}")),
    }
}

/// The progress of a file that is written in parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrowthProgress {
    /// The file's length, or `None` if it does not exist.
    pub length: Option<u64>,
    /// The length of the prefix that matches the expected content.
    pub good: u64,
}

impl GrowthProgress {
    pub fn of(bytes: Option<&[u8]>, id: u64, size: usize) -> GrowthProgress {
        let whole = content(id, size);
        let good = bytes.unwrap_or_default().iter().zip(&whole).take_while(|(is, should)| is == should).count();
        GrowthProgress { length: bytes.map(|bytes| bytes.len() as u64), good: good as u64 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_content_is_recognised_and_a_mixture_is_not() {
        let (one, two) = (content(1, 1000), content(2, 1000));
        assert_eq!(recognise(Some(&one)), ObservedContent::Whole(1));
        assert_eq!(recognise(None), ObservedContent::Absent);
        let mixed = [&one[..500], &two[500..]].concat();
        assert!(matches!(recognise(Some(&mixed)), ObservedContent::Broken(text) if text.contains("byte 500")));
        assert!(matches!(recognise(Some(&one[..999])), ObservedContent::Broken(text) if text.contains("999 bytes")));
        assert_eq!(recognise(Some(&content(1, 3))), ObservedContent::Short(vec![0; 3]));
    }

    #[test]
    fn of_a_file_that_grows_the_good_beginning_is_told() {
        let whole = content(9, 100);
        assert_eq!(GrowthProgress::of(None, 9, 100), GrowthProgress { length: None, good: 0 });
        assert_eq!(GrowthProgress::of(Some(&whole[..40]), 9, 100), GrowthProgress { length: Some(40), good: 40 });
        let torn = [&whole[..30], &[whole[30] ^ 1; 5]].concat();
        assert_eq!(GrowthProgress::of(Some(&torn), 9, 100), GrowthProgress { length: Some(35), good: 30 });
    }
}
