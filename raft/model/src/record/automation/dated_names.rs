//! Fills the due date into a deadline's patterns for names.
//!
//! A placeholder is `%date%`, `%date:FORMAT%`, `%date-1%` or `%date-1:FORMAT%`. The digit counts days before the due date.

const START: &str = "%date";
const USUAL_FORMAT: &str = "yyyy-mm-dd";
const SEPARATORS: [char; 4] = ['-', '.', '_', ' '];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CalendarDate {
    pub year: u16,
    pub month: u8,
    pub day: u8,
}

/// Returns a pattern in lower case with its placeholders replaced, or `None` if it has none. Any other text stays.
///
/// `date_before` gives the date that lies some days before the due date. Where it gives none, all digits fit.
pub fn with_dates(pattern: &str, date_before: impl Fn(u8) -> Option<CalendarDate>) -> Option<String> {
    let pattern = pattern.to_lowercase();
    let mut filled = String::new();
    let mut has_date = false;

    let mut rest = pattern.as_str();
    while let Some((before, after)) = rest.split_once(START) {
        filled += before;
        if let Some((options, after)) = after.split_once('%')
            && let Some((days, format)) = parse_options(options)
            && let Some(date) = spell(format, date_before(days))
        {
            filled += &date;
            has_date = true;
            rest = after;
        } else {
            filled += START;
            rest = after;
        }
    }

    if has_date { Some(filled + rest) } else { None }
}

/// Splits the text after `%date` into the number of days and the format.
fn parse_options(options: &str) -> Option<(u8, &str)> {
    let (days, format) = options.split_once(':').unwrap_or((options, USUAL_FORMAT));
    match days.as_bytes() {
        [] => Some((0, format)),
        [b'-', digit @ b'0'..=b'9'] => Some((digit - b'0', format)),
        _ => None,
    }
}

/// Writes a date in a format. Returns `None` if the format is empty, or has an unknown part.
fn spell(mut format: &str, date: Option<CalendarDate>) -> Option<String> {
    let fields = [
        ("yyyy", date.map(|date| date.year)),
        ("yy", date.map(|date| date.year % 100)),
        ("mm", date.map(|date| date.month.into())),
        ("dd", date.map(|date| date.day.into())),
    ];

    let mut text = String::new();
    while let Some(first) = format.chars().next() {
        if SEPARATORS.contains(&first) {
            text.push(first);
            format = &format[1..];
            continue;
        }

        let (letters, value) = fields.iter().find(|(letters, _)| format.starts_with(letters))?;
        let width = letters.len();
        text += &value.map_or_else(|| "[0-9]".repeat(width), |value| format!("{value:0width$}"));
        format = &format[width..];
    }

    if text.is_empty() { None } else { Some(text) }
}
