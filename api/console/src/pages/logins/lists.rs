//! The block and safe lists: shows them, and adds and removes entries.

use std::sync::Arc;

use flotilla_api::service::AppliedChange;
use flotilla_api::service::records::bans::parse_range;
use flotilla_api::{ApiError, Verb};
use flotilla_model::{Ban, BanMode, BanSpec, Cidr};
use maud::{Html, html};

use super::MAX_ROWS;
use crate::confirm::Question;
use crate::context::Context;
use crate::failure;
use crate::fields::{Fields, Parse};
use crate::pages::preview;
use crate::reply::{Notice, Outcome, Page, Reply};
use crate::ui::{self, Form, Icon, Tone};

const TITLE: &str = "Blocked and safe addresses";
const RULE: &str = "The narrowest entry decides. The lists apply to new logins of users, on all nodes.";
const COLUMNS: [(&str, &str); 6] =
    [("Address", ""), ("List", ""), ("Protocols", "wide"), ("Description", "wide"), ("Since", "wide"), ("", "n")];
const MODES: [(&str, &str, &str); 2] = [
    ("block", "Block", "Refused until you remove the entry. Open sessions continue."),
    ("safe", "Safe", "Never held after failed logins, and exempt from a wider block."),
];

pub async fn card(cx: &Context) -> Html {
    if !cx.may(Verb::ListBans) {
        return Html::default();
    }
    let url = ui::url("/logins/ban", &[("address", cx.query("address"))]);
    let add = html! { @if cx.may(Verb::PutBan) { a.button.slim href=(url) { (Icon::Plus) "Add an address" } } };
    ui::card(TITLE, add, entries(cx).await.unwrap_or_else(|error| ui::unavailable(&error)))
}

/// Renders the entries that overlap the page's address filter.
async fn entries(cx: &Context) -> Result<Html, ApiError> {
    let (state, wanted) =
        (cx.service.ban_lists(&cx.caller, false).await?, parse_range("address", cx.query("address")).ok());
    let overlaps =
        |range: Cidr| wanted.is_none_or(|wanted| wanted.contains(range.address()) || range.contains(wanted.address()));
    let shown = Vec::from_iter(state.list_entries(None).filter(|entry| overlaps(entry.range)).take(MAX_ROWS));
    let all = state.list_entry_count();
    Ok(html! {
        @if all == 0 { (ui::empty(Icon::Door, "No address is listed", "", "")) }
        @else if shown.is_empty() { (ui::empty(Icon::Find, "No entry covers this address", "", "")) }
        @else { (ui::table(TITLE, &COLUMNS, html! { @for entry in &shown { (row(cx, entry)) } })) }
        footer.small {
            @if shown.len() < all { "These are " (shown.len()) " of " (ui::count(all)) ". Search to find others. " }
            (RULE)
        }
    })
}

fn row(cx: &Context, entry: &Ban) -> Html {
    let (address, revision) = (entry.range.to_string(), entry.revision.to_string());
    let (fields, label) =
        ([("address", &*address), ("revision", &revision)], html! { "Remove" span.unseen { " " (address) } });
    let (tone, word) = if entry.spec.mode == BanMode::Safe { (Tone::Good, "Safe") } else { (Tone::Bad, "Blocked") };
    html! {
        tr {
            td { a.name href=(ui::url("/logins", &fields[..1])) { (ui::code(&address)) } }
            td { (ui::pill(tone, word)) }
            td.wide {
                @if entry.spec.protocols.is_empty() { "All" } @else {
                    (ui::text(entry.spec.protocols.join(" and ").replace("SSH", "SFTP")))
                }
            }
            td.wide.prose { (ui::text(&entry.spec.description)) }
            td.wide { (ui::time(entry.updated_at)) }
            td.n { (cx.post_button("/logins/unban", &fields, "slim", label)) }
        }
    }
}

pub async fn show_new(cx: Arc<Context>) -> Outcome {
    Ok(form_page(&cx, &Fields::from_iter([("address", cx.query("address")), ("mode", "block")]), None))
}

fn form_page(cx: &Context, values: &Fields, error: Option<&ApiError>) -> Reply {
    let (title, form) = ("Block an address, or make it safe", Form::new(values, error));
    let address = form.field("address", "Address or range").hint("Such as 192.0.2.0/24. Its former entry is replaced.");
    let protocols = ui::protocol_options();
    let fields = html! {
        div.columns {
            (address.required().autofocus().text())
            (form.field("protocols", "Protocols").select(&protocols))
        }
        (form.choices("mode", "List", &MODES))
        (form.field("description", "Description").text())
    };
    let card = cx.form_card(&form, fields, "Add to the list", ui::url("/logins", &[]));
    Page::new(title, html! { (ui::heading(title, RULE, "")) (card) }).with_error(error).into()
}

pub async fn add(cx: Arc<Context>) -> Outcome {
    if cx.went_back() {
        return Ok(form_page(&cx, &cx.form, None));
    }
    try_add(&cx).await.or_else(|error| Ok(form_page(&cx, &cx.form, Some(&failure::for_form(error)?))))
}

async fn try_add(cx: &Context) -> Outcome {
    let range = parse_range("address", cx.form.get("address"))?;
    let mode = if cx.form.get("mode") == "safe" { BanMode::Safe } else { BanMode::Block };
    let protocols = Vec::from_iter(cx.form.has("protocols").then(|| cx.form.get("protocols").to_owned()));
    let spec = BanSpec { mode, protocols, description: cx.form.get("description").to_owned() };
    if !cx.is_confirmed(None) {
        let preview = cx.service.preview_ban(&cx.caller, range, spec.clone(), true).await?;
        if preview.is_risky() {
            let (button, consequences) =
                (format!("Put {range} on the {} list", mode.word()), preview::render(&preview, ""));
            return Ok(cx.ask(Question { title: format!("{button}?"), consequences, button, ..Question::default() }));
        }
    }
    let change = cx.service.add_ban(&cx.caller, cx.request_id(), range, spec).await?;
    Ok(report(cx, &change, format!("{range} is on the {} list.", mode.word())))
}

pub async fn remove(cx: Arc<Context>) -> Outcome {
    let range = parse_range("address", cx.form.get("address"))?;
    if !cx.is_confirmed(None)
        && let Ok(preview) = cx.service.preview_unban(&cx.caller, range).await
        && preview.is_risky()
    {
        let (title, consequences) = (format!("Remove the entry for {range}?"), preview::render(&preview, ""));
        let cancel = Some(ui::url("/logins", &[]));
        return Ok(cx.ask(Question { title, consequences, button: "Remove".into(), cancel, ..Question::default() }));
    }
    let change = cx.service.delete_ban(&cx.caller, cx.request_id(), range, cx.form.number("revision")?).await?;
    Ok(report(&cx, &change, format!("The entry for {range} is removed.")))
}

fn report(cx: &Context, change: &AppliedChange, text: String) -> Reply {
    let notice = change.unconfirmed.iter().fold(Notice::good(text), |notice, node| {
        notice.with_warning(&format!("{} does not answer, and may not know it yet.", cx.service.node_name(*node)))
    });
    notice.at(ui::url("/logins", &[]))
}
