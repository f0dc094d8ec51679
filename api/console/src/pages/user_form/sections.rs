//! The sections that the forms of users and groups share.

use flotilla_api::human::settings::login_methods;
use maud::{Html, html};

use super::amounts::{RATES, SIZES};
use super::input::words;
use super::rows::List;
use super::settings::{is_folder, label};
use super::view::{SettingsForm, stored_value};
use super::{grid, lists, protocols};
use crate::ui;

/// The usual lists of denied methods.
const METHODS: [&str; 5] = [
    "",
    "password",
    "publickey",
    "publickey,password,keyboard-interactive",
    "password,publickey,keyboard-interactive,publickey+password,publickey+keyboard-interactive",
];

impl SettingsForm<'_> {
    /// Renders the permissions. `option` stands beside their button.
    pub fn permissions(&self, hint: &str, otherwise: &str, option: Html) -> Html {
        let note = html! { p.small {
            @for (path, held) in self.stored.iter().filter(|(key, _)| is_folder(key)) {
                @match held.as_deref() {
                    None => { (stored_value(&format!("no row for {path}"))) }
                    Some("") => { (stored_value(&format!("{path} allows nothing"))) }
                    Some(held) => { (stored_value(&format!("{path} allows {held}"))) }
                }
            }
            (self.notes("permissions"))
            "A row also covers the folders below it. The deepest row decides alone. " (hint)
        } };
        let replaces_top = self.inherited.iter().any(|(row, _)| (row.field, row.key.as_str()) == ("permissions", "/"));
        let in_force =
            grid::summary(self.form.values).into_iter().filter(|row| !(replaces_top && row.starts_with("/: ")));
        in_force.for_each(|row| self.summarize(row));
        self.summarize_inherited("permissions", "");
        self.fold("permissions", "Permissions", otherwise, grid::render(&self.form, note, option))
    }

    pub fn list(&self, list: &List, otherwise: &str) -> Html {
        list.summary(self.form.values).into_iter().for_each(|row| self.summarize(row));
        self.summarize_inherited(list.name, "");
        self.fold(list.name, label(list.name), otherwise, list.render(&self.form, &self.records, self.notes(list.name)))
    }

    /// Renders nine sections. `login` renders the login rules that only a user or only a group has.
    pub fn limits_and_rules(&self, login: impl Fn() -> Html) -> Html {
        html! {
            (self.fold("limits", "Limits", "None", self.limits()))
            (self.fold("transfer", "Transfer quota", "None", self.transfer_quota()))
            (self.fold("rules", "Login rules", "Any address, method and protocol", self.login_rules(login)))
            (self.list(&lists::ACCESS_TIMES, "Any time"))
            (self.list(&lists::PATTERNS, "Any name"))
            (self.list(&lists::RETENTION, "Files are kept"))
            (self.fold("uploads", "Uploads", "As the node says", self.uploads()))
            (self.fold("ftp", "FTP", "As the listener says", self.ftp()))
            (self.fold("portal", "Portal", "No access", self.portal()))
        }
    }

    fn limits(&self) -> Html {
        html! { div.columns {
            (self.amount("quota_size", "", &SIZES))
            (self.limit("quota_files", "Folders do not count."))
            (self.amount("max_upload_file_size", "", &["MiB", "GiB", "KiB", "B"]))
            (self.limit("max_sessions", "At one time, on all nodes together."))
            (self.amount("upload_bandwidth", "For each connection.", &RATES))
            (self.amount("download_bandwidth", "For each connection.", &RATES))
            (self.amount("total_upload_bandwidth", "On all nodes together.", &RATES))
            (self.amount("total_download_bandwidth", "On all nodes together.", &RATES))
        } }
    }

    fn transfer_quota(&self) -> Html {
        html! { div.columns {
            (self.amount("upload_data_transfer", "", &SIZES[..3]))
            (self.amount("download_data_transfer", "", &SIZES[..3]))
            (self.amount("total_data_transfer", "Instead of the other two.", &SIZES[..3]))
            (self.choice("data_transfer_monthly", "", &[("", "Until a reset"), ("yes", "Per month (UTC)")]))
        } }
    }

    fn login_rules(&self, further: impl Fn() -> Html) -> Html {
        html! { div.columns {
            (self.field("allowed_ip", "One per line, such as 192.0.2.0/24.").placeholder("No list of its own").textarea(2))
            (self.field("denied_ip", "A denial wins.").placeholder("None").textarea(2))
            (self.methods())
            (protocols::ALLOWED.render(self))
            (protocols::WITH_CODE.render(self))
            (self.choice("allow_certificates", "", &[("", "Not accepted"), ("yes", "Of trusted authorities")]))
            (further())
            (self.field("external_auth_cache_time", "How long a login is remembered.").placeholder("None").text())
        } }
    }

    /// Renders the choice of login methods. Each list, also a stored one, gets the label of its effect.
    fn methods(&self) -> Html {
        let current = self.form.values.get("denied_login_methods");
        let effect = |list: &str| ui::sentence(&login_methods(&words(list))).trim_end_matches('.').to_owned();
        let mut lists = Vec::from(METHODS.map(|list| if effect(list) == effect(current) { current } else { list }));
        lists.extend((!lists.contains(&current)).then_some(current));
        let labels = Vec::from_iter(lists.iter().map(|list| effect(list)));
        self.choice(
            "denied_login_methods",
            "",
            &Vec::from_iter(lists.into_iter().zip(labels.iter().map(String::as_str))),
        )
    }

    fn uploads(&self) -> Html {
        let modes = [
            ("", "As a group or the node says"),
            ("whole", "Whole: a retry starts again"),
            ("resumable", "Resumable: a retry can continue"),
            ("direct", "Direct: visible at once"),
        ];
        let hint = "With Resumable, a resume can join two versions. With Direct, readers can see incomplete files.";
        html! { div.columns { (self.choice("upload_mode", hint, &modes)) } }
    }

    fn ftp(&self) -> Html {
        let ends = [("", "As a group or the node says"), ("careful", "Only a confirmed end"), ("any", "Any end")];
        let reuses = [("", "As a group or the node says"), ("required", "Required"), ("optional", "Optional")];
        let modes = [
            ("", "As a group says, or off"),
            ("off", "Off"),
            ("on", "Converts line ends"),
            ("on-request", "Converts only after TYPE A"),
        ];
        html! { div.columns {
            (self.choice("ftp_security", "", &[("", "As the listener says"), ("yes", "Required")]))
            (self.choice("ftp_upload_end", "Any end suits .NET, but can store incomplete files.", &ends))
            (self.choice("ftp_tls_reuse", "With Optional, others behind the same NAT can take a transfer.", &reuses))
            (self.choice("ftp_ascii", "", &modes))
            (self.field("ftp_data_addresses", "Ranges, for a client behind a NAT pool.").placeholder("None").textarea(2))
        } }
    }

    fn portal(&self) -> Html {
        let rights = [
            ("", "As a group says, or no access"),
            ("files", "Files"),
            ("password,keys,codes", "Only the user's profile"),
            ("files,password,keys,codes", "Files and the user's profile"),
            ("files,links,password,keys,codes", "Files, the user's profile, and links for guests"),
            ("files,links,password,keys,codes,guests-anywhere", "All that, and guests from any address"),
        ];
        html! { div.columns {
            (self.choice("portal", "In a browser and over HTTPS. It needs a password.", &rights))
            (self.field("web_client", "SFTPGo's denials, such as shares-disabled.").placeholder("Nothing").text())
        } }
    }

    pub fn start_folder(&self) -> Html {
        self.field("start_directory", "Where a session begins, as the user sees it.").placeholder("/").text()
    }
}
