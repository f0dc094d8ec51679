//! Reads whether an admin has locked an LDAP entry, and when its password was last changed.

use anyhow::{Context, Result};
use flotilla_session::connection::PasswordVersion;

/// OpenLDAP's password policy. A time in [`FOR_GOOD`] is an admin's lock, and a later one follows wrong passwords.
const LOCKED_SINCE: &str = "pwdAccountLockedTime";
/// The first day of the year 0. Its time has several spellings.
const FOR_GOOD: &str = "00000101";
/// 389 Directory Server and FreeIPA.
const IS_LOCKED: &str = "nsAccountLock";
/// Active Directory's flags, of which [`DISABLED`] is one.
const FLAGS: &str = "userAccountControl";
const DISABLED: i64 = 2;
/// The generalized times of OpenLDAP and of FreeIPA.
const CHANGED_AT: [&str; 2] = ["pwdChangedTime", "krbLastPwdChange"];
/// Active Directory's time. It is 0 after a reset that the person must follow with a password of its own.
const LAST_SET: &str = "pwdLastSet";
pub const ATTRIBUTES: [&str; 6] = [LOCKED_SINCE, IS_LOCKED, FLAGS, CHANGED_AT[0], CHANGED_AT[1], LAST_SET];

/// The length of `YYYYMMDDHHMMSS`.
const TIME_DIGITS: usize = 14;

/// Returns whether an admin has locked the entry. `values` returns those of an attribute.
///
/// A lockout after wrong passwords does not count. Any stranger could else end the user's sessions and stop its keys.
pub fn is_locked<'a>(values: impl Fn(&str) -> &'a [String]) -> Result<bool> {
    let flags = values(FLAGS).first().map(|text| text.trim().parse::<i64>()).transpose();
    let flags = flags.with_context(|| format!("the entry's {FLAGS} is no number"))?;

    Ok(flags.is_some_and(|flags| flags & DISABLED != 0)
        || values(LOCKED_SINCE).iter().any(|time| time.starts_with(FOR_GOOD))
        || values(IS_LOCKED).iter().any(|value| value.trim().eq_ignore_ascii_case("true")))
}

/// Returns 0 for an entry that shows no change, because OpenLDAP adds its attribute only with the first one.
pub fn password_version<'a>(values: impl Fn(&str) -> &'a [String]) -> PasswordVersion {
    if let Some(time) = values(LAST_SET).first().and_then(|text| text.parse().ok()) {
        return if time == 0 { PasswordVersion::MAX } else { time };
    }

    let times = CHANGED_AT.into_iter().flat_map(values);
    times.filter_map(|time| time.get(..TIME_DIGITS)?.parse().ok()).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn locks(attribute: &str, value: &str) -> Option<bool> {
        let values = [value.to_owned()];
        is_locked(|asked| if asked == attribute { &values[..] } else { &[] }).ok()
    }

    fn version(attribute: &str, value: &str) -> PasswordVersion {
        let values = [value.to_owned()];
        password_version(|asked| if asked == attribute { &values[..] } else { &[] })
    }

    #[test]
    fn only_an_admins_lock_counts() {
        let times = ["000001010000Z", "00000101000000Z", "20270104120000Z"];
        assert_eq!(times.map(|time| locks(LOCKED_SINCE, time)), [Some(true), Some(true), Some(false)]);
        assert_eq!(["TRUE", "true", "false"].map(|it| locks(IS_LOCKED, it)), [Some(true), Some(true), Some(false)]);

        // 528 has the flag of a lockout.
        let flags = ["514", "66050", "512", "528", "off"];
        assert_eq!(flags.map(|it| locks(FLAGS, it)), [Some(true), Some(true), Some(false), Some(false), None]);
    }

    #[test]
    fn each_change_gives_a_higher_version() {
        let openldap = ["", "20270104120000Z", "20270104120001.5Z"].map(|time| version(CHANGED_AT[0], time));
        let windows = ["134435376000000000", "134435376000000001", "0"].map(|time| version(LAST_SET, time));

        assert!(openldap.is_sorted_by(|earlier, later| earlier < later));
        assert!(windows.is_sorted_by(|earlier, later| earlier < later));
    }
}
