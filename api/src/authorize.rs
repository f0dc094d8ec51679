//! Authenticates and authorizes gRPC and REST requests before their handlers run.

use std::time::Duration;

use axum::extract::Request;
use axum::http::HeaderMap;

use crate::access::Verb;
use crate::error::ApiError;
use crate::requests;
use crate::service::callers::identity::Origin;
use crate::service::request::request_context;
use crate::service::{Caller, Service};

/// A protocol-independent description of one gRPC or REST request.
pub(crate) struct ApiCall<'a> {
    /// The operation to authorize. `None` means that the route is unknown, and the handler must refuse it.
    pub verb: Option<Verb>,
    /// The request's method and path. They are hashed with the body, to detect a request id that is reused for a
    /// different request.
    pub head: &'a [&'a [u8]],
    /// How long the client waits, if it has sent a deadline.
    pub timeout: Option<Duration>,
}

impl Service {
    /// Authorizes a request and runs its handler, which finds the [`Caller`] in the request's extensions.
    ///
    /// The caller is checked again after the handler, because its access may have been revoked meanwhile.
    pub(crate) async fn serve<R, F: Future<Output = Result<R, ApiError>>>(
        &self,
        ApiCall { verb, head, timeout }: ApiCall<'_>,
        mut request: Request,
        handler: impl FnOnce(Request) -> F,
    ) -> Result<R, ApiError> {
        let served = async move {
            // This comes first, because a login writes a log entry that an old member may be unable to read.
            if verb.is_some_and(|verb| !verb.works_below_floor()) {
                self.require_floor().await?;
            }

            let origin = Origin::of(request.extensions());
            let caller = self.authorize(request.headers(), &origin, verb).await?;
            request.extensions_mut().insert::<Caller>(caller.clone());
            let response = handler(request).await?;
            verb.map_or(Ok(()), |verb| self.recheck_caller(&caller, verb))?;
            Ok(response)
        };
        request_context::serve(head, timeout, served).await
    }

    /// Authenticates the caller and checks its permission for `verb`.
    pub(crate) async fn authorize(
        &self,
        headers: &HeaderMap,
        origin: &Origin,
        verb: Option<Verb>,
    ) -> Result<Caller, ApiError> {
        let caller = self.identify(headers, origin, verb).await?;
        requests::record_caller(&caller.name);
        if let Some(verb) = verb {
            caller.authorize(verb)?;
        }
        Ok(caller)
    }
}
