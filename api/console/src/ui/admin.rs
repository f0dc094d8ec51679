//! Renders what only the console shows: its addresses, the service's warnings and errors, and commands.

use flotilla_api::ApiError;
use maud::{Markup, Render, html};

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

/// Names the served protocols in a list of SFTPGo's names, if it has any.
pub fn protocols(names: &[String]) -> Option<&'static str> {
    match ["SSH", "FTP"].map(|protocol| names.iter().any(|name| name == protocol)) {
        [true, true] => Some("SFTP and FTP"),
        [true, false] => Some("SFTP"),
        [false, true] => Some("FTP"),
        [false, false] => names.iter().any(|name| name == "HTTP").then_some("The portal"),
    }
}

/// Renders the content of a card whose data could not be read.
pub fn unavailable(error: &ApiError) -> Markup {
    empty(Icon::Warn, "This could not be read", text(sentence(&error.message)), "")
}

/// Renders the warnings of the service about a stored record, if there are any.
pub fn warnings(warnings: &[String], button: impl Render) -> Markup {
    let lines = html! { @for (at, one) in warnings.iter().enumerate() { @if at > 0 { br; } (text(warning(one))) } };
    html! { @if !warnings.is_empty() { (notice(Tone::Warn, lines, button)) } }
}

/// Quotes words for a shell, and joins them.
pub fn shell_words(words: &[impl AsRef<str>]) -> String {
    let quote = |word: String| shlex::try_quote(&word).map(String::from).unwrap_or_default();
    Vec::from_iter(words.iter().map(|word| quote(visible(word.as_ref())))).join(" ")
}

/// Renders a `flotilla` command with these arguments.
pub fn command(arguments: &[impl AsRef<str>]) -> Markup {
    html! { code.command { "flotilla " (shell_words(arguments)) } }
}
