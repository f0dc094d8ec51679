//! Parses and formats sizes and rates, with binary or decimal units.

use std::sync::LazyLock;

pub use flotilla_model::size::display;

use bytesize::{ByteSize, ParseOptions, UnitSystem};

use crate::number::{MIN_BARE_BYTES, ungrouped};
use crate::text::check_length;

/// The unit of a user's bandwidth, as in SFTPGo.
pub const KILOBYTE: u64 = 1_000;
/// The unit of a move's bandwidth.
pub const KIBIBYTE: u64 = 1_024;

/// `10M` means 10 MiB, as in `du` and `dd`.
static UNITS: LazyLock<ParseOptions> = LazyLock::new(|| ParseOptions::default().short_units(UnitSystem::Iec));

/// A value, with a warning that states its meaning if the text could have meant something else.
#[derive(Debug, PartialEq, Eq)]
pub struct Reading {
    pub value: u64,
    pub doubt: Option<String>,
}

/// Reads a size in bytes: `10MiB`, `10M` (the same), `1.5 GiB`, `1,5 GiB`, `10MB` (10,000,000) or `10 485 760`.
pub fn read(text: &str) -> Result<Reading, String> {
    check_length(text)?;
    let (number, unit) = split(text);
    if !unit.is_empty() && UNITS.parse_unit(unit).is_err() {
        return Err(format!("{unit:?} is not a unit: use KiB MiB GiB TiB or KB MB GB TB"));
    }

    let Reading { value, doubt } = multiply(text, number, unit)?;
    let is_bare = unit.is_empty() && (1..MIN_BARE_BYTES.into()).contains(&value);
    let bare = || format!("{number} has no unit, so it means {value} bytes: write {value}B, or a unit such as GiB");
    Ok(Reading { value, doubt: doubt.or_else(|| is_bare.then(bare)) })
}

/// Like [`read`], without the warning.
pub fn parse(text: &str) -> Result<u64, String> {
    read(text).map(|reading| reading.value)
}

/// Reads a rate, and returns it in units of `unit_bytes` a second. A bare number is in that unit already.
///
/// With [`KILOBYTE`], `500` and `4 Mbit/s` are 500, and `10MiB/s` is 10486.
pub fn read_rate(text: &str, unit_bytes: u64) -> Result<Reading, String> {
    check_length(text)?;
    let text = text.trim();
    let size = text.strip_suffix("/s").unwrap_or(text);
    let (number, unit) = split(size);

    if let Some(prefix) = unit.to_ascii_lowercase().strip_suffix("bit").or(unit.strip_suffix("bps")) {
        let in_bytes = format!("{prefix}B");
        UNITS.parse_unit(&in_bytes).map_err(|_| format!("{unit:?} is not a unit such as Mbit/s"))?;
        let bits = multiply(text, number, &in_bytes)?;
        return Ok(Reading { value: rate_in(bits.value, 8 * unit_bytes), ..bits });
    }
    if unit.is_empty() && size == text && !number.contains('.') {
        return multiply(text, number, "");
    }

    let mut bytes = read(size)?;
    if let [_, b'b'] = unit.as_bytes() {
        bytes.doubt.get_or_insert_with(|| format!("{text} counts bytes: write Mbit/s for megabits"));
    }
    Ok(Reading { value: rate_in(bytes.value, unit_bytes), ..bytes })
}

/// Rounds a rate to the nearest multiple of `unit`, and returns that count. Only 0 gives 0, which means unlimited.
pub fn rate_in(rate: u64, unit: u64) -> u64 {
    let nearest = rate.saturating_add(unit / 2) / unit;
    nearest.max(rate.min(1))
}

/// Splits a text into its number and its unit.
fn split(text: &str) -> (&str, &str) {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    (number.trim(), unit.trim())
}

fn multiply(text: &str, number: &str, unit: &str) -> Result<Reading, String> {
    let is_plain = number.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') && number.matches('.').count() < 2;
    let (plain, doubt) = match ungrouped(number, ["", "b", "B"].contains(&unit)) {
        Ok(plain) if !is_plain || plain == number => (plain, None),
        Err(error) if !is_plain => return Err(error.to_string()),
        // Without this, `1.500GB` in a script would be refused as ambiguous.
        _ => {
            (number.to_owned(), Some(format!("the point in {} is a decimal point, not one for thousands", text.trim())))
        }
    };

    // The library reads `1.G` and `.5G` too, but a digit has probably been lost there.
    let no_size = || format!("{:?} is not a size such as 10MiB", text.trim());
    if plain.split_once('.').is_some_and(|(whole, part)| whole.is_empty() || !(1..=9).contains(&part.len())) {
        return Err(no_size());
    }

    match UNITS.parse(&format!("{plain}{unit}")) {
        // The library turns every larger size into this one, which would be stored in silence.
        Ok(ByteSize(u64::MAX)) => Err(format!("{} is too large", text.trim())),
        Ok(ByteSize(value)) => Ok(Reading { value, doubt }),
        Err(_) => Err(no_size()),
    }
}

#[cfg(test)]
mod tests {
    use super::{KIBIBYTE, KILOBYTE, display, parse, read, read_rate};

    fn parse_rate(text: &str) -> Result<u64, String> {
        read_rate(text, KILOBYTE).map(|reading| reading.value)
    }

    #[test]
    fn an_ambiguous_text_is_refused_or_keeps_its_meaning_with_a_warning() {
        let doubted = |reading: super::Reading| (reading.value, reading.doubt.is_some());
        let sizes =
            ["1,5 GB", "1 500 MB", "1.500.000", "20B", "1.500 MB", "20"].map(|text| doubted(read(text).unwrap()));
        let (billions, millions) = (1_500_000_000, 1_500_000);
        assert_eq!(
            sizes,
            [(billions, false), (billions, false), (millions, false), (20, false), (millions, true), (20, true)]
        );
        assert!(read("1,500 MB").unwrap_err().contains("may have thousands or a fraction"));
        let rates =
            ["10 Mbit/s", "10Mbps", "1,000", "10Mb/s", "10MB"].map(|text| doubted(read_rate(text, KILOBYTE).unwrap()));
        assert_eq!(rates, [(1_250, false), (1_250, false), (1_000, false), (10_000, true), (10_000, false)]);
    }

    proptest::proptest! {
        #[test]
        fn a_shown_size_is_read_without_doubt_and_junk_does_not_panic(
            count in 0..1_024_u64, power in 0..5_u32, junk in "[0-9 .,'äMiBbt/s-]{0,24}",
        ) {
            let bytes = count << (10 * power);
            assert_eq!(read(&display(bytes)), Ok(super::Reading { value: bytes, doubt: None }));
            assert!(read(&junk).is_err() || read_rate(&junk, KILOBYTE).is_ok());
        }
    }

    #[test]
    fn sizes_have_binary_and_decimal_units() {
        assert_eq!(parse("10MiB"), Ok(10 << 20));
        assert_eq!(parse("10M"), Ok(10 << 20));
        assert_eq!(parse("10MB"), Ok(10_000_000));
        assert_eq!(parse(" 1.5 GiB"), Ok(3 << 29));
        assert_eq!(parse("0.1KB"), Ok(100));
        assert_eq!(parse("7"), Ok(7));
        for bad in ["", "MiB", "-1", "1.G", ".5G", "1.5.2G", "10XB", "99999999999T", "1.0000000001T"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_rate_is_in_kilobytes_unless_it_has_a_unit() {
        assert_eq!(
            ["500", "500KiB", "10MiB/s", "1MB", "100B", "0"].map(parse_rate),
            [500, 512, 10_486, 1_000, 1, 0].map(Ok)
        );
        assert!(parse_rate("fast").is_err());
        assert_eq!(read_rate("20MiB", KIBIBYTE).map(|reading| reading.value), Ok(20_480));
    }

    #[test]
    fn sizes_are_shown_with_their_unit() {
        let formatted = [0, 1023, 1 << 20, 10_000_000, 3 << 30, 5 << 40, 1 << 60].map(display);
        assert_eq!(formatted, ["0 B", "1023 B", "1 MiB", "9.5 MiB", "3 GiB", "5 TiB", "1048576 TiB"]);
    }
}
