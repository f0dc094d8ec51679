//! A route: a path, the admin operation that it needs, and its handler.

use std::sync::Arc;

use flotilla_api::Verb;
use futures::future::BoxFuture;

use crate::context::Context;
use crate::reply::Outcome;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RouteKind {
    /// A GET. It changes nothing, and works without a quorum.
    Page,
    /// A POST whose body is a form.
    Form,
    /// A POST whose body is a file. The script sends the form's other fields in a header.
    Upload,
}

pub struct Route {
    pub kind: RouteKind,
    /// The path below [`crate::BASE`].
    pub path: &'static str,
    pub verb: Verb,
    pub handler: Box<dyn Fn(Arc<Context>) -> BoxFuture<'static, Outcome> + Send + Sync>,
}

/// The future of a handler.
pub trait Handled: Future<Output = Outcome> + Send + 'static {}
impl<F: Future<Output = Outcome> + Send + 'static> Handled for F {}

impl Route {
    pub fn get<F: Handled>(path: &'static str, verb: Verb, handler: fn(Arc<Context>) -> F) -> Route {
        Route { kind: RouteKind::Page, path, verb, handler: Box::new(move |cx| Box::pin(handler(cx))) }
    }

    pub fn post<F: Handled>(path: &'static str, verb: Verb, handler: fn(Arc<Context>) -> F) -> Route {
        Route { kind: RouteKind::Form, ..Route::get(path, verb, handler) }
    }

    pub fn upload<F: Handled>(path: &'static str, verb: Verb, handler: fn(Arc<Context>) -> F) -> Route {
        Route { kind: RouteKind::Upload, ..Route::get(path, verb, handler) }
    }
}
