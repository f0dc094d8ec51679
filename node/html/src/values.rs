//! Renders texts, numbers and times.

use std::fmt::Display;

use flotilla_auth::size;
use flotilla_model::is_hidden;
use maud::{Html, html};

/// Escapes characters that are invisible or change the text direction, for example as `\u{202e}`.
pub fn visible(text: impl Display) -> String {
    text.to_string().chars().fold(String::new(), |mut shown, c| {
        if is_hidden(c) {
            shown.extend(c.escape_default())
        } else {
            shown.push(c)
        }
        shown
    })
}

/// Renders text that someone else chose. It cannot reorder the text around it.
pub fn text(text: impl Display) -> Html {
    html! { bdi { (visible(text)) } }
}

/// Renders a path, an address or a key.
pub fn code(text: impl Display) -> Html {
    html! { code { bdi dir="ltr" { (visible(text)) } } }
}

/// Turns a message of the service into a sentence. A first word that looks like a name stays as it is.
pub fn sentence(message: &str) -> String {
    let mut sentence = format!("{}.", message.trim_end_matches('.'));
    if message.split(' ').next().is_some_and(|word| word.bytes().all(|byte| byte.is_ascii_lowercase())) {
        sentence[..1].make_ascii_uppercase();
    }
    sentence
}

/// Formats an unsigned number with commas, such as "12,480".
pub fn count(number: impl Display) -> String {
    let mut digits = number.to_string();
    for position in (1..digits.len()).rev().skip(2).step_by(3) {
        digits.insert(position, ',');
    }
    digits
}

/// Formats a share of a limit. One far beyond the limit says no more as a number.
pub fn percent(percent: f64) -> String {
    if percent >= 1_000.0 { "over 999 %".to_owned() } else { format!("{} %", percent.floor()) }
}

/// Formats a number with a noun whose plural ends in "s", such as "2 sessions".
pub fn plural(number: impl Display, noun: &str) -> String {
    let number = count(number);
    format!("{number} {noun}{}", if number == "1" { "" } else { "s" })
}

/// Splits a size into its number and its unit.
pub fn size_parts(bytes: u64) -> (String, String) {
    let text = size::display(bytes);
    let (number, unit) = text.split_once(' ').unwrap_or((&text, ""));
    (number.to_owned(), unit.to_owned())
}

pub fn bytes(bytes: u64) -> Html {
    let (number, unit) = size_parts(bytes);
    html! { (number) " " span.soft { (unit) } }
}

pub fn rate(bytes_per_second: u64) -> Html {
    let (number, unit) = size_parts(bytes_per_second);
    html! { (number) " " span.soft { (unit) "/s" } }
}

/// Stands for a figure that a node did not report.
pub fn unknown() -> Html {
    html! { span.soft { "unknown" } }
}

/// Formats a duration in one unit, such as "4 min".
pub fn duration(ms: u64) -> String {
    match ms / 1_000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} min", seconds / 60),
        seconds @ ..172_800 => format!("{} h", seconds / 3_600),
        seconds => plural(seconds / 86_400, "day"),
    }
}

/// Renders a date with its time of day. Like all times, it is in UTC until the script converts it.
pub fn time(ms: u64) -> Html {
    time_element(ms, "full")
}

/// Renders a time of day.
pub fn clock(ms: u64) -> Html {
    time_element(ms, "clock")
}

pub fn day(ms: u64) -> Html {
    time_element(ms, "day")
}

/// Renders the heading of a day, to stand before each entry of a timeline. It is hidden if the entry before is from
/// the same day. The script decides that again in the browser's time zone.
pub fn day_heading(ms: u64, previous_ms: Option<u64>) -> Html {
    const DAY_MS: u64 = 86_400_000;
    html! { li.day.small hidden[previous_ms.is_some_and(|previous| previous / DAY_MS == ms / DAY_MS)] { (day(ms)) } }
}

fn time_element(ms: u64, format: &str) -> Html {
    let utc = flotilla_auth::utc::display(ms);
    let (day, clock) = utc.trim_end_matches(" UTC").split_once(' ').unwrap_or_default();
    let minute = clock.get(..5).unwrap_or_default();
    html! {
        time datetime={ (day) "T" (clock) "Z" } title=(utc) data-format=(format) {
            @match format { "day" => (day), "clock" => { (minute) " UTC" }, _ => { (day) " " (minute) " UTC" } }
        }
    }
}
