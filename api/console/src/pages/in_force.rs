//! Shows the settings of a user or a group. Each value that a user inherits names its group.

mod permissions;

use std::collections::BTreeSet;

use flotilla_api::human;
use flotilla_api::human::examples::example_of_patterns;
use flotilla_api::human::rules::display_access_times;
use flotilla_model::merge::Inherited;
use flotilla_model::{FilePatterns, LoginMethods, Name, RecordKind, Retention, State, User, UserSpec};
use maud::{Html, ToHtml, html};
use serde_json::Value;

use super::records;
use crate::context::Context;
use crate::ui;

pub const MAX_ITEMS: usize = 20;

pub struct InForce<'a> {
    cx: &'a Context,
    spec: UserSpec,
    /// The field, the entry's path or text, and the group of each inherited value.
    origins: Vec<(String, String, Name)>,
    /// Whether the page shows the quota and the session limit elsewhere.
    has_figures: bool,
}

impl<'a> InForce<'a> {
    pub fn of_user(cx: &'a Context, state: &State, user: &User) -> InForce<'a> {
        let origin = |Inherited { field, value, group }| (field, entry_key(&value).unwrap_or_default(), group);
        InForce {
            cx,
            spec: user.effective(),
            origins: state.inherited(user).into_iter().map(origin).collect(),
            has_figures: true,
        }
    }

    pub fn of_group(cx: &'a Context, spec: UserSpec) -> InForce<'a> {
        InForce { cx, spec, origins: Vec::new(), has_figures: false }
    }

    /// Returns the groups that give a field, or only its entry `key`.
    fn groups(&self, field: &str, key: Option<&str>) -> BTreeSet<&Name> {
        let given = self.origins.iter().filter(|(name, entry, _)| name == field && key.is_none_or(|key| key == entry));
        given.map(|(.., group)| group).collect()
    }

    /// Names the groups that give a field, or only its entry `key`.
    pub fn origin(&self, field: &str, key: Option<&str>) -> Html {
        html! { @for group in self.groups(field, key) {
            " " span.origin { "from " (records::link(self.cx, RecordKind::Group, group)) }
        } }
    }

    fn fact(&self, label: &str, field: &str, value: impl ToHtml) -> Html {
        html! { dt { (label) } dd { (value) (self.origin(field, None)) } }
    }

    fn list(&self, field: &str, items: &[String]) -> Html {
        html! {
            @for item in items.iter().take(MAX_ITEMS) { p { (ui::code(item)) (self.origin(field, Some(item))) } }
            (rest(items.len()))
        }
    }

    /// Renders entries for a `dl.facts`, as [`Self::limits`] does.
    pub fn login_rules(&self) -> Html {
        let UserSpec { filters, rules, .. } = &self.spec;
        let (methods, protocols) = (&filters.denied_login_methods, &filters.denied_protocols);
        let times = display_access_times(&rules.access_times).join(", ").replace('=', " ");
        let cache = ui::duration(u64::from(rules.external_auth_cache_seconds) * 1_000);
        html! {
            dt { "Allowed from" }
            @if filters.allowed_ip.is_empty() { dd.soft { "Anywhere" } }
            @else { dd { (self.list("allowed_ip", &filters.allowed_ip)) } }
            @if !filters.denied_ip.is_empty() {
                dt { "Denied from" } dd { (self.list("denied_ip", &filters.denied_ip)) }
            }
            @if !methods.is_empty() || !protocols.is_empty() {
                dt { "May not use" }
                dd { (self.list("denied_login_methods", methods)) (self.list("denied_protocols", protocols)) }
            }
            @let denial = human::protocols::denied(protocols);
            @if !denial.is_empty() { dt { "Protocols" } dd { (ui::sentence(&denial)) } }
            @if LoginMethods::over_ssh(filters).has_two_steps() { dt { "May use" } dd { "Key, then password" } }
            @if !rules.two_factor_protocols.is_empty() {
                @let over = format!("Over {}", human::protocols::with_code(&rules.two_factor_protocols));
                (self.fact("Needs a code", "two_factor_protocols", over.as_str()))
            }
            @if rules.allow_certificates { (self.fact("Certificates", "allow_certificates", "Accepted")) }
            @if !rules.upload_mode.is_empty() { (self.fact("Upload mode", "upload_mode", &rules.upload_mode)) }
            @if rules.require_ftp_tls { (self.fact("TLS for FTP", "ftp_security", "Required")) }
            @if !rules.ftp_upload_end.is_empty() {
                (self.fact("FTP upload end", "ftp_upload_end", &rules.ftp_upload_end))
            }
            @if !rules.ftp_tls_reuse.is_empty() { (self.fact("TLS reuse", "ftp_tls_reuse", &rules.ftp_tls_reuse)) }
            @if !rules.ftp_ascii.is_empty() { (self.fact("FTP ASCII mode", "ftp_ascii", &rules.ftp_ascii)) }
            @if !rules.ftp_data_addresses.is_empty() {
                dt { "FTP data also from" } dd { (self.list("ftp_data_addresses", &rules.ftp_data_addresses)) }
            }
            @if !rules.portal.is_empty() { dt { "Portal" } dd { (self.list("portal", &rules.portal)) } }
            @if !rules.web_client.is_empty() {
                dt { "Denied there" } dd { (self.list("web_client", &rules.web_client)) }
            }
            @if !rules.checked_by.is_empty() { dt { "Checked by" } dd { (ui::text(&rules.checked_by)) } }
            @if rules.external_auth_cache_seconds > 0 {
                (self.fact("Directory cache", "external_auth_cache_time", cache))
            }
            @if !times.is_empty() { (self.fact("Access times", "access_time", times)) }
        }
    }

    pub fn limits(&self) -> Html {
        let (spec, rules, quota) = (&self.spec, &self.spec.rules, self.spec.rules.transfer_quota);
        let figure = |label, field, limit, unit| {
            let is_shown = !self.has_figures || !self.groups(field, None).is_empty();
            (label, field, if is_shown { limit } else { 0 }, unit)
        };
        let volume = Unit::Bytes(if quota.monthly { " a month" } else { " until a reset" });
        let limits = [
            figure("Space", "quota_size", spec.quota_size, Unit::Bytes("")),
            figure("Files", "quota_files", spec.quota_files, Unit::Count),
            figure("Sessions", "max_sessions", spec.max_sessions.into(), Unit::Count),
            ("File size", "max_upload_file_size", spec.filters.max_upload_file_size, Unit::Bytes("")),
            ("Uploads", "upload_bandwidth", spec.upload_bandwidth, Unit::Rate),
            ("Downloads", "download_bandwidth", spec.download_bandwidth, Unit::Rate),
            ("All uploads", "total_upload_bandwidth", rules.total_upload_bandwidth, Unit::Rate),
            ("All downloads", "total_download_bandwidth", rules.total_download_bandwidth, Unit::Rate),
            ("May upload", "data_transfer", quota.upload_bytes, volume),
            ("May download", "data_transfer", quota.download_bytes, volume),
            ("May transfer", "data_transfer", quota.total_bytes, volume),
        ];
        let start = &rules.start_directory;
        html! {
            @if !start.is_empty() { (self.fact("Starts in", "start_directory", ui::code(start))) }
            @for (label, field, limit, unit) in limits {
                @if limit > 0 { (self.fact(label, field, unit.up_to(limit))) }
            }
        }
    }

    /// Renders the mounts as the content of a card, if there are any.
    pub fn mounts(&self) -> Option<Html> {
        let mounts = &self.spec.rules.mounts;
        (!mounts.is_empty()).then(|| {
            html! { ul.list { @for mount in mounts {
                @let text = html! {
                    "Folder " (records::link(self.cx, RecordKind::Folder, &mount.folder))
                    @if !mount.subpath.is_empty() { ", only " (ui::code(&mount.subpath)) }
                    @if mount.read_only { ", read only" }
                };
                (self.at_path("virtual_folders", &mount.virtual_path, text))
            } } }
        })
    }

    /// Renders the patterns and the retention rules as the content of a card, if there are any.
    pub fn file_rules(&self) -> Option<Html> {
        let rules = &self.spec.rules;
        (!rules.file_patterns.is_empty() || !rules.retention.is_empty()).then(|| {
            html! { ul.list {
                @for rule in &rules.file_patterns { (self.at_path("file_patterns", &rule.path, patterns(rule))) }
                @for rule in &rules.retention { (self.at_path("retention", &rule.path, retention(rule))) }
            } }
        })
    }

    fn at_path(&self, field: &str, path: &str, text: Html) -> Html {
        html! { li { div { (ui::code(path)) (self.origin(field, Some(path))) " " small { (text) } } } }
    }
}

#[derive(Clone, Copy)]
enum Unit {
    Count,
    /// Bytes, and the words that follow them.
    Bytes(&'static str),
    Rate,
}

impl Unit {
    fn up_to(self, limit: u64) -> Html {
        html! { "Up to " @match self {
            Unit::Count => (ui::count(limit)),
            Unit::Bytes(period) => { (ui::bytes(limit)) (period) }
            Unit::Rate => { (ui::count(limit)) " " span.soft { "KB/s" } }
        } }
    }
}

/// Returns the path or the text that identifies an inherited entry of a list.
fn entry_key(json: &str) -> Option<String> {
    let entry: Value = serde_json::from_str(json).ok()?;
    let text = [&entry, &entry["virtual_path"], &entry["path"]].into_iter().find_map(Value::as_str);
    text.map(str::to_owned).or_else(|| entry.as_object()?.keys().next().cloned())
}

fn patterns(rule: &FilePatterns) -> Html {
    html! {
        @if !rule.allowed.is_empty() { "Allows " (ui::code(rule.allowed.join(", "))) ". " }
        @if !rule.denied.is_empty() { "Denies " (ui::code(rule.denied.join(", "))) ". " }
        @if rule.hides { "Denied files are hidden." }
        @if let Some(example) = example_of_patterns(rule) { " For example, it " (ui::text(&example)) "." }
    }
}

fn retention(rule: &Retention) -> Html {
    let age =
        if rule.hours.is_multiple_of(24) { ui::plural(rule.hours / 24, "day") } else { ui::plural(rule.hours, "hour") };
    html! {
        @if rule.hours == 0 { "Files are kept." }
        @else { "Files are deleted after " (age) @if rule.delete_empty_dirs { ", and empty folders too" } "." }
    }
}

/// Says how many of `count` items are not shown.
pub fn rest(count: usize) -> Html {
    html! { @if count > MAX_ITEMS { small { "And " (ui::count(count - MAX_ITEMS)) " more" } } }
}
