//! The sections that the forms of users and groups share.

use maud::{Markup, html};

use super::rows::List;
use super::settings::{is_folder, label};
use super::view::{SettingsForm, section, stored_value};
use super::{grid, lists};
use crate::ui;

const METHODS: [(&str, &str); 5] = [
    ("", "Key or password"),
    ("password", "Key only"),
    ("publickey", "Password only"),
    ("publickey,password,keyboard-interactive", "Key, then password"),
    ("password,publickey,keyboard-interactive,publickey+password,publickey+keyboard-interactive", "Only behind sshd"),
];

impl SettingsForm<'_> {
    /// Renders the grid. `option` stands beside its button.
    pub fn permissions(&self, hint: &str, option: Markup) -> Markup {
        let note = html! { p.small {
            @for (path, held) in self.stored.iter().filter(|(key, _)| is_folder(key)) {
                @match held.as_deref() {
                    None => { (stored_value(&format!("no row for {path}"))) }
                    Some("") => { (stored_value(&format!("{path} allows nothing"))) }
                    Some(held) => { (stored_value(&format!("{path} allows {held}"))) }
                }
            }
            "A row also covers the folders below it. The deepest row decides alone. " (hint)
        } };
        let grid = grid::render(&self.form, note, option);
        html! { section.card id="permissions" { header { h2 { "Permissions" } } (grid) } }
    }

    pub fn list(&self, list: &List) -> Markup {
        let rows = list.render(&self.form, self.stored_note(list.name));
        html! { section.card.tall id=(list.name) { header { h2 { (label(list.name)) } } (rows) } }
    }

    /// Renders six sections. `login` has the login rules that only a user or only a group has.
    pub fn limits_and_rules(&self, login: Markup) -> Markup {
        html! {
            (section("limits", "Limits", self.limits()))
            (section("rules", "Login rules", self.login_rules(login)))
            (section("transfer", "Transfer quota", self.transfer_quota()))
            (self.list(&lists::ACCESS_TIMES))
            (self.list(&lists::PATTERNS))
            (self.list(&lists::RETENTION))
        }
    }

    pub fn limit(&self, name: &str, hint: &str) -> Markup {
        let is_member = self.form.values.has("groups.name");
        self.field(name, hint).placeholder(if is_member { "No limit of its own" } else { "No limit" }).text()
    }

    fn limits(&self) -> Markup {
        let limits = [
            ("quota_size", "Such as 50 GiB."),
            ("quota_files", "Folders do not count."),
            ("upload_bandwidth", "For each connection."),
            ("download_bandwidth", "For each connection."),
            ("total_upload_bandwidth", "For a user's connections on all nodes."),
            ("total_download_bandwidth", "For a user's connections on all nodes."),
            ("max_sessions", "At one time, on all nodes together."),
            ("max_upload_file_size", "Such as 500 MiB."),
        ];
        html! { div.columns { @for (name, hint) in limits { (self.limit(name, hint)) } } }
    }

    fn transfer_quota(&self) -> Markup {
        html! { div.columns {
            (self.limit("upload_data_transfer", "Such as 100 GiB."))
            (self.limit("download_data_transfer", ""))
            (self.limit("total_data_transfer", "Instead of the other two."))
            (self.field("data_transfer_monthly", "").select(&[("", "Until a reset"), ("yes", "Per month (UTC)")]))
        } }
    }

    fn login_rules(&self, further: Markup) -> Markup {
        let denied = ["SFTP and FTP", "FTP only", "SFTP only", "None"];
        let code = ["Not required", "Required for SFTP", "Required for FTP", "Required for both"];
        html! { div.columns {
            (self.field("allowed_ip", "One per line, such as 192.0.2.0/24.").placeholder("All").textarea(2))
            (self.field("denied_ip", "A denial wins.").placeholder("None").textarea(2))
            (self.field("denied_login_methods", "").select(&METHODS))
            (self.field("allow_certificates", "").select(&[("", "Not accepted"), ("yes", "Of trusted authorities")]))
            (self.protocols("denied_protocols", "FTP includes FTPS. It needs a password and a listener.", denied))
            (self.field("ftp_security", "").select(&[("", "As the listener says"), ("yes", "Required")]))
            (self.protocols("two_factor_protocols", "Set it up on the user's page.", code))
            (further)
            (self.field("external_auth_cache_time", "How long a login is remembered.").placeholder("None").text())
            (self.ftp_quirks())
        } }
    }

    fn ftp_quirks(&self) -> Markup {
        let ends = [("", "As a group or the node says"), ("careful", "Only a confirmed end"), ("any", "Any end")];
        let modes = [
            ("", "As a group says, or off"),
            ("off", "Off"),
            ("on", "Converts line ends"),
            ("on-request", "Converts only after TYPE A"),
        ];
        html! {
            (self.field("ftp_upload_end", "With any end, a killed client stores a part. .NET needs it.").select(&ends))
            (self.field("ftp_ascii", "").select(&modes))
            (self.field("ftp_data_addresses", "Ranges, for a client behind a NAT pool.").placeholder("None").textarea(2))
        }
    }

    /// Renders a choice of no protocol, SSH, FTP or both. A stored list gets the label of its effect.
    fn protocols(&self, name: &str, hint: &str, labels: [&str; 4]) -> Markup {
        let (current, effect) = (self.form.values.get(name), |list: &str| ui::protocols(&super::input::words(list)));
        let values =
            ["", "SSH", "FTP", "SSH,FTP"].map(|value| if effect(value) == effect(current) { current } else { value });
        self.field(name, hint).select(&Vec::from_iter(values.into_iter().zip(labels)))
    }

    pub fn start_folder(&self) -> Markup {
        self.field("start_directory", "Where a session begins, as the user sees it.").placeholder("/").text()
    }

    /// Renders the settings of an own store, folded away unless there are some.
    pub fn store(&self, summary: &str) -> Markup {
        let hint = "The JSON of the API's filesystem field, for S3, Swift or Tahoe-LAFS. It replaces the path.";
        html! { details open[self.form.values.has("filesystem") || self.stored.contains_key("filesystem")] {
            summary { (summary) }
            div.under { (self.field("filesystem", hint).textarea(8)) }
        } }
    }
}
