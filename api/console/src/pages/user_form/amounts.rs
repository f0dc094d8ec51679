//! The inputs that are a number with a choice of units. Their text in the settings holds both.

use flotilla_api::human::size::{self, Reading};

pub const SIZES: [&str; 5] = ["GiB", "TiB", "MiB", "KiB", "B"];
/// A rate without a unit is in KB/s.
pub const RATES: [&str; 2] = ["KB/s", "Mbit/s"];

/// Adds the chosen unit to a number, unless the admin has typed one.
pub fn join(text: &str, unit: &str) -> String {
    let is_bare = !text.contains(char::is_alphabetic) && !text.trim().is_empty();
    if is_bare && !["", RATES[0]].contains(&unit) { format!("{} {unit}", text.trim()) } else { text.to_owned() }
}

/// Splits a text into its number and its unit, which is `otherwise` if it has none.
pub fn split<'a>(text: &'a str, otherwise: &'a str) -> (&'a str, &'a str) {
    text.find(char::is_alphabetic).filter(|at| *at > 0).map_or((text, otherwise), |at| (text[..at].trim(), &text[at..]))
}

/// Parses a size. A form can ask again, so it refuses a text that could mean something else.
pub fn size(text: &str) -> Result<u64, String> {
    size::read(text).and_then(without_doubt)
}

pub fn rate(text: &str) -> Result<u64, String> {
    size::read_rate(text, size::KILOBYTE).and_then(without_doubt)
}

pub fn move_rate(text: &str) -> Result<u64, String> {
    size::read_rate(text, size::KIBIBYTE).and_then(without_doubt)
}

fn without_doubt(Reading { value, doubt }: Reading) -> Result<u64, String> {
    doubt.map_or(Ok(value), |doubt| Err(format!("this is ambiguous: {doubt}")))
}
