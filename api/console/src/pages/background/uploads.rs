//! Lists and removes the interrupted uploads that are kept for a resume.

use std::sync::Arc;

use flotilla_api::human::size;
use flotilla_api::service::request::rows::PageRequest;
use flotilla_proto::admin::v1::Upload;
use maud::{Html, html};

use super::{Content, ROWS, label, page_url, pager};
use crate::confirm::Question;
use crate::context::Context;
use crate::reply::Outcome;
use crate::ui::{self, Icon};

const CURSOR: &str = "uploads_after";
const COLUMNS: &[(&str, &str)] = &[("User", ""), ("File", ""), ("Size", "n wide"), ("Last written", "wide"), ("", "")];

pub async fn list(cx: &Context) -> Content {
    let page = PageRequest { after: cx.query(CURSOR).to_owned(), limit: ROWS + 1, ..PageRequest::default() };
    let (_, uploads) = cx.service.uploads(&cx.caller, None, page).await?;
    let next =
        uploads.get(ROWS - 1).filter(|_| uploads.len() > ROWS).map(|last| format!("{}/{}", last.username, last.id));
    let rows = html! { @for upload in uploads.iter().take(ROWS) { (row(cx, upload)) } };
    Ok(html! {
        @if uploads.is_empty() {
            (ui::empty(Icon::Up, "No upload to resume", "The data of an interrupted upload waits here.", ""))
        } @else {
            (ui::table("Unfinished uploads", COLUMNS, rows))
        }
        (pager(cx, CURSOR, next))
    })
}

fn row(cx: &Context, upload: &Upload) -> Html {
    let (file, kept) = (ui::visible(&upload.name), size::display(upload.kept_size));
    let fields = [("name", upload.username.as_str()), ("id", &upload.id), ("file", &file), ("kept", &kept)];
    html! {
        tr {
            td { (cx.user_link(&upload.username)) }
            td.cut title=(file) { (ui::code(&file)) }
            td.n.wide { (ui::bytes(upload.kept_size)) }
            td.wide { (ui::time(upload.modified_at)) }
            td.n {
                @if upload.in_use { span.pill { "In use" } }
                @else { (cx.post_button("/background/upload/remove", &fields, "slim danger", label("Remove…", &file))) }
            }
        }
    }
}

pub async fn remove(cx: Arc<Context>) -> Outcome {
    let [name, id, file, kept] = ["name", "id", "file", "kept"].map(|field| cx.form.get(field));
    if !cx.is_confirmed(None) {
        return Ok(cx.ask(Question {
            title: format!("Remove this upload of {name}?"),
            consequences: html! {
                p { "This deletes the " b { (ui::text(kept)) } " received so far of " (ui::code(file)) "." }
                p { "The client must then send the whole file again. Stored files stay." }
            },
            command: ["upload", "remove", name, id].map(String::from).into(),
            button: "Remove the upload".into(),
            cancel: Some(page_url()),
            ..Question::default()
        }));
    }
    let change = cx.service.remove_upload(&cx.caller, cx.request_id(), name, id.to_owned()).await?;
    Ok(cx.changed(&change, "The upload is removed. A scan deletes its data and frees its quota.").at(page_url()))
}
