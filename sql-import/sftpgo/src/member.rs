//! Fits a user to its groups, its folders, the login hook and the event rules.

use anyhow::{Result, bail, ensure};
use flotilla_model::Permission;
use flotilla_model::rights::{self, Permissions};
use serde_json::{Value, json};

use crate::group_order::{self, ByPath, Membership, Setting};
use crate::json::{PRIMARY, SECONDARY, entries, fill, has_store, number, place, quota, text};
use crate::unsettled::Unsettled;
use crate::{Installation, quoted};

/// The filter that only an installation with an external login hook uses.
pub const CACHE_TIME: &str = "external_auth_cache_time";
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// What holds for a user together with its groups.
#[derive(Debug, Default)]
pub struct FittedUser {
    pub has_quota: bool,
    pub writes: bool,
    /// What the operator should know about this user.
    pub notes: Vec<String>,
}

impl Installation {
    /// Rewrites a user, or refuses it. `created_at` is in Unix milliseconds, and 0 if it is not known.
    pub fn fit_user(&mut self, user: &mut Value, created_at: u64) -> Result<FittedUser> {
        crate::unknown_fields::check(user)?;

        let is_object = |part: &Value| part.is_object() || part.is_null();
        ensure!(user.is_object() && is_object(&user["filters"]), "it or its filters are no JSON object");
        let known = |one: &Value| Some((number(&one["type"]), self.groups.get(text(&one["name"]))?));
        let mut groups: Vec<Membership<'_>> = entries(&user["groups"]).iter().filter_map(known).collect();
        groups.retain(|(kind, _)| [PRIMARY, SECONDARY].contains(kind));
        let primary = groups.iter().find(|(kind, _)| *kind == PRIMARY).map_or(&Value::Null, |(_, group)| *group);
        let (settings, mut notes, mut unsettled) = (&primary["user_settings"], Vec::new(), Unsettled::default());
        notes.extend(keep_expiry(user, settings, created_at).filter(|_| !self.is_own));
        if !self.is_own {
            check_login_hook(user, settings, &self.choices.login_hooks)?;
            crate::exemptions::inherit(user, settings);
            self.folders.check_own_mounts(user)?;
            notes.extend(group_order::fit(user, &mut groups, self.choices.group_order)?);
            notes.extend(leave_own_store(user, settings));
            unsettled = self.event_rules.for_user(user, settings);
            unsettled.has_unused_home = !has_store(user) && !text(&settings["home_dir"]).is_empty();
            unsettled.is_for_existing = self.choices.event_rules_for_existing;
        }

        let in_force = group_order::in_force(user, &groups);
        let (permissions, username) = (permissions(&in_force), text(&user["username"]).to_owned());
        let [own, inherited] = [quota(user), quota(settings)];
        let limits = [0, 1].map(|at| if own[at] > 0 { own[at] } else { inherited[at] });
        let (has_quota, writes) = (limits != [0, 0], rights::allow_changes(&permissions));
        let of_group = place(settings, "home_dir").filter(|_| !has_store(user)).map(|home| fill(&home, user));
        let home = of_group.or_else(|| place(user, "home_dir"));
        self.folders.take_quotas(user, &username)?;
        if let Some(home) = home.as_ref().filter(|_| has_quota || writes) {
            self.folders.note_home(home, &username, has_quota);
        }
        for ((path, _), mount) in in_force.iter().filter(|((_, setting), _)| *setting == Setting::Mount) {
            if mount["counts_for_user"] == true && mount["read_only"] != true && stores_below(&permissions, path) {
                self.folders.add_user_quota(text(&mount["name"]), home.as_deref(), limits);
            }
        }
        unsettled.attach(user);
        Ok(FittedUser { has_quota, writes, notes })
    }
}

/// Gives a member the date on which its group's `expires_in` ends. Its new record would start the days again.
fn keep_expiry(user: &mut Value, settings: &Value, created_at: u64) -> Option<String> {
    let days = number(&settings["expires_in"]);
    if days == 0 || number(&user["expiration_date"]) != 0 {
        return None;
    }
    if created_at == 0 {
        return Some("it has no created_at, so its group's expires_in counts from its creation here".into());
    }
    user["expiration_date"] = json!(created_at.saturating_add(days.saturating_mul(DAY_MS)));
    None
}

/// Refuses a user whom a hook may check in SFTPGo, until the operator says who checks it here. SFTPGo stores the last
/// credential that its hook accepted, and that would work for ever.
fn check_login_hook(user: &Value, settings: &Value, hooks: &[String]) -> Result<()> {
    let caches = [user, settings].iter().any(|record| number(&record["filters"][CACHE_TIME]) > 0);
    let (sign, directory) = match hooks.first() {
        _ if !user["filters"]["checked_by"].is_null() => return Ok(()),
        Some(hook) => (format!("directory {hook} checks logins here"), quoted(hook)),
        None if caches => (format!("{CACHE_TIME} shows a login hook"), "DIRECTORY".to_owned()),
        None => return Ok(()),
    };
    bail!(
        "checked_by: {sign}, and stored passwords and keys would work without it: say `--checked-by {directory}`, \
         or `--checked-by ''` if no hook checked these users"
    )
}

/// Drops a member's store if its primary group has one. That wins in SFTPGo, and the user's own wins here.
fn leave_own_store(user: &mut Value, settings: &Value) -> Option<String> {
    if !has_store(settings) {
        return None;
    }
    let had_store = has_store(user);
    user.as_object_mut()?.retain(|field, _| field != "filesystem" && field != "home_dir");
    had_store.then(|| "its own store is left behind: SFTPGo uses that of the primary group".into())
}

fn permissions(in_force: &ByPath) -> Permissions {
    let parsed = |names: &Value| Vec::from_iter(entries(names).iter().filter_map(|name| Permission::parse(text(name))));
    let named = in_force.iter().filter(|((_, setting), _)| *setting == Setting::Permissions);
    named.map(|((path, _), names)| (path.clone(), parsed(names))).collect()
}

/// Returns whether the permissions may let a user add data at `path` or below it.
fn stores_below(permissions: &Permissions, path: &str) -> bool {
    let is_below = |entry: &str| rights::is_pattern(entry) || std::path::Path::new(entry).starts_with(path);
    let deeper = permissions.iter().filter(|(entry, _)| is_below(entry)).flat_map(|(_, held)| held);
    let mut all = rights::rights_in(permissions, path.as_bytes()).iter().chain(deeper);
    all.any(|held| !matches!(held, Permission::List | Permission::Download))
}
