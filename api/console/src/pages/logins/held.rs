//! Lists the addresses that nodes refuse for a while, and releases them.

use std::sync::Arc;

use flotilla_api::Verb;
use flotilla_cluster::login_monitor::BannedAddress;
use flotilla_model::NodeId;
use maud::{Html, html};

use super::{MAX_ROWS, footer, nothing};
use crate::context::Context;
use crate::reply::{Notice, Outcome};
use crate::ui;

const COLUMNS: [(&str, &str); 6] =
    [("Address", ""), ("Held off", "wide"), ("Node", "wide"), ("Reason", "wide"), ("Until", ""), ("", "n")];

pub async fn card(cx: &Context) -> Html {
    if !cx.may(Verb::ListHeldAddresses) {
        return Html::default();
    }
    let mut report = match cx.service.banned_addresses(&cx.caller, false).await {
        Ok(report) => report,
        Err(error) => return ui::card("Held addresses", "", ui::unavailable(&error)),
    };
    // The address that was asked for comes first, so that a long list does not hide it.
    let wanted = cx.query("address").trim().parse().ok();
    let holds_wanted = |range: flotilla_auth::Cidr| wanted.is_some_and(|address| range.contains(address));
    report.rows.sort_by_cached_key(|(_, held)| !held.source.parse().is_ok_and(holds_wanted));
    let rows = html! { @for (node, held) in report.rows.iter().take(MAX_ROWS) { (row(cx, *node, held)) } };
    let content = html! {
        @if report.rows.is_empty() { (nothing("No address is held", &report.unanswered)) }
        @else { (ui::table("Held addresses", &COLUMNS, rows)) }
        (footer(cx, report.rows.len(), &report.unanswered, "An address that fails too often is held for a while."))
    };
    ui::card("Held addresses", "", content)
}

fn row(cx: &Context, node: NodeId, held: &BannedAddress) -> Html {
    let (address, label) = ([("address", held.source.as_str())], html! { "Release" span.unseen { " " (held.source) } });
    html! {
        tr {
            td { a.name href=(ui::url("/logins", &address)) { (ui::code(&held.source)) } }
            td.wide { @if held.door == "admin" { "Admin logins" } @else { "SFTP and FTP" } }
            td.wide { (ui::text(cx.service.node_name(node))) }
            td.wide.prose { (ui::text(&held.reason)) }
            td { (ui::clock(held.until)) }
            td.n { (cx.post_button("/logins/release", &address, "slim", label)) }
        }
    }
}

pub async fn release(cx: Arc<Context>) -> Outcome {
    let address = cx.form.get("address").trim();
    let change = cx.service.release_address(&cx.caller, cx.request_id(), address).await?;
    let notice = change.unconfirmed.iter().fold(Notice::good(format!("Released {address}.")), |notice, node| {
        notice.with_warning(&format!("{} does not answer, and may still hold it.", cx.service.node_name(*node)))
    });
    Ok(notice.at(ui::url("/logins", &[])))
}
