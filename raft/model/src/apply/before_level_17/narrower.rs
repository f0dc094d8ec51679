//! Lets a source's restriction replace an admin's wider value of the same field below feature level
//! `IMPORT_REVOCATIONS`. From that level on, `rights.rs` decides.

use crate::apply::narrowing;
use crate::{Rule, State, User, UserSpec, WallTime, merge};

/// Each function copies one field that decides access from its second argument.
const FIELDS: [fn(&mut UserSpec, &UserSpec); 12] = [
    |to, from| to.permissions.clone_from(&from.permissions),
    |to, from| to.groups.clone_from(&from.groups),
    |to, from| to.filters.allowed_ip.clone_from(&from.filters.allowed_ip),
    |to, from| to.filters.denied_ip.clone_from(&from.filters.denied_ip),
    |to, from| to.filters.denied_login_methods.clone_from(&from.filters.denied_login_methods),
    |to, from| to.filters.denied_protocols.clone_from(&from.filters.denied_protocols),
    |to, from| to.rules.extend([Rule::Mounts(from.rules.mounts.clone())]),
    |to, from| to.rules.extend([Rule::FilePatterns(from.rules.file_patterns.clone())]),
    |to, from| to.rules.extend([Rule::AccessTimes(from.rules.access_times.clone())]),
    |to, from| to.rules.extend([Rule::TwoFactorProtocols(from.rules.two_factor_protocols.clone())]),
    |to, from| to.rules.extend([Rule::Portal(from.rules.portal.clone())]),
    |to, from| to.rules.extend([Rule::WebClient(from.rules.web_client.clone())]),
];

/// Gives `spec` and `given` each field of `row` that only takes access away, if the source has narrowed it since
/// `last`. Without `last` that is assumed, because nobody knows who has made the difference.
pub(super) fn take(
    (state, user, wall): (&State, &User, WallTime),
    [spec, given]: [&mut UserSpec; 2],
    row: &UserSpec,
    last: Option<&UserSpec>,
) {
    let in_force = |own: &UserSpec| {
        let merged = merge::merge(&user.username, user.created_at, own, |name| state.group_spec(name)).ok()?;
        Some(User::create(user.username.clone(), merged, user.account, user.incarnation, wall))
    };
    let narrows = |before: &UserSpec, after: &UserSpec| {
        let users = if before == after { None } else { in_force(before).zip(in_force(after)) };
        users.is_some_and(|(before, after)| narrowing::reason(&before, &after, wall, state.feature_level()).is_some())
    };
    for copy in FIELDS {
        let with_row = |own: &UserSpec| {
            let mut changed = own.clone();
            copy(&mut changed, row);
            changed
        };
        let changed = with_row(spec);
        let is_revoked = last.is_none_or(|last| narrows(last, &with_row(last)));
        if is_revoked && narrows(spec, &changed) && !narrows(&changed, spec) {
            *spec = changed;
            copy(given, row);
        }
    }
}
