//! The words and the remedy for each cause of a refused login.

use std::net::IpAddr;

use flotilla_api::access::RecordAction;
use flotilla_api::{Ruling, Verb};
use flotilla_cluster::login_monitor::RefusedLogin;
use flotilla_model::RecordKind;
use maud::{Html, html};

use crate::context::Context;
use crate::pages::records;
use crate::pages::user::edit_url;
use crate::ui;

pub struct Cause {
    pub words: &'static str,
    pub remedy: &'static str,
}

/// Explains a cause as the API names it.
pub fn cause(code: &str) -> Cause {
    let (words, remedy) = match code {
        "disabled" => ("Disabled", "Enable the user if it should have access."),
        "expired" => ("Expired", "Set a later expiry date."),
        "access_time" => ("Outside the access times", "Widen the access times, or check the time zone."),
        "address" => ("Address not allowed", "Allow the address if it is the partner's."),
        "method" => ("Method not allowed", "Allow the method, or ask the partner to use the other one."),
        "protocol" => ("Protocol not allowed", "Allow the protocol, or ask the partner to use another one."),
        "unknown_user" => ("No such user", "Check the spelling of the name."),
        "wrong_credential" => ("Wrong password or key", "Ask the partner to check it, or set a new one."),
        "one_time_code" => {
            ("One-time code refused", "Each connection needs a new code. Check the clock, or set a new secret.")
        }
        "code_missing" => ("One-time code missing", "The client must ask for it. Over FTP, it follows the password."),
        "password_missing" => ("Password missing", "The client must send a password after its key."),
        "setup_needed" => {
            ("Setup not finished", "The partner must log in to the portal. Open the setup again if it has expired.")
        }
        "no_key_taken" => ("No key accepted", "Compare the fingerprint with those of the user's keys."),
        "nothing_tried" => ("No credential offered", "Ask the partner whether the client finds its key or password."),
        "session_limit" => ("All sessions in use", "Raise the limit, or end an idle session."),
        "no_session" => ("Session could not start", "The credential was right. Check the home and its storage."),
        "unavailable" => ("Service unavailable", "Check the cluster. The partner can try again."),
        "no_common_algorithm" => ("No common algorithm", "Update the client, or widen sftp.algorithms."),
        "tls" => ("No TLS", "Set the client to FTPS, and make it trust the certificate."),
        "proxy_header" => ("Bad PROXY header", "Check the balancer and sftp.trusted_proxies."),
        "held_off" => ("Address held", "Correct the failing client, and then release the address."),
        "blocked" => ("Address blocked", "Remove the block, or put the partner's address on the safe list."),
        "too_many_connections" => ("Too many connections", "Raise that limit, or have the client open fewer."),
        _ => ("Refused", ""),
    };
    Cause { words, remedy }
}

/// Renders the link to the page with the remedy, if there is one and the caller may use it.
pub fn remedy_button(cx: &Context, username: &str, RefusedLogin { cause, reason, address, .. }: &RefusedLogin) -> Html {
    let edit = |label, section| {
        let (verb, url) = form_of(username, Ruling::group_in(reason), section);
        (label, verb, url)
    };
    let (label, verb, url) = match cause.as_str() {
        "held_off" | "blocked" => return address_button(cx, *address),
        "one_time_code" | "code_missing" => {
            ("One-time codes", Verb::SetUserTotp, ui::url("/user/totp", &[("name", username)]))
        }
        "setup_needed" => ("Guided setup", Verb::SetUserSetup, ui::url("/user/setup", &[("name", username)])),
        "tls" => edit("Change the FTP rules", "ftp"),
        "disabled" if cx.path != "/user" => ("Open the user", Verb::GetUser, ui::url("/user", &[("name", username)])),
        "access_time" => edit("Change the times", "access_time"),
        "expired" => edit("Change the expiry", "rules"),
        "address" => edit("Change the addresses", "rules"),
        "protocol" => edit("Change the protocols", "rules"),
        "method" | "password_missing" => edit("Change the methods", "rules"),
        "wrong_credential" | "no_key_taken" => edit("Change the login", "login"),
        "session_limit" => edit("Change the limit", "limits"),
        "no_session" | "unavailable" => ("Check the cluster", Verb::GetStatus, ui::url("/cluster", &[])),
        _ => return Html::default(),
    };
    html! { @if cx.may(verb) { a.button.slim href=(url) { (label) } } }
}

/// Returns the section of the form that sets a rule, which is the user's or a group's, and the right to use that form.
pub fn form_of(username: &str, group: Option<&str>, section: &str) -> (Verb, String) {
    let Some(group) = group else { return (Verb::UpdateUser, edit_url(username, section)) };
    let url = format!("{}#{section}", records::url(RecordKind::Group, "/edit", group));
    (Verb::Record(RecordAction::Update, RecordKind::Group), url)
}

/// Renders the link to an address's bans and list entries.
pub fn address_button(cx: &Context, address: IpAddr) -> Html {
    let url = ui::url("/logins", &[("address", &address.to_string())]);
    html! { @if cx.may(Verb::ListHeldAddresses) { a.button.slim href=(url) { "See the ban" } } }
}
