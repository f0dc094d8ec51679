//! Asks before a change that ends sessions or cannot be undone.

use flotilla_api::ApiError;
use maud::{Html, html};

use crate::context::Context;
use crate::fields::{CSRF, REQUEST_ID};
use crate::reply::{Page, Reply};
use crate::ui::{self, Form};

const CONFIRMED: &str = "confirmed";
const TYPED_NAME: &str = "typed_name";
const BACK: &str = "back";

/// A question about the posted form. The answer posts the same fields to the same route.
#[derive(Default)]
pub struct Question {
    pub title: String,
    /// What the change does, with numbers.
    pub consequences: Html,
    /// The arguments of the `flotilla` command that does the same, if there is one.
    pub command: Vec<String>,
    /// The label of the button that confirms.
    pub button: String,
    /// The name that the admin must type.
    pub name_to_type: Option<String>,
    /// The address behind Cancel. Without one, a Back button posts the form again: see [`Context::went_back`].
    pub cancel: Option<String>,
    /// Further fields for the answer, such as the revision that the question describes.
    pub fields: Vec<(&'static str, String)>,
}

impl Context {
    /// Returns whether the form answers a question with yes, and holds the name that had to be typed.
    pub fn is_confirmed(&self, name_to_type: Option<&str>) -> bool {
        let is_typed = name_to_type.is_none_or(|name| self.form.get(TYPED_NAME).trim() == name);
        self.form.has(CONFIRMED) && !self.went_back() && is_typed
    }

    /// Returns whether the admin wants to return from a question to the form.
    pub fn went_back(&self) -> bool {
        self.form.has(BACK)
    }

    pub fn ask(&self, question: Question) -> Reply {
        let mistyped = question.name_to_type.as_ref().filter(|_| self.form.has(CONFIRMED));
        let error = mistyped.map(|name| ApiError::field(TYPED_NAME, format_args!("type {name} exactly")));
        let form = Form::new(&self.form, error.as_ref());
        let mut answer = self.form.without(&[CSRF, REQUEST_ID, TYPED_NAME, BACK]);
        answer.set(CONFIRMED, "yes");
        question.fields.iter().for_each(|(name, value)| answer.set(name, value));
        let content = html! {
            form.card.narrow.question.form method="post" action=(self.visit.target) {
                h1 { (ui::text(&question.title)) }
                div.form { (question.consequences) }
                @if !question.command.is_empty() { (ui::command(&question.command)) }
                @if let Some(name) = &question.name_to_type {
                    (form.field(TYPED_NAME, &format!("Type {name} to confirm")).required().autofocus().text())
                }
                (self.form_tokens()) (ui::hidden(answer.iter()))
                div.row {
                    (self.submit("main danger", ui::text(&question.button)))
                    @if let Some(cancel) = &question.cancel { a.button href=(cancel) { "Cancel" } }
                    @else { button.button name=(BACK) value="yes" formnovalidate { "Back" } }
                }
            }
        };
        Page::new(question.title, content).with_error(error.as_ref()).into()
    }
}
