//! What a handler returns: a page, the result of a change, or a download.

use axum::body::Body;
use flotilla_api::ApiError;
use http::StatusCode;
use maud::Html;

/// The result of a handler. An error becomes a page that retains the form and can send it again.
pub type Outcome = Result<Reply, ApiError>;

pub enum Reply {
    Page(Page),
    /// Leads to another page, which shows the notice once.
    Redirect {
        to: String,
        notice: Option<Notice>,
    },
    /// A file to save. Its name must need no quoting.
    Download {
        name: String,
        media_type: &'static str,
        body: Body,
    },
}

pub struct Page {
    pub title: String,
    pub status: StatusCode,
    /// The content inside the frame, with one `h1`.
    pub content: Html,
}

impl Page {
    pub fn new(title: impl Into<String>, content: Html) -> Page {
        Page { title: title.into(), status: StatusCode::OK, content }
    }

    /// Gives the page the HTTP status of the error that it shows.
    pub fn with_error(self, error: Option<&ApiError>) -> Page {
        let status = error.and_then(|error| StatusCode::from_u16(error.code.wire_info().1).ok());
        Page { status: status.unwrap_or(self.status), ..self }
    }
}

impl From<Page> for Reply {
    fn from(page: Page) -> Reply {
        Reply::Page(page)
    }
}

/// A text that says what holds after a change.
pub struct Notice {
    pub is_warning: bool,
    pub text: String,
}

impl Notice {
    pub fn good(text: impl Into<String>) -> Notice {
        Notice { is_warning: false, text: text.into() }
    }

    pub fn warning(text: impl Into<String>) -> Notice {
        Notice { is_warning: true, text: text.into() }
    }

    /// Appends a sentence, and makes the notice a warning.
    pub fn with_warning(self, sentence: &str) -> Notice {
        Notice::warning(format!("{} {sentence}", self.text))
    }

    /// Shows the notice on the page at `to`.
    pub fn at(self, to: String) -> Reply {
        Reply::Redirect { to, notice: Some(self) }
    }
}

impl maud::ToHtml for Notice {
    fn append_html_to(&self, output: &mut maud::Output) {
        output.push(crate::ui::result(self.is_warning, &self.text));
    }
}
