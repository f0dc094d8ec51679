//! Formats sizes for people.

const UNITS: [&str; 4] = ["KiB", "MiB", "GiB", "TiB"];

/// Formats a size, such as `10 GiB`. One that is no whole number of its unit gets one decimal.
pub fn display(bytes: u64) -> String {
    // A size that would be rounded to 1024.0 gets the next unit.
    let rounded = bytes.saturating_add(bytes / 20_480);
    let power = (rounded.checked_ilog2().unwrap_or(0) / 10).min(UNITS.len() as u32);
    if power == 0 {
        return format!("{bytes} B");
    }

    let unit = UNITS[power as usize - 1];
    let one = 1_u64 << (10 * power);
    if bytes.is_multiple_of(one) {
        return format!("{} {unit}", bytes / one);
    }

    let tenths = (u128::from(bytes) * 10 + u128::from(one / 2)) / u128::from(one);
    format!("{}.{} {unit}", tenths / 10, tenths % 10)
}
