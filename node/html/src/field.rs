//! Renders one input of a form, with its label, hint and error.

use maud::{Html, ToHtml, html};

use crate::{text, visible};

/// One labelled input.
pub struct Field<'a> {
    name: &'a str,
    label: &'a str,
    value: &'a str,
    error: Option<String>,
    hint: Html,
    placeholder: Option<&'a str>,
    autocomplete: Option<&'a str>,
    is_required: bool,
    has_focus: bool,
    form_has_error: bool,
}

pub fn hidden<'a>(fields: impl IntoIterator<Item = (&'a str, &'a str)>) -> Html {
    html! { @for (name, value) in fields { input type="hidden" name=(name) value=(value); } }
}

impl<'a> Field<'a> {
    pub fn new(name: &'a str, label: &'a str, value: &'a str, error: Option<String>, form_has_error: bool) -> Self {
        let (has_focus, hint, placeholder, autocomplete) = (error.is_some(), Html::default(), None, None);
        Field {
            name,
            label,
            value,
            error,
            hint,
            placeholder,
            autocomplete,
            is_required: false,
            has_focus,
            form_has_error,
        }
    }

    pub fn hint(self, hint: impl ToHtml) -> Self {
        Field { hint: hint.to_html(), ..self }
    }

    pub fn placeholder(self, placeholder: &'a str) -> Self {
        Field { placeholder: Some(placeholder), ..self }
    }

    pub fn autocomplete(self, purpose: &'a str) -> Self {
        Field { autocomplete: Some(purpose), ..self }
    }

    pub fn required(self) -> Self {
        Field { is_required: true, ..self }
    }

    /// Gives the field the focus, unless an error needs it.
    pub fn autofocus(self) -> Self {
        Field { has_focus: self.has_focus || !self.form_has_error, ..self }
    }

    pub fn text(self) -> Html {
        self.input("text")
    }

    /// Renders a password input that browsers do not fill with the person's own password.
    pub fn password(self) -> Html {
        Field { autocomplete: self.autocomplete.or(Some("new-password")), ..self }.input("password")
    }

    /// Renders a text input that suggests the options of the `datalist` with this id.
    pub fn suggesting(self, list: &str) -> Html {
        self.labelled(self.control("text", self.value, Some(list)))
    }

    pub fn input(self, kind: &str) -> Html {
        self.labelled(self.control(kind, self.value, None))
    }

    /// Renders a number with a choice of units, which is the field `NAME.unit`.
    pub fn amount(self, number: &str, unit: &str, units: &[&str]) -> Html {
        let listed = units.iter().copied().chain((!units.contains(&unit)).then_some(unit));
        self.labelled(html! { div.amount {
            (self.control("text", number, None))
            select name={ (self.name) ".unit" } aria-label={ "Unit of " (self.label) } {
                @for one in listed { option value=(one) selected[one == unit] { (visible(one)) } }
            }
        } })
    }

    fn control(&self, kind: &str, value: &str, list: Option<&str>) -> Html {
        html! {
            input id=(self.id()) type=(kind) name=(self.name) value=(value) placeholder=[self.placeholder] list=[list]
                autocomplete=[self.autocomplete] autocapitalize="off" spellcheck="false" required[self.is_required]
                autofocus[self.has_focus] aria-invalid=[self.invalid()] aria-describedby=(self.note_id());
        }
    }

    pub fn textarea(self, rows: usize) -> Html {
        // HTML drops the first line end of a textarea.
        self.labelled(html! {
            textarea id=(self.id()) name=(self.name) rows=(rows) placeholder=[self.placeholder] spellcheck="false"
                required[self.is_required] autofocus[self.has_focus] aria-invalid=[self.invalid()]
                aria-describedby=(self.note_id()) { "\n" (self.value) }
        })
    }

    /// Renders a list of values with their labels. A current value that is not among them is added.
    pub fn select(self, options: &[(&str, &str)]) -> Html {
        let is_listed = self.value.is_empty() || options.iter().any(|(value, _)| *value == self.value);
        self.labelled(html! {
            select id=(self.id()) name=(self.name) autofocus[self.has_focus] aria-invalid=[self.invalid()]
                aria-describedby=(self.note_id()) {
                @for (value, label) in options.iter().copied().chain((!is_listed).then_some((self.value, self.value))) {
                    option value=(value) selected[value == self.value] { (visible(label)) }
                }
            }
        })
    }

    fn labelled(&self, control: Html) -> Html {
        html! {
            div.field {
                label for=(self.id()) { (visible(self.label)) }
                (control)
                small id=(self.note_id()) { @if let Some(error) = &self.error { b.bad { (text(error)) } } (self.hint) }
            }
        }
    }

    fn id(&self) -> String {
        format!("field-{}", self.name)
    }

    fn note_id(&self) -> String {
        format!("note-{}", self.name)
    }

    fn invalid(&self) -> Option<&'static str> {
        self.error.as_ref().map(|_| "true")
    }
}
