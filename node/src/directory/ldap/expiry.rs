//! Reads when an LDAP entry expires.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};

/// The day from which the account is closed, counted from 1970 (RFC 2307). A negative value means never.
const SHADOW: &str = "shadowExpire";
/// Active Directory's time in steps of 100 ns since 1601. 0 and the largest value mean never.
const WINDOWS: &str = "accountExpires";
pub const ATTRIBUTES: [&str; 2] = [SHADOW, WINDOWS];

const DAY_SECONDS: i64 = 86_400;
const WINDOWS_STEPS_PER_SECOND: i64 = 10_000_000;
const SECONDS_FROM_1601_TO_1970: i64 = 11_644_473_600;

/// Returns whether the entry has expired. `values` returns those of an attribute. An unreadable date is an error.
pub fn has_passed<'a>(values: impl Fn(&str) -> &'a [String], now: SystemTime) -> Result<bool> {
    let now = now.duration_since(UNIX_EPOCH)?.as_secs().cast_signed();
    let number = |attribute: &str| {
        let parsed = values(attribute).first().map(|text| text.trim().parse::<i64>()).transpose();
        parsed.with_context(|| format!("the entry's {attribute} is no number"))
    };

    // Day 0 counts as passed, because `chage -E 0` closes an account for PAM.
    let by_shadow = number(SHADOW)?.filter(|day| *day >= 0).map(|day| day.saturating_mul(DAY_SECONDS));
    let by_windows = number(WINDOWS)?.filter(|steps| *steps > 0);
    let by_windows = by_windows.map(|steps| steps / WINDOWS_STEPS_PER_SECOND - SECONDS_FROM_1601_TO_1970);
    Ok(by_shadow.into_iter().chain(by_windows).any(|end| end <= now))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Tries one value at noon on 2027-01-04, which is day 20,822.
    fn has_expired(attribute: &str, value: &str) -> Option<bool> {
        let values = [value.to_owned()];
        let noon = UNIX_EPOCH + Duration::from_secs(20_822 * 86_400 + 43_200);
        has_passed(|asked| if asked == attribute { &values[..] } else { &[] }, noon).ok()
    }

    #[test]
    fn a_shadow_account_is_closed_from_its_day_on() {
        let found = ["-1", "0", "20822", "20823", "99999", "soon"].map(|day| has_expired(SHADOW, day));
        assert_eq!(found, [Some(false), Some(true), Some(true), Some(false), Some(false), None]);
    }

    #[test]
    fn a_windows_account_has_two_values_for_never() {
        let times = ["0", "9223372036854775807", "134435376000000000", "134435376010000000"];
        assert_eq!(times.map(|time| has_expired(WINDOWS, time)), [Some(false), Some(false), Some(true), Some(false)]);
    }
}
