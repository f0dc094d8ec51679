//! The page that checks whether a user may log in and do something in a folder.

use std::sync::Arc;

use flotilla_api::Verb;
use flotilla_api::access::RecordAction;
use flotilla_api::human::permissions::operations;
use flotilla_api::human::protocols::label;
use flotilla_api::service::records::dry_run::{AccessAnswer, AccessQuestion, Finding};
use flotilla_model::{Protocol, RecordKind};
use maud::{Html, html};

use super::{logins, records};
use crate::context::Context;
use crate::reply::{Outcome, Page};
use crate::route::Route;
use crate::ui::{self, Form, Icon, Tone};

/// The query's fields, which are also the options of `flotilla user check`.
const FIELDS: [&str; 6] = ["address", "protocol", "method", "permission", "folder", "file"];

/// The value of `protocol` for FTP without TLS.
const PLAIN_FTP: &str = "plain-FTP";

pub fn routes() -> Vec<Route> {
    vec![Route::get("/user/access", Verb::GetUser, show)]
}

fn protocol_options() -> Vec<(&'static str, &'static str)> {
    let options = Protocol::ALL.map(|protocol| match protocol {
        Protocol::Ssh => vec![("", label(protocol))],
        Protocol::Ftp => vec![(protocol.filter_name(), label(protocol)), (PLAIN_FTP, "FTP without TLS")],
        Protocol::Http => vec![(protocol.filter_name(), label(protocol))],
    });
    options.concat()
}

async fn show(cx: Arc<Context>) -> Outcome {
    let name = cx.query("name");
    let [address, protocol, method, permission, folder, file] = FIELDS.map(|field| cx.query(field).to_owned());
    let (no_tls, protocol) = (protocol == PLAIN_FTP, protocol.replace(PLAIN_FTP, "FTP"));
    let question = AccessQuestion { address, method, permission, folder, protocol, file, no_tls };
    let (result, error) = match cx.service.check_access(&cx.caller, name, &question).await {
        Ok(answer) => (findings(&cx, &answer), None),
        Err(error) if error.field.as_deref().is_some_and(|field| FIELDS.contains(&field)) => {
            let is_submitted = cx.visit.query.iter().any(|(field, _)| FIELDS.contains(&field));
            let why =
                if is_submitted { "Correct the question." } else { "This user has address rules. Give an address." };
            (ui::card("Answer", "", ui::empty(Icon::Ask, "No answer yet", why, "")), is_submitted.then_some(error))
        }
        Err(error) => return Err(error),
    };
    let subtitle = html! { "What would happen if " (cx.user_link(name)) " came now? Nothing is changed." };
    let content = html! {
        (ui::heading("Check access", subtitle, ""))
        (ui::card("Question", "", question_form(&cx, &Form::new(&cx.visit.query, error.as_ref()))))
        (result)
    };
    Ok(Page::new(format!("Check access of {name}"), content).with_error(error.as_ref()).into())
}

fn question_form(cx: &Context, form: &Form<'_>) -> Html {
    let methods = [("", "Any credential"), ("publickey", "Key"), ("password", "Password"), ("sign-on", "Sign-on")];
    let operations = [("", "log in")].into_iter().chain(operations().map(|one| (one.name(), one.name())));
    html! { form.pad.form method="get" action=(ui::url(cx.path, &[])) {
        (ui::hidden([("name", cx.query("name"))]))
        div.columns {
            (form.field("address", "From address").hint("Such as 192.0.2.7.").text())
            (form.field("protocol", "Over").select(&protocol_options()))
            (form.field("method", "With").select(&methods))
            (form.field("permission", "Operation").select(&Vec::from_iter(operations)))
            (form.field("folder", "In folder").placeholder("/").text())
            (form.field("file", "File name").text())
        }
        div.row { button.button.main { "Check" } }
    } }
}

fn findings(cx: &Context, answer: &AccessAnswer) -> Html {
    let verdict = match (answer.allowed, cx.caller.has_quorum()) {
        (false, _) => ui::pill(Tone::Bad, "Refused"),
        (true, true) if answer.is_barred_lately => ui::pill(Tone::Warn, "Refused from its last address"),
        (true, true) => ui::pill(Tone::Good, "Allowed"),
        (true, false) => ui::pill(Tone::Warn, "Refused until a quorum is back"),
    };
    let mut command = Vec::from(["user", "check", cx.query("name")].map(str::to_owned));
    for field in FIELDS.into_iter().filter(|field| cx.visit.query.has(field)) {
        command.extend([format!("--{field}"), cx.query(field).replace(PLAIN_FTP, "FTP")]);
    }
    command.extend((cx.query("protocol") == PLAIN_FTP).then(|| "--no-tls".to_owned()));
    let content = html! {
        ul.list { @for one in &answer.findings { (finding(cx, one)) } }
        footer {
            (ui::command(&command))
            p.small.under {
                @if !cx.visit.query.has("address") { "Give an address to check bans. " }
                "Hooks, symlinks and missing folders are not checked."
            }
        }
    };
    html! { (ui::warnings(&answer.warnings, "")) (ui::card(html! { "Answer " (verdict) }, "", content)) }
}

fn finding(cx: &Context, finding: &Finding) -> Html {
    let (title, anchor) = match finding.check {
        "login" => ("Login rules", "rules"),
        "credential" => ("Credential", "login"),
        "session" => ("New session", "limits"),
        "storage" => ("Storage", "home"),
        "listener" => ("Listener", ""),
        "ban" => ("Lists and bans", ""),
        "mount" => ("Mounted folder", "virtual_folders"),
        "pattern" => ("File patterns", "file_patterns"),
        "name" => ("File name", "permissions"),
        "size" => ("Largest file", "limits"),
        "quota" => ("Quota", "limits"),
        "transfer" => ("Transfer quota", "transfer"),
        _ => ("Permission", "permissions"),
    };
    let (tone, word) = if finding.allowed { (Tone::Good, "passed") } else { (Tone::Bad, "failed") };
    let group = (finding.source == "group").then_some(finding.source_name.as_str());
    let (verb, url) = logins::form_of(cx.query("name"), group, anchor);
    html! { li {
        (ui::mark(tone, tone.icon()))
        div { (ui::text(ui::sentence(&finding.rule))) small { (title) ": " (word) } }
        @if !finding.allowed { @match (finding.source, cx.query("address").trim().parse()) {
            ("ban", Ok(address)) => (logins::address_button(cx, address)),
            ("user" | "group", _) if cx.may(verb) => a.button.slim href=(url) { "Edit" @if group.is_some() { " the group" } },
            ("folder", _) if cx.may(Verb::Record(RecordAction::Update, RecordKind::Folder)) => {
                a.button.slim href=(records::url(RecordKind::Folder, "/edit", &finding.source_name)) { "Edit the folder" }
            }
            _ => {},
        } }
    } }
}
