//! The permissions of admins and tokens: their descriptions, the presets, and the inputs that choose them.

use std::collections::BTreeSet;

use flotilla_api::access::PERMISSIONS;
use maud::{Html, html};

use crate::fields::Fields;
use crate::ui::{self, Form};

struct Preset {
    id: &'static str,
    label: &'static str,
    explanation: &'static str,
    groups: &'static [&'static [&'static str]],
}

const VIEW: &[&str] = &["view_users", "view_conns", "view_status", "view_events", "view_defender"];
const HELP: &[&str] = &["close_conns", "manage_defender", "quota_scans"];
const MANAGE: &[&str] = &["add_users", "edit_users", "del_users"];

const PRESETS: &[Preset] = &[
    Preset { id: "viewer", label: "Viewer", explanation: "Sees users, sessions, history and status.", groups: &[VIEW] },
    Preset {
        id: "help-desk",
        label: "Help desk",
        explanation: "Also resets passwords, revokes links, ends sessions, releases addresses and starts scans.",
        groups: &[VIEW, HELP, &["reset_passwords", "demand_setups", "revoke_links"]],
    },
    Preset {
        id: "user-manager",
        label: "User manager",
        explanation: "Also creates, changes and deletes users.",
        groups: &[VIEW, HELP, MANAGE],
    },
    Preset {
        id: "everything",
        label: "Everything",
        explanation: "Also manages admins, nodes and backups.",
        groups: &[&["*"]],
    },
];

fn preset_of(permissions: &[String]) -> Option<&'static Preset> {
    let held = BTreeSet::from_iter(permissions.iter().map(String::as_str));
    PRESETS.iter().find(|preset| BTreeSet::from_iter(preset.groups.concat()) == held)
}

pub fn description(permission: &str) -> &'static str {
    match permission {
        "*" => "Do everything",
        "add_users" => "Create users",
        "edit_users" => "Change users",
        "reset_passwords" => "Reset users' passwords",
        "demand_setups" => "Demand and renew users' setups",
        "revoke_links" => "Revoke users' links",
        "del_users" => "Delete users",
        "view_users" => "See users and quotas",
        "view_conns" => "See sessions and refused logins",
        "close_conns" => "End sessions",
        "view_status" => "See the cluster's status",
        "manage_folders" => "Manage virtual folders",
        "manage_groups" => "Manage groups",
        "quota_scans" => "Start and see quota scans",
        "manage_defender" => "Release held addresses",
        "view_defender" => "See held and listed addresses",
        "view_events" => "Read the history",
        "manage_automations" => "Manage automations",
        _ => "Has no effect",
    }
}

/// Returns the name of the preset with these permissions, or else lists them.
pub fn summary(permissions: &[String]) -> String {
    preset_of(permissions).map_or_else(|| permissions.join(", "), |preset| preset.label.to_owned())
}

/// Returns the form values that choose these permissions.
pub fn values(permissions: &[String]) -> Fields {
    let preset = ("preset", preset_of(permissions).map_or("custom", |preset| preset.id));
    permissions.iter().map(|name| ("permissions", name.as_str())).chain([preset]).collect()
}

/// Returns the form values for a viewer, with which a new admin or token starts.
pub fn initial_values() -> Fields {
    values(&Vec::from_iter(VIEW.iter().map(ToString::to_string)))
}

/// Returns the permissions that a form chooses, sorted.
pub fn chosen(values: &Fields) -> Vec<String> {
    let preset = PRESETS.iter().find(|preset| preset.id == values.get("preset"));
    let names = preset.map_or_else(|| values.all("permissions"), |preset| preset.groups.concat());
    BTreeSet::from_iter(names).into_iter().map(String::from).collect()
}

/// Renders the presets. The style sheet shows the single permissions only while Custom is chosen.
pub fn inputs(form: &Form<'_>) -> Html {
    let presets = PRESETS.iter().map(|preset| (preset.id, preset.label, preset.explanation));
    let choices = Vec::from_iter(presets.chain([("custom", "Custom", "Choose each permission.")]));
    html! {
        div.form.admin-permissions {
            (form.choices("preset", "Permissions", &choices))
            @if let Some(error) = form.error_at("permissions") {
                b.bad role="alert" tabindex="-1" autofocus { (ui::text(error)) }
            }
            fieldset.columns {
                legend { "Custom permissions" }
                @for name in PERMISSIONS {
                    (form.checkbox("permissions", name, html! { (description(name)) " " small { code { (name) } } }))
                }
            }
        }
    }
}
