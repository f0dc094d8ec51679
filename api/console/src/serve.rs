//! Takes a request to its page: it checks the origin, the login, the form's tokens and the permission.

use std::sync::Arc;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use flotilla_api::service::callers::browser::BrowserRequest;
use flotilla_api::{ApiError, Code};
use http::header;
use uuid::Uuid;

use crate::context::Context;
use crate::fields::{CSRF, Fields};
use crate::reply::{Outcome, Reply};
use crate::route::{Route, RouteKind};
use crate::visit::Visit;
use crate::{Console, failure, frame, live, ui};

/// A request whose route is known.
pub struct Call {
    pub console: Console,
    pub route: &'static Route,
    pub visit: Visit,
    form: Fields,
    next_request_id: Uuid,
}

pub async fn serve(console: Console, route: &'static Route, visit: Visit, body: Body) -> Response {
    let (form, upload) = match route.kind {
        RouteKind::Page => (Ok(Fields::default()), Body::empty()),
        RouteKind::Form => (visit.read_form(body).await, Body::empty()),
        RouteKind::Upload => (visit.upload_form(), body),
    };
    let call = match form {
        Ok(form) => Call { console, route, visit, form, next_request_id: Uuid::now_v7() },
        Err(error) => return failure::without_login(&visit, &error),
    };
    if route.kind == RouteKind::Page && call.visit.wants_stream() {
        return live::stream(call);
    }
    match call.run(upload).await {
        Ok((cx, reply)) => respond(&cx, reply),
        Err(_) if route.kind == RouteKind::Page => {
            call.visit.redirect(&ui::url("/login", &[("next", &call.visit.target)]))
        }
        Err(error) => frame::without_login(&call.visit, failure::page(&call.visit, &error, call.repeatable_form())),
    }
}

impl Call {
    /// Runs the route's handler. It fails only if the login cannot be confirmed.
    pub async fn run(&self, upload: Body) -> Result<(Arc<Context>, Reply), ApiError> {
        let request = BrowserRequest {
            token: self.visit.cookies.token(),
            source: self.visit.source,
            target: &self.visit.target,
            form: (self.route.kind != RouteKind::Page).then(|| self.form.without(&[CSRF]).encode()),
        };
        let handler = |caller| async move {
            let cx = Arc::new(Context {
                service: Arc::clone(&self.console.service),
                config: self.console.config.clone(),
                caller,
                visit: self.visit.clone(),
                path: self.route.path,
                form: self.form.clone(),
                upload: upload.into(),
                next_request_id: self.next_request_id,
                parts: Default::default(),
            });
            let outcome = self.handle(&cx).await;
            (cx, outcome.unwrap_or_else(|error| failure::page(&self.visit, &error, self.repeatable_form()).into()))
        };
        self.console.service.serve_browser(request, handler).await
    }

    async fn handle(&self, cx: &Arc<Context>) -> Outcome {
        cx.caller.authorize(self.route.verb)?;
        if self.route.kind != RouteKind::Page {
            if !self.visit.cookies.matches_form(&self.form) {
                let text = "the form was not made for your current login";
                return Err(ApiError::new(Code::Unauthenticated, text));
            }
            cx.request_id().ok_or_else(|| ApiError::invalid("the form has no request id"))?;
        }
        (self.route.handler)(Arc::clone(cx)).await
    }

    /// Gives the forms of later renderings a new request id, because ids expire.
    pub fn renew_request_id(&mut self) {
        self.next_request_id = Uuid::now_v7();
    }

    fn repeatable_form(&self) -> Option<&Fields> {
        (self.route.kind == RouteKind::Form).then_some(&self.form)
    }
}

fn respond(cx: &Context, reply: Reply) -> Response {
    match reply {
        Reply::Page(page) => frame::with_login(cx, page),
        Reply::Redirect { to, notice } => {
            (notice.map(|notice| cx.visit.cookies.set_notice(notice.is_warning, &notice.text)), cx.visit.redirect(&to))
                .into_response()
        }
        Reply::Download { name, media_type, body } => {
            let attachment = format!("attachment; filename=\"{name}\"");
            ([(header::CONTENT_TYPE, media_type), (header::CONTENT_DISPOSITION, &attachment)], body).into_response()
        }
    }
}
