//! The parsers of options with sizes and rates. They warn of a text that could have meant something else.

use flotilla_api::human::size::{self, Reading};

pub(crate) fn size(text: &str) -> Result<u64, String> {
    size::read(text).map(with_warning)
}

pub(crate) fn rate(text: &str) -> Result<u64, String> {
    size::read_rate(text, size::KILOBYTE).map(with_warning)
}

pub(crate) fn move_rate(text: &str) -> Result<u64, String> {
    size::read_rate(text, size::KIBIBYTE).map(with_warning)
}

fn with_warning(Reading { value, doubt }: Reading) -> u64 {
    doubt.into_iter().for_each(|doubt| eprintln!("warning: {doubt}"));
    value
}
