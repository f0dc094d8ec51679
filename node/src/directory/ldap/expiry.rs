//! Reads when an LDAP entry expires.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};

/// The day from which the account is closed, counted from 1970 (RFC 2307). A negative value means never.
const SHADOW: &str = "shadowExpire";
/// Active Directory's time in steps of 100 ns since 1601. 0 and the largest value mean never.
const WINDOWS: &str = "accountExpires";
/// The generalized times of OpenLDAP's password policy and of FreeIPA.
const END_TIMES: [&str; 2] = ["pwdEndTime", "krbPrincipalExpiration"];
pub const ATTRIBUTES: [&str; 4] = [SHADOW, WINDOWS, END_TIMES[0], END_TIMES[1]];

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

    let mut ends = Vec::from_iter(by_shadow.into_iter().chain(by_windows));
    for attribute in END_TIMES {
        for text in values(attribute) {
            ends.push(seconds_of(text).with_context(|| format!("the entry's {attribute} is no time"))?);
        }
    }
    Ok(ends.into_iter().any(|end| end <= now))
}

/// Reads a generalized time (RFC 4517, 3.3.13), without its fraction. The minutes and seconds are optional.
fn seconds_of(text: &str) -> Option<i64> {
    let (time, zone) = text.split_at(text.find(['Z', '+', '-'])?);
    let digits = time.split(['.', ',']).next()?;
    let offset = zone.replace('Z', "+");

    let parsed = jiff::fmt::strtime::parse("%Y%m%d%H%M%S%z", format!("{digits:0<14}{offset:0<5}")).ok()?;
    Some(
        parsed.to_datetime().ok()?.duration_since(jiff::civil::date(1970, 1, 1).into()).as_secs()
            - i64::from(parsed.offset()?.seconds()),
    )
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
    fn an_end_time_counts_in_each_spelling() {
        for attribute in END_TIMES {
            for time in ["20270104120000Z", "202701041200Z", "2027010412Z", "20270104130000.5+0100", "000001010000Z"] {
                assert_eq!(has_expired(attribute, time), Some(true), "{time}");
            }
            for time in ["20270104120001Z", "2027010412-01", "99991231235959Z"] {
                assert_eq!(has_expired(attribute, time), Some(false), "{time}");
            }
            assert_eq!(has_expired(attribute, "soon"), None);
        }
    }

    #[test]
    fn a_windows_account_has_two_values_for_never() {
        let times = ["0", "9223372036854775807", "134435376000000000", "134435376010000000"];
        assert_eq!(times.map(|time| has_expired(WINDOWS, time)), [Some(false), Some(false), Some(true), Some(false)]);
    }
}
