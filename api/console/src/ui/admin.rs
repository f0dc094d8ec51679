//! Renders what only the console shows: its addresses, the service's warnings and errors, and commands.

use flotilla_api::ApiError;
use flotilla_api::human::protocols;
use flotilla_model::Protocol;
use maud::{Html, ToHtml, html};

use super::{Icon, Tone, empty, notice, sentence, text, visible};
use crate::BASE;
use crate::fields::Fields;

/// Returns the address of a console page. Parameters with an empty value are left out.
pub fn url(path: &str, query: &[(&str, &str)]) -> String {
    let query = Fields::from_iter(query.iter().copied().filter(|(_, value)| !value.is_empty())).encode();
    format!("{BASE}{}{}{query}", path.trim_end_matches('/'), if query.is_empty() { "" } else { "?" })
}

/// Turns a warning of the service into a sentence that names its field by the label.
pub fn warning(message: &str) -> String {
    match message.split_once(": ") {
        Some((field, rest)) => sentence(&format!("{}: {rest}", flotilla_api::human::settings::label(field))),
        None => sentence(message),
    }
}

/// Returns the options of a choice between all protocols and a single one.
pub fn protocol_options() -> Vec<(&'static str, &'static str)> {
    let single = Protocol::ALL.map(|protocol| (protocol.filter_name(), protocols::label(protocol)));
    [("", "All")].into_iter().chain(single).collect()
}

/// Renders the content of a card whose data could not be read.
pub fn unavailable(error: &ApiError) -> Html {
    empty(Icon::Warn, "This could not be read", text(sentence(&error.message)), "")
}

/// Renders the warnings of the service about a stored record, if there are any.
pub fn warnings(warnings: &[String], button: impl ToHtml) -> Html {
    let lines = html! { @for (at, one) in warnings.iter().enumerate() { @if at > 0 { br; } (text(warning(one))) } };
    html! { @if !warnings.is_empty() { (notice(Tone::Warn, lines, button)) } }
}

/// Quotes words for a shell, and joins them.
pub fn shell_words(words: &[impl AsRef<str>]) -> String {
    let quote = |word: String| shlex::try_quote(&word).map(String::from).unwrap_or_default();
    Vec::from_iter(words.iter().map(|word| quote(visible(word.as_ref())))).join(" ")
}

/// Renders a `flotilla` command with these arguments.
pub fn command(arguments: &[impl AsRef<str>]) -> Html {
    html! { code.command { "flotilla " (shell_words(arguments)) } }
}
