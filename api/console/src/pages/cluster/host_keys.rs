//! Lists and rotates the SSH host keys.

use std::sync::Arc;

use flotilla_api::HostKeyView;
use maud::{Html, html};

use super::page_url;
use crate::confirm::Question;
use crate::context::Context;
use crate::reply::Outcome;
use crate::ui;

const NAME_TO_TYPE: &str = "host keys";

pub async fn card(cx: &Context) -> Html {
    let keys = cx.service.list_host_keys(&cx.caller).await;
    let rotate = html! { div { (cx.post_button("/cluster/rotate-host-keys", &[], "slim danger", "Rotate…")) } };
    ui::card("Host keys", rotate, keys.map_or_else(|error| ui::unavailable(&error), |(_, keys)| list(&keys)))
}

fn list(keys: &[HostKeyView]) -> Html {
    html! {
        ul.list {
            @for (position, key) in keys.iter().enumerate() {
                @let id = format!("host-key-{position}");
                li {
                    div {
                        b { (key.algorithm) } " " (ui::code(&key.fingerprint))
                        @if key.is_next { " " (ui::pill(ui::Tone::Soft, "Announced")) }
                        small id=(id) { (ui::code(&key.public_key)) }
                    }
                    (ui::copy_button(&id))
                }
            }
        }
    }
}

pub async fn rotate(cx: Arc<Context>) -> Outcome {
    if cx.is_confirmed(Some(NAME_TO_TYPE)) {
        let (change, _) = cx.service.replace_host_keys(&cx.caller, cx.request_id(), None).await?;
        let text =
            "The host keys are replaced, from each node's next connection on. Send the new ones to your partners.";
        return Ok(cx.changed(&change, text).at(page_url()));
    }
    let (_, keys) = cx.service.list_host_keys(&cx.caller).await?;
    Ok(cx.ask(Question {
        title: "Rotate the host keys?".into(),
        consequences: html! {
            p { "This replaces " b { (ui::plural(keys.len(), "key")) } " on all nodes. Running sessions stay." }
            p { "Every client that knows the old keys will warn, and may refuse to connect until it has the new ones." }
        },
        command: ["host-key", "rotate", "--yes"].map(String::from).into(),
        button: "Rotate the host keys".into(),
        name_to_type: Some(NAME_TO_TYPE.into()),
        cancel: Some(page_url()),
        ..Question::default()
    }))
}
