//! Parses and formats sizes and rates, with binary or decimal units.

/// The divisor of a rate with a unit. Limits count 1,000 bytes, but released commands must store the same numbers.
const KILOBYTE: u64 = 1024;
const UNITS: [&str; 4] = ["KiB", "MiB", "GiB", "TiB"];

/// Parses a size into bytes: `10MiB`, `10M` (the same), `1.5 GiB`, `10MB` (10,000,000) or `10485760`.
pub fn parse(text: &str) -> Result<u64, String> {
    let text = text.trim();
    let split = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(split);
    let factor =
        factor(unit.trim()).ok_or_else(|| format!("{unit:?} is not a unit: use KiB MiB GiB TiB or KB MB GB TB"))?;
    let (whole, part) = number.split_once('.').unwrap_or((number, "0"));
    let no_size = || format!("{text:?} is not a size such as 10MiB");
    let (whole, digits) = (whole.parse::<u64>().map_err(|_| no_size())?, part.len() as u32);
    // At most nine decimal places are accepted.
    let part = part.parse::<u64>().ok().filter(|_| digits < 10).ok_or_else(no_size)?;
    let part = u128::from(part) * u128::from(factor) / 10u128.pow(digits);
    let bytes = u128::from(whole) * u128::from(factor) + part;
    u64::try_from(bytes).map_err(|_| format!("{text} is more than 2^64 bytes"))
}

/// Parses a rate into kilobytes per second: `500` is 500, `10MiB` or `10MiB/s` is 10240, and `128KB` is 125.
pub fn parse_rate(text: &str) -> Result<u64, String> {
    let text = text.trim();
    match text.parse() {
        Ok(kilobytes) => Ok(kilobytes),
        // Round up, because 0 means unlimited.
        Err(_) => parse(text.strip_suffix("/s").unwrap_or(text)).map(|bytes| bytes.div_ceil(KILOBYTE)),
    }
}

/// Formats a size in the largest binary unit that fits, with one decimal place unless it is whole.
pub fn display(bytes: u64) -> String {
    let power = bytes.checked_ilog2().unwrap_or(0) / 10;
    let Some(unit) = (power as usize).checked_sub(1).map(|unit| UNITS[unit.min(UNITS.len() - 1)]) else {
        return format!("{bytes} B");
    };
    let one = KILOBYTE.pow(power.min(UNITS.len() as u32));
    match bytes % one {
        0 => format!("{} {unit}", bytes / one),
        _ => format!("{:.1} {unit}", bytes as f64 / one as f64),
    }
}

fn factor(unit: &str) -> Option<u64> {
    let unit = unit.to_ascii_uppercase();
    let power = |letter: &str| "KMGT".find(letter).map(|position| position as u32 + 1);
    match unit.as_str() {
        "" | "B" => Some(1),
        _ => match (unit.get(..1)?, unit.get(1..)?) {
            (letter, "" | "IB") => power(letter).map(|power| 1024u64.pow(power)),
            (letter, "B") => power(letter).map(|power| 1000u64.pow(power)),
            _ => None,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::{display, parse, parse_rate};

    #[test]
    fn sizes_have_binary_and_decimal_units() {
        assert_eq!(parse("10MiB"), Ok(10 << 20));
        assert_eq!(parse("10M"), Ok(10 << 20));
        assert_eq!(parse("10MB"), Ok(10_000_000));
        assert_eq!(parse(" 1.5 GiB"), Ok(3 << 29));
        assert_eq!(parse("0.1KB"), Ok(100));
        assert_eq!(parse("7"), Ok(7));
        for bad in ["", "MiB", "-1", "1,5G", "1.G", ".5G", "1.5.2G", "10XB", "99999999999T", "1.0000000001T"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_rate_is_in_kilobytes_unless_it_has_a_unit() {
        assert_eq!(
            ["500", "500KiB", "10MiB/s", "1MB", "100B", "0"].map(parse_rate),
            [500, 500, 10_240, 977, 1, 0].map(Ok)
        );
        assert!(parse_rate("fast").is_err());
    }

    #[test]
    fn sizes_are_shown_with_their_unit() {
        let formatted = [0, 1023, 1 << 20, 10_000_000, 3 << 30, 5 << 40, 1 << 60].map(display);
        assert_eq!(formatted, ["0 B", "1023 B", "1 MiB", "9.5 MiB", "3 GiB", "5 TiB", "1048576 TiB"]);
    }
}
