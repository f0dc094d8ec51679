//! One request: its headers, cookies, query and body.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use flotilla_html::{Cookies, Fields};
use flotilla_session::{Connection, Core};
use http::request::Parts;
use http::{Request, StatusCode};
use hyper::body::Incoming;
use parking_lot::Mutex;

use crate::client::Client;
use crate::failure::{Failure, Outcome, require};
use crate::server::Portal;

const MAX_FORM_BYTES: usize = 64 << 10;
const FORM_TIME: Duration = Duration::from_secs(30);
const MAX_AGENT_BYTES: usize = 200;

pub(crate) struct Call {
    pub portal: Arc<Portal>,
    pub client: Arc<Client>,
    /// The state of this request's login. It becomes the session's, if the request opens one.
    pub connection: Arc<Connection>,
    pub head: Parts,
    pub query: Fields,
    pub cookies: Cookies,
    body: Mutex<Body>,
}

impl Call {
    /// Fails if the client's address has been banned since its last request, or if the query is not UTF-8.
    pub fn new(client: Arc<Client>, request: Request<Incoming>) -> Outcome<Call> {
        let refused = |why| Failure::forbidden(why).with_header("connection", "close");
        let connection = client.open.admit_again(client.socket.connection().local()).map_err(refused)?;
        let ((head, body), portal) = (request.into_parts(), Arc::clone(&client.portal));
        let (query, body) = (read_fields(head.uri.query().unwrap_or_default().as_bytes())?, Body::new(body).into());
        let cookies = read_cookies(&portal, &head, "flotilla-portal");
        let call = Call { portal, client, connection, head, query, cookies, body };
        let agent = call.header("user-agent");
        call.connection.set_client_version(agent[..agent.len().min(MAX_AGENT_BYTES)].to_owned());
        Ok(call)
    }

    pub fn core(&self) -> &Arc<Core> {
        &self.portal.core
    }

    pub fn method(&self) -> &str {
        self.head.method.as_str()
    }

    /// Returns a header, or "" if it is absent. One that is not ASCII gives a text that no reader takes.
    pub fn header(&self, name: &str) -> &str {
        self.head.headers.get(name).map_or("", |value| value.to_str().unwrap_or("?"))
    }

    pub fn wants_page(&self) -> bool {
        self.header("accept").contains("text/html")
    }

    pub fn cookies_of(&self, site: &str) -> Cookies {
        read_cookies(&self.portal, &self.head, site)
    }

    /// Returns the address under which people reach the portal, without a final slash.
    pub fn public_url(&self) -> String {
        match self.portal.config.public_url.trim_end_matches('/') {
            "" => format!("{}://{}", if self.portal.tls.is_some() { "https" } else { "http" }, self.header("host")),
            configured => configured.to_owned(),
        }
    }

    pub fn check_origin(&self) -> Outcome<()> {
        let is_own = flotilla_html::is_same_origin(&self.head.headers, self.header("host"));
        let why = "only the portal's own pages may send this, so nothing was changed: a script uploads with PUT";
        is_own.then_some(()).ok_or_else(|| Failure::forbidden(why))
    }

    /// Returns the body. The first read sends `100 Continue`.
    pub fn body(&self) -> Body {
        std::mem::take(&mut self.body.lock())
    }

    pub async fn small_body(&self) -> Outcome<Bytes> {
        let too_large = || Failure::new(StatusCode::PAYLOAD_TOO_LARGE, "a form may have at most 64 KiB");
        if self.header("content-length").parse().is_ok_and(|length: u64| length > MAX_FORM_BYTES as u64) {
            return Err(too_large());
        }
        let late = |_| Failure::new(StatusCode::REQUEST_TIMEOUT, "the form did not arrive in time");
        let read = tokio::time::timeout(FORM_TIME, axum::body::to_bytes(self.body(), MAX_FORM_BYTES));
        read.await.map_err(late)?.map_err(|_| too_large())
    }

    /// Reads a form, if it came from this origin.
    pub async fn form(&self) -> Outcome<Fields> {
        self.check_origin()?;
        read_fields(&self.small_body().await?)
    }
}

/// Refuses other encodings, because replacing their bytes would give two files the same name.
fn read_fields(encoded: &[u8]) -> Outcome<Fields> {
    let is_text = percent_encoding::percent_decode(encoded).decode_utf8().is_ok();
    require(is_text, "a field is not in UTF-8").map(|()| Fields::decode(encoded))
}

fn read_cookies(portal: &Portal, head: &Parts, site: &str) -> Cookies {
    let (state, is_secure) =
        (portal.core.state(), portal.tls.is_some() || portal.config.public_url.starts_with("https:"));
    Cookies::read(&head.headers, site, state.settings().map_or("", |settings| &settings.cluster_id), is_secure)
}
