//! Renders form fields with their values, and puts an error and the focus at the field that the error names.

use std::sync::atomic::{AtomicBool, Ordering};

use flotilla_api::ApiError;
use maud::{Html, ToHtml, html};

use super::{Field, Tone, notice, sentence, text};
use crate::failure;
use crate::fields::Fields;

/// The values and the error of a form. Fields are named as in the API, so that its errors find them.
pub struct Form<'a> {
    pub values: &'a Fields,
    error: Option<&'a ApiError>,
    /// Whether a field has shown the error.
    is_error_shown: AtomicBool,
}

impl<'a> Form<'a> {
    pub fn new(values: &'a Fields, error: Option<&'a ApiError>) -> Form<'a> {
        Form { values, error, is_error_shown: AtomicBool::new(false) }
    }

    /// Renders the error unless a field has shown it. Render the fields first, and place this above them.
    pub fn problem(&self) -> Html {
        html! {
            @if let Some(error) = self.error.filter(|_| !self.is_error_shown.load(Ordering::Relaxed)) {
                @let message = html! { (failure::advice(error)) " " (text(sentence(&error.message))) };
                div role="alert" tabindex="-1" autofocus { (notice(Tone::Bad, message, "")) }
            }
        }
    }

    /// Returns the error's text if it names this field or a part of it, such as `public_keys[1]`.
    pub fn error_at(&self, name: &str) -> Option<String> {
        let error = self.error?;
        let field = error.field.as_deref().filter(|field| field.split(['.', '[']).any(|part| part == name))?;
        self.is_error_shown.store(true, Ordering::Relaxed);
        Some(sentence(error.message.strip_prefix(&format!("{field}: ")).unwrap_or(&error.message)))
    }

    /// Like [`Self::error_at`], but the text keeps the name of the part.
    pub fn error_within(&self, name: &str) -> Option<String> {
        self.error_at(name).and(self.error).map(|error| sentence(error.message.trim_start_matches(&format!("{name}."))))
    }

    pub fn field<'b>(&'b self, name: &'b str, label: &'b str) -> Field<'b> {
        Field::new(name, label, self.values.get(name), self.error_at(name), self.error.is_some())
    }

    pub fn checkbox(&self, name: &str, value: &str, label: impl ToHtml) -> Html {
        let is_checked = self.values.all(name).contains(&value);
        html! { label.check { input type="checkbox" name=(name) value=(value) checked[is_checked]; span { (label) } } }
    }

    /// Renders radio buttons as tiles. Each has a value, a label and an explanation.
    pub fn choices(&self, name: &str, legend: &str, choices: &[(&str, &str, &str)]) -> Html {
        html! {
            fieldset.choices {
                legend { (legend) }
                @for (value, label, explanation) in choices {
                    label.check {
                        input type="radio" name=(name) value=(value) checked[self.values.get(name) == *value];
                        span { b { (label) } " " small { (explanation) } }
                    }
                }
            }
        }
    }
}
