//! Renders headings, cards, notices, meters and other parts that many pages use. Pass "" for a slot that stays empty.

use maud::{Html, ToHtml, html};

use crate::{Cookies, Icon, text};

/// The colour of a state. It always comes with an icon and a word.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tone {
    Bad,
    Warn,
    Soft,
    Good,
}

impl Tone {
    pub fn class(self) -> &'static str {
        match self {
            Tone::Bad => "bad",
            Tone::Warn => "warn",
            Tone::Soft => "soft",
            Tone::Good => "good",
        }
    }

    pub fn icon(self) -> Icon {
        match self {
            Tone::Bad => Icon::Bad,
            Tone::Warn => Icon::Warn,
            Tone::Soft => Icon::Dash,
            Tone::Good => Icon::Ok,
        }
    }
}

/// Renders a page's heading, the line below it, and its buttons.
pub fn heading(title: impl ToHtml, subtitle: impl ToHtml, buttons: impl ToHtml) -> Html {
    html! { div.head { div { h1 { (title) } p.soft { (subtitle) } } div.row { (buttons) } } }
}

/// Renders a card. `corner` is one element that stands right of the title.
pub fn card(title: impl ToHtml, corner: impl ToHtml, content: impl ToHtml) -> Html {
    html! { section.card { header { h2 { (title) } (corner) } (content) } }
}

/// Renders a table that scrolls by itself if it is too wide. Each column has a title and CSS classes: `n` for
/// numbers, and `wide` to hide it on narrow screens. A column without a title holds buttons.
pub fn table(label: &str, columns: &[(&str, &str)], rows: Html) -> Html {
    html! {
        div.scroll tabindex="0" role="group" aria-label=(label) {
            table {
                thead { tr {
                    @for (title, classes) in columns {
                        th scope="col" class=(classes) { (title) @if title.is_empty() { span.unseen { "Actions" } } }
                    }
                } }
                tbody { (rows) }
            }
        }
    }
}

pub fn pill(tone: Tone, word: impl ToHtml) -> Html {
    html! { span.pill.(tone.class()) { (tone.icon()) (word) } }
}

/// Renders an icon in a circle.
pub fn mark(tone: Tone, icon: Icon) -> Html {
    html! { span.mark.(tone.class()) { (icon) } }
}

pub fn notice(tone: Tone, text: impl ToHtml, button: impl ToHtml) -> Html {
    html! { div.notice.(tone.class()) { (tone.icon()) p { (text) } (button) } }
}

/// Renders the content of a card that has nothing to list.
pub fn empty(icon: Icon, title: impl ToHtml, text: impl ToHtml, buttons: impl ToHtml) -> Html {
    html! { div.empty { (mark(Tone::Soft, icon)) b { (title) } p.soft { (text) } div.row { (buttons) } } }
}

/// Renders a bar for the used and the arriving part of a limit. It turns amber at 90 %.
pub fn meter(used: u64, arriving: u64, limit: u64) -> Html {
    let percent = |amount: u64| (amount as f64 * 100.0 / limit.max(1) as f64).min(100.0);
    let width = |amount| format!("{:.1}%", percent(amount));
    html! {
        svg.meter.warn[percent(used.saturating_add(arriving)) >= 90.0] aria-hidden="true" {
            rect width=(width(used)) height="6" {}
            @if arriving > 0 { rect.coming x=(width(used)) width=(width(arriving)) height="6" {} }
        }
    }
}

/// Renders links of which one is current. Each has a label, an address, and whether it is the current one.
pub fn tabs<'a>(label: &str, links: impl IntoIterator<Item = (&'a str, String, bool)>) -> Html {
    html! {
        nav.tabs aria-label=(label) {
            @for (label, url, is_current) in links {
                a href=(url) aria-current=[is_current.then_some("true")] { (label) }
            }
        }
    }
}

/// Renders a button that copies the text of the element with this id.
pub fn copy_button(id: &str) -> Html {
    html! { button.button.slim.scripted type="button" data-copy=(id) aria-live="polite" { "Copy" } }
}

/// Renders the result of a change with the focus, so that screen readers announce it.
pub fn result(is_warning: bool, message: &str) -> Html {
    let tone = if is_warning { Tone::Warn } else { Tone::Good };
    html! { div #result role="status" tabindex="-1" autofocus { (notice(tone, text(message), "")) } }
}

/// Renders the result that the previous request has left in a cookie.
pub fn last_result(cookies: &Cookies) -> Html {
    cookies.notice().map(|(is_warning, message)| result(is_warning, &message)).unwrap_or_default()
}

pub fn brand(name: &str) -> Html {
    html! {
        div.brand {
            svg viewBox="0 0 28 24" aria-hidden="true" {
                path fill="#6db8f7" d="M7 9v9H1zM27 6v12h-7z" {}
                path fill="#fff" d="M18 1v17H9zM2 20h24l-2 3H4z" {}
            }
            span { (name) }
        }
    }
}

/// Returns whether a part of a page has no content. It copies the part, because `Html` lends no text.
pub fn is_blank(part: &Html) -> bool {
    part.clone().into_string().is_empty()
}
