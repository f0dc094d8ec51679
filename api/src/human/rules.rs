//! The one-line text forms of mounts, file patterns, retention rules and access times.
//!
//! A backslash makes the next character literal, so every stored value has a text that parses back to it.

use flotilla_auth::name;
use flotilla_auth::text::check_length;
use flotilla_model::{AccessTime, FilePatterns, Mount, Retention};

const LAST_MINUTE: u16 = 24 * 60 - 1;

/// Parses `FOLDER[/SUBPATH]=/PATH[:ro]`.
pub fn parse_mount(text: &str) -> Result<Mount, String> {
    check_length(text)?;
    let (source, path, read_only) = parts(text, "ro")
        .filter(|(_, path, _)| path.starts_with('/'))
        .ok_or_else(|| expected(text, "FOLDER=/PATH, FOLDER=/PATH:ro or FOLDER/SUBPATH=/PATH"))?;
    let (folder, subpath) = source.split_once('/').unwrap_or((&source, ""));
    let folder = name::record_name(folder).map_err(|error| format!("{folder:?}: {error}"))?;
    Ok(Mount { subpath: subpath.into(), read_only, ..Mount::new(folder, &unescape(path)) })
}

pub fn display_mount(mount: &Mount) -> String {
    let source = format!("{}/{}", mount.folder, mount.subpath);
    join(source.trim_end_matches('/'), &escape(&mount.virtual_path, ":"), "ro", mount.read_only)
}

/// Parses `/PATH=ALLOWED,!DENIED[:hide]`.
pub fn parse_patterns(text: &str) -> Result<FilePatterns, String> {
    let (path, list, hides) = parts(text, "hide").ok_or_else(|| expected(text, "/in=*.csv,*.xml or /=!*.exe:hide"))?;
    let mut patterns = FilePatterns { path, hides, ..FilePatterns::default() };
    for (is_denied, pattern) in super::patterns::spell_out(list)? {
        if is_denied { &mut patterns.denied } else { &mut patterns.allowed }.push(unescape(&pattern));
    }
    Ok(patterns)
}

pub fn display_patterns(patterns: &FilePatterns) -> String {
    let literal = |pattern: &String| escape(pattern, ",:! ;|{");
    let denied = patterns.denied.iter().map(|pattern| format!("!{}", literal(pattern)));
    let list = Vec::from_iter(patterns.allowed.iter().map(literal).chain(denied));
    join(&patterns.path, &list.join(","), "hide", patterns.hides)
}

/// Parses `/PATH=30d[:dirs]`. The age is in days or hours (`12h`), and `keep` exempts the folder.
pub fn parse_retention(text: &str) -> Result<Retention, String> {
    check_length(text)?;
    let parsed = parts(text, "dirs").and_then(|(path, age, delete_empty_dirs)| {
        let in_unit = |unit, hours| age.strip_suffix(unit)?.parse::<u32>().ok()?.checked_mul(hours);
        let hours = if age == "keep" { 0 } else { in_unit('h', 1).or(in_unit('d', 24)).filter(|hours| *hours > 0)? };
        Some(Retention { path, hours, delete_empty_dirs })
    });
    parsed.ok_or_else(|| expected(text, "/in=30d, /in=12h:dirs or /in/archive=keep"))
}

pub fn display_retention(rule: &Retention) -> String {
    let age = match (rule.hours / 24, rule.hours % 24) {
        (0, 0) => "keep".to_owned(),
        (days, 0) => format!("{days}d"),
        _ => format!("{}h", rule.hours),
    };
    join(&rule.path, &age, "dirs", rule.delete_empty_dirs)
}

/// Parses `mon-fri,sun=08:00-18:00` into one period for each day. Hours that pass midnight go on into the next day.
pub fn parse_access_times(text: &str) -> Result<Vec<AccessTime>, String> {
    check_length(text)?;
    let parsed = text.replace('–', "-").split_once('=').and_then(|(days, hours)| {
        let (from, to) = hours.split_once('-')?;
        let (from_minute, to_minute) = (parse_clock(from)?, parse_end(to)?);
        let days = days.split(',').map(parse_days).collect::<Option<Vec<_>>>()?.concat();
        let period = |day_of_week, from_minute, to_minute| AccessTime { day_of_week, from_minute, to_minute };
        let passes_midnight = to_minute < from_minute;
        let first =
            days.iter().map(|day| period(*day, from_minute, if passes_midnight { LAST_MINUTE } else { to_minute }));
        let next =
            days.iter().filter(|_| passes_midnight && to_minute > 0).map(|day| period((day + 1) % 7, 0, to_minute));
        Some(first.chain(next).collect())
    });
    parsed.ok_or_else(|| expected(text, "mon-fri=08:00-18:00 or sat,sun=00:00-24:00"))
}

/// Formats periods, with one line for consecutive days that have the same hours.
pub fn display_access_times(periods: &[AccessTime]) -> Vec<String> {
    let follows = |one: &AccessTime, next: &AccessTime| {
        *next == AccessTime { day_of_week: (one.day_of_week % 7 + 1) % 7, ..*one }
    };
    let day = AccessTime::short_day;
    let line = |run: &[AccessTime]| {
        let last = run[1..].last().map(|last| format!("-{}", day(last))).unwrap_or_default();
        let (from, to) = (AccessTime::clock(run[0].from_minute), AccessTime::clock(run[0].to_minute));
        format!("{}{last}={from}-{to}", day(&run[0]))
    };
    periods.chunk_by(follows).flat_map(|run| run.chunks(AccessTime::DAYS.len())).map(line).collect()
}

/// Parses `mon-fri=06:00` into one minute for each day. A time alone stands for every day.
pub fn parse_due(text: &str) -> Result<Vec<AccessTime>, String> {
    check_length(text)?;
    let (days, time) = text.split_once('=').unwrap_or(("mon-sun", text));
    let parsed = parse_access_times(&format!("{days}={time}-{time}")).ok().filter(|_| parse_clock(time).is_some());
    parsed.ok_or_else(|| expected(text, "mon-fri=06:00 or 18:30"))
}

/// Reverses [`parse_due`].
pub fn display_due(times: &[AccessTime]) -> Vec<String> {
    display_access_times(times).iter().filter_map(|period| Some(period.rsplit_once('-')?.0.to_owned())).collect()
}

/// Parses `HH:MM` into minutes since midnight.
pub(crate) fn parse_clock(text: &str) -> Option<u16> {
    let (hour, minute) = text.trim().split_once(':').filter(|(_, minute)| minute.len() == 2)?;
    let (hour, minute) = (hour.parse::<u16>().ok()?, minute.parse::<u16>().ok()?);
    (hour < 24 && minute < 60).then(|| hour * 60 + minute)
}

/// Like [`parse_clock`], for the last minute of a period.
pub(crate) fn parse_end(text: &str) -> Option<u16> {
    if text.trim() == "24:00" { Some(LAST_MINUTE) } else { parse_clock(text) }
}

/// Parses a day or a range of days, which may wrap around the week.
fn parse_days(text: &str) -> Option<Vec<u8>> {
    let number = |day: &str| {
        let day = day.trim().to_ascii_lowercase();
        (0..7u8).find(|number| {
            day.len() >= 3 && AccessTime::DAYS[usize::from(*number)].to_ascii_lowercase().starts_with(&day)
        })
    };
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let (first, last) = (number(first)?, number(last)?);
    Some((0..=(7 + last - first) % 7).map(|offset| (first + offset) % 7).collect())
}

/// Splits `KEY=VALUE[:FLAG]`, and leaves the value escaped. Any other flag is refused, so that a typo grants nothing.
fn parts<'a>(text: &'a str, flag: &str) -> Option<(String, &'a str, bool)> {
    let key = split(text, '=').next()?;
    let name = unescape(trim(key));
    match Vec::from_iter(split(text.get(key.len() + 1..)?, ':'))[..] {
        [value] => Some((name, value.trim_start(), false)),
        [value, given] if given == flag => Some((name, value.trim_start(), true)),
        _ => None,
    }
}

fn join(key: &str, value: &str, flag: &str, has_flag: bool) -> String {
    let is_padded = key.trim_matches(' ') != key;
    let text = format!("{}={value}", escape(key, if is_padded { "= " } else { "=" }));
    if has_flag { format!("{text}:{flag}") } else { text }
}

/// Removes the spaces at both ends, unless they are escaped.
pub(super) fn trim(text: &str) -> &str {
    let text = text.trim_start_matches(' ');
    let kept = text.trim_end_matches(' ');
    let ends_in_escape = (kept.len() - kept.trim_end_matches('\\').len()) % 2 == 1;
    text.get(..kept.len() + usize::from(ends_in_escape)).unwrap_or(text)
}

/// Splits at the separators that are not escaped.
pub(super) fn split(text: &str, separator: char) -> impl Iterator<Item = &str> {
    let mut is_escaped = false;
    text.split(move |c: char| {
        let splits = !is_escaped && c == separator;
        is_escaped = !is_escaped && c == '\\';
        splits
    })
}

fn escape(text: &str, special: &str) -> String {
    text.chars().flat_map(|c| [(c == '\\' || special.contains(c)).then_some('\\'), Some(c)]).flatten().collect()
}

fn unescape(text: &str) -> String {
    let mut chars = text.chars();
    std::iter::from_fn(|| chars.next().map(|c| if c == '\\' { chars.next().unwrap_or(c) } else { c })).collect()
}

fn expected(text: &str, examples: &str) -> String {
    format!("{text:?}: expected {examples}")
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    const WORD: &str = r"([aé =:,;|{}.!*\\]|ro|hide){1,6}";

    #[test]
    fn a_mistyped_flag_or_unit_is_refused() {
        assert!(parse_mount("f=/in:readonly").is_err() && parse_mount("f=in").is_err());
        assert!(["/in=30", "/in=0d", "/in=30m", "/in=999999999d"].iter().all(|text| parse_retention(text).is_err()));
        assert!(["mon=8-18", "mon=08:00-24:01", "=08:00-09:00"].iter().all(|text| parse_access_times(text).is_err()));
    }

    #[test]
    fn ordinary_spellings_give_the_same_rule() {
        let clean = parse_patterns("/=!*.exe,!*.bat");
        let lists = [
            "!*.exe;*.bat",
            "!*.exe !*.bat",
            "!*.exe|*.bat",
            "! *.exe, ! *.bat",
            "!**/*.exe,!**/*.bat",
            "!*.{exe,bat}",
        ];
        for list in lists {
            assert_eq!(parse_patterns(&format!("/ = {list}")), clean, "{list}");
        }
        assert_eq!(parse_patterns("/=my file*.txt,*;1").unwrap().allowed, ["my file*.txt", "*;1"]);
        let shown = |text| display_access_times(&parse_access_times(text).unwrap());
        assert_eq!(shown("Saturday=0:00–24:00"), ["sat=00:00-23:59"]);
        assert_eq!(shown("fri-sat=22:00-06:00"), ["fri-sat=22:00-23:59", "sat-sun=00:00-06:00"]);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(35), ..ProptestConfig::default() })]

        #[test]
        fn a_displayed_rule_parses_back(
            word in WORD, allowed in vec(WORD, 0..3), denied in vec(WORD, 0..3),
            flag in any::<bool>(), hours in 0..50u32,
        ) {
            let (path, folder) = (format!("/{word}"), name::record_name("a=b").unwrap());
            let mount = Mount { subpath: word, read_only: flag, ..Mount::new(folder, &path) };
            prop_assert_eq!(parse_mount(&display_mount(&mount)), Ok(mount));
            let patterns = FilePatterns { path: path.clone(), allowed, denied, hides: flag };
            prop_assert_eq!(parse_patterns(&display_patterns(&patterns)), Ok(patterns));
            let retention = Retention { path, hours, delete_empty_dirs: flag };
            prop_assert_eq!(parse_retention(&display_retention(&retention)), Ok(retention));
        }

        #[test]
        fn displayed_access_times_parse_back(starts in vec((0..7u8, 0..2u16), 0..20)) {
            let period = |(day_of_week, from_minute)| AccessTime { day_of_week, from_minute, to_minute: 1439 };
            let periods = Vec::from_iter(starts.into_iter().map(period));
            let parsed = display_access_times(&periods).into_iter().flat_map(|line| parse_access_times(&line).unwrap());
            prop_assert_eq!(Vec::from_iter(parsed), periods);
        }
    }
}
