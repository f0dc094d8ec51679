//! Lists and revokes the links that a user has made in the portal.

use std::sync::Arc;

use flotilla_api::service::activity::links::links_of;
use flotilla_model::{State, User};
use maud::{Html, html};

use crate::confirm::Question;
use crate::context::Context;
use crate::reply::Outcome;
use crate::ui;

pub fn card(cx: &Context, state: &State, user: &User) -> Html {
    let (name, links) = (user.username.as_str(), links_of(state, user));
    let content = html! { ul.list { @for link in links.iter().rev() {
        li {
            div {
                (if link.kind == "drop" { "Takes files into " } else { "Gives " }) (ui::code(&link.path))
                @if link.has_subfolders { " with subfolders" }
                @if !link.label.is_empty() { ": " (ui::text(&link.label)) }
                small {
                    (link.id) " · " (ui::plural(link.uses, "use"))
                    @if link.max_uses > 0 { " of " (link.max_uses) } " · "
                    @if link.ended.is_empty() { "ends " (ui::time(link.expires_at)) } @else { "ended: " (link.ended) }
                }
                @for restriction in &link.restrictions { small { (ui::sentence(restriction)) } }
            }
            (cx.post_button("/user/link/revoke", &[("name", name), ("id", &link.id)], "slim danger", "Revoke…"))
        }
    } } };
    html! { @if !links.is_empty() { (cx.live("links", ui::card("Links", "", content))) } }
}

pub async fn revoke(cx: Arc<Context>) -> Outcome {
    let [name, id] = ["name", "id"].map(|field| cx.form.get(field));
    let page = ui::url("/user", &[("name", name)]);
    if !cx.is_confirmed(None) {
        return Ok(cx.ask(Question {
            title: format!("Revoke the link {id} of {name}?"),
            consequences: html! { p { "Its guests' transfers end at once. It cannot be brought back." } },
            command: ["link", "revoke", name, id].map(String::from).into(),
            button: "Revoke the link".into(),
            cancel: Some(page),
            ..Question::default()
        }));
    }
    let change = cx.service.revoke_link(&cx.caller, cx.request_id(), name, id).await?;
    Ok(cx.changed(&change, "The link has ended.").at(page))
}
