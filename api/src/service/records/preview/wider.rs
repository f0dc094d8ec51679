//! Finds the restrictions that a change lifts, and the entries that it drops from a list.

use flotilla_model::{
    AccessTime, Cidr, FilePatterns, Filters, LoginMethods, Mount, NO_OPEN_LINKS, PortalRight, Protocol, Retention,
    Rule, Rules, UserSpec, rights,
};

use crate::human::permissions::{beyond, display};
use crate::human::rules::display_patterns;
use crate::human::settings::{Row, login_methods};
use crate::human::value::sanitize;
use crate::service::request::checks::WEBDAV;

/// The most entries that one warning names.
const MAX_NAMED: usize = 4;

/// Returns a warning for each way in which `new` allows more than `old`. A higher limit or a new key is none.
pub(super) fn wider(old: &UserSpec, new: &UserSpec) -> Vec<String> {
    let mut changes = vec![("permissions", permissions(old, new))];
    changes.extend(wider_filters(&old.filters, &new.filters));
    for rule in new.rules.all() {
        changes.push((rule.name(), wider_rule(&rule, &old.rules, &new.rules)));
    }

    let found = changes.into_iter().filter(|(_, ways)| !ways.is_empty());
    found.map(|(field, ways)| format!("{field}: access gets wider: {}", listed(&ways))).collect()
}

/// Returns each filter's name, with the ways in which it allows more.
fn wider_filters(old: &Filters, new: &Filters) -> Vec<(&'static str, Vec<String>)> {
    let Filters { allowed_ip, denied_ip, denied_login_methods, denied_protocols, max_upload_file_size: _ } = new;

    let ranges = outside(&old.denied_ip, denied_ip).map(|range| format!("{range} is no longer denied"));
    let opened = lost(&old.denied_protocols, denied_protocols).filter(|name| *name != WEBDAV);
    let protocols = opened.map(|name| format!("{name} is no longer denied"));

    // Outside SSH, only the denial of `password` counts.
    let opens_passwords = lost(&old.denied_login_methods, denied_login_methods).any(|method| method == "password");
    let has_more_methods = opens_passwords || !LoginMethods::over_ssh(old).covers(LoginMethods::over_ssh(new));
    let methods = format!("logins now work with {}", login_methods(denied_login_methods));

    vec![
        ("allowed_ip", more_addresses(&old.allowed_ip, allowed_ip)),
        ("denied_ip", ranges.collect()),
        ("denied_login_methods", only_if(has_more_methods, &methods)),
        ("denied_protocols", protocols.collect()),
    ]
}

/// Returns the ways in which `rule`, which is one of `new`, allows more.
fn wider_rule(rule: &Rule, old: &Rules, new: &Rules) -> Vec<String> {
    match rule {
        Rule::Mounts(mounts) => wider_mounts(&old.mounts, mounts),
        Rule::FilePatterns(patterns) => lifted_patterns(&old.file_patterns, patterns),
        Rule::AccessTimes(periods) => only_if(has_more_hours(periods, &old.access_times), "there are more hours"),
        Rule::TwoFactorProtocols(names) => Protocol::ALL
            .into_iter()
            .filter(|protocol| protocol.needs_code(&old.two_factor_protocols) && !protocol.needs_code(names))
            .map(|protocol| format!("{} no longer demands a code", protocol.filter_name()))
            .collect(),
        Rule::AllowCertificates(is_allowed) => {
            only_if(*is_allowed && !old.allow_certificates, "a trusted SSH authority can log the user in")
        }
        Rule::RequireFtpTls(is_required) => only_if(old.require_ftp_tls && !*is_required, "FTP no longer demands TLS"),
        Rule::CheckedBy(directory) if *directory == old.checked_by => Vec::new(),
        Rule::CheckedBy(directory) if directory.is_empty() => {
            vec![format!("the directory {} can no longer refuse a login", old.checked_by)]
        }
        Rule::CheckedBy(directory) => vec![format!("the directory {directory} can log the user in")],
        Rule::FtpDataAddresses(ranges) => {
            outside(ranges, &old.ftp_data_addresses).map(|range| format!("{range} may open data connections")).collect()
        }
        Rule::FtpTlsReuse(reuse) => only_if(
            *reuse != old.ftp_tls_reuse && (reuse == "optional" || old.ftp_tls_reuse == "required"),
            "others at the client's address may take its FTP data connections",
        ),
        // This arm also covers the rights that `web_client` no longer denies.
        Rule::Portal(_) => {
            let gained = new.portal_rights().filter(|right| !old.portal_allows(*right));
            let is_lifted = new.admits_guests_anywhere() && !old.admits_guests_anywhere();
            let guests = only_if(is_lifted, "the guests of new links may come from any address");
            gained.map(|right| format!("it allows {}", right.name())).chain(guests).collect()
        }
        Rule::WebClient(_) => {
            let is_lifted = old.web_client_has(NO_OPEN_LINKS) && !new.web_client_has(NO_OPEN_LINKS);
            only_if(is_lifted && new.portal_allows(PortalRight::Links), "links no longer need a password")
        }
        // These rules admit nobody else, and open no further file.
        Rule::StartDirectory(_)
        | Rule::TransferQuota(_)
        | Rule::TotalUploadBandwidth(_)
        | Rule::TotalDownloadBandwidth(_)
        | Rule::Retention(_)
        | Rule::ExternalAuthCacheSeconds(_)
        | Rule::UploadMode(_)
        | Rule::FtpUploadEnd(_)
        | Rule::FtpAscii(_) => Vec::new(),
    }
}

/// Compares the mounts at the same path. A new mount lifts no restriction.
fn wider_mounts(old: &[Mount], new: &[Mount]) -> Vec<String> {
    let mut ways = Vec::new();
    for mount in new {
        let path = &mount.virtual_path;
        let Some(was) = old.iter().find(|was| was.virtual_path == *path) else { continue };

        if was.read_only && !mount.read_only {
            ways.push(format!("{path} is writable"));
        }
        if was.folder == mount.folder && !std::path::Path::new(&mount.subpath).starts_with(&was.subpath) {
            ways.push(format!("{path} opens files of {} outside {}", mount.folder, was.subpath));
        }
    }
    ways
}

fn only_if(is_wider: bool, way: &str) -> Vec<String> {
    if is_wider { vec![way.to_owned()] } else { Vec::new() }
}

fn listed(items: &[String]) -> String {
    let named = Vec::from_iter(items.iter().take(MAX_NAMED).map(|item| sanitize(&format!("{item:.200}")))).join("; ");
    if items.len() > MAX_NAMED { format!("{named}; and {} more", items.len() - MAX_NAMED) } else { named }
}

fn lost<'a>(old: &'a [String], new: &'a [String]) -> impl Iterator<Item = &'a String> {
    old.iter().filter(|item| !new.contains(item))
}

/// Compares the folders that either side has an entry for. All other folders follow one of these. A folder that is
/// mounted only now had no access to compare with.
fn permissions(old: &UserSpec, new: &UserSpec) -> Vec<String> {
    let paths = std::collections::BTreeSet::from_iter(old.permissions.keys().chain(new.permissions.keys()));
    let is_new_mount =
        |path: &str| new.rules.mount_of(path.as_bytes()).is_some() && old.rules.mount_of(path.as_bytes()).is_none();
    let gains = paths.into_iter().filter(|path| !is_new_mount(path)).filter_map(|path| {
        let [was, is] = [old, new].map(|spec| rights::rights_in(&spec.permissions, path.as_bytes()));
        let gained = beyond(is, was);
        let shown =
            if is.contains(&flotilla_model::Permission::Any) { "everything".to_owned() } else { display(&gained) };
        (!gained.is_empty()).then(|| format!("{path} now allows {shown}"))
    });
    gains.collect()
}

fn more_addresses(old: &[String], new: &[String]) -> Vec<String> {
    match (old.is_empty(), new.is_empty()) {
        (true, _) => Vec::new(),
        (false, true) => vec!["all addresses are allowed".to_owned()],
        (false, false) => outside(new, old).map(|range| format!("{range} is allowed too")).collect(),
    }
}

/// Returns the ranges of `some` that no range of `others` covers.
fn outside<'a>(some: &'a [String], others: &[String]) -> impl Iterator<Item = Cidr> + use<'a> {
    let others = Vec::from_iter(ranges(others));
    ranges(some).filter(move |range| !others.iter().any(|other| covers(*other, *range)))
}

pub(super) fn ranges(texts: &[String]) -> impl Iterator<Item = Cidr> {
    texts.iter().filter_map(|text| text.parse().ok()).map(Cidr::network)
}

pub(super) fn covers(outer: Cidr, inner: Cidr) -> bool {
    outer.prefix() <= inner.prefix() && outer.contains(inner.address())
}

fn lifted_patterns(old: &[FilePatterns], new: &[FilePatterns]) -> Vec<String> {
    let holds = |was: &FilePatterns, is: &FilePatterns| match (was.allowed.is_empty(), is.allowed.is_empty()) {
        (true, true) => lost(&was.denied, &is.denied).next().is_none(),
        (false, true) => false,
        (true, false) => is.allowed.iter().all(|now| was.denied.iter().all(|denied| end_differently(now, denied))),
        (false, false) => lost(&is.allowed, &was.allowed).next().is_none(),
    };
    let lifted = old.iter().filter(|was| !new.iter().any(|is| is.path == was.path && holds(was, is)));
    let mut ways = Vec::from_iter(lifted.map(|was| format!("{} no longer holds", display_patterns(was))));
    // The nearest entry decides alone, so a new one switches off the entry above it.
    for is in new.iter().filter(|is| old.iter().all(|was| was.path != is.path)) {
        let above = old.iter().filter(|was| std::path::Path::new(&is.path).starts_with(&was.path));
        let lifted = above.max_by_key(|was| was.path.len()).filter(|was| !holds(was, is));
        ways.extend(lifted.map(|was| format!("{} no longer holds in {}", display_patterns(was), is.path)));
    }
    ways
}

/// Returns whether the plain endings of two patterns show that no name fits both.
fn end_differently(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|it| it.rsplit(['*', '?', ']']).next().unwrap_or(it).to_lowercase());
    !one.ends_with(&other) && !other.ends_with(&one)
}

/// Returns whether `periods` allow a minute that `others` do not. An empty list allows any time.
pub(super) fn has_more_hours(periods: &[AccessTime], others: &[AccessTime]) -> bool {
    let is_allowed = |day, minute| {
        others.iter().any(|other| other.day_of_week == day && (other.from_minute..=other.to_minute).contains(&minute))
    };
    let has_more = |period: &AccessTime| {
        !others.contains(period)
            && !(period.from_minute..=period.to_minute).all(|at| is_allowed(period.day_of_week, at))
    };
    !others.is_empty() && (periods.is_empty() || periods.iter().any(has_more))
}

/// Returns a warning for each list that loses entries while it gains others. Its author may have meant to add those.
pub(super) fn dropped(old: &[Row], new: &[Row]) -> Vec<String> {
    let only_in = |rows: &[Row], others: &[Row], field: &str| {
        let is_alone = |row: &&Row| !others.iter().any(|other| (other.field, &other.key) == (field, &row.key));
        Vec::from_iter(rows.iter().filter(|row| row.field == field).filter(is_alone).map(|row| row.text.clone()))
    };
    let lists =
        std::collections::BTreeSet::from_iter(old.iter().filter(|row| !row.key.is_empty()).map(|row| row.field));
    let replaced = lists.into_iter().filter(|field| !only_in(new, old, field).is_empty());
    let losses = replaced.map(|field| (field, only_in(old, new, field))).filter(|(_, lost)| !lost.is_empty());
    losses
        .map(|(field, lost)| format!("{field}: the new list replaces the old one, and drops {}", listed(&lost)))
        .collect()
}

/// Returns whether a change may delete files that were safe before. A removed exemption or a new mount can do that too.
pub(super) fn deletes_more(before: &Rules, after: &Rules) -> bool {
    let is_below = |rule: &Retention, mount: &Mount| rule.path.starts_with(&mount.virtual_path);
    let reaches_new_mount =
        |rule| after.mounts.iter().any(|mount| is_below(rule, mount) && !before.mounts.contains(mount));
    after
        .retention
        .iter()
        .any(|rule| rule.hours > 0 && (before.retention != after.retention || reaches_new_mount(rule)))
}
