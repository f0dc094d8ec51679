//! One request: its headers, cookies, query and body.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use flotilla_html::{Cookies, Fields};
use flotilla_net::Peer;
use flotilla_session::{Connection, Core};
use futures::{Stream, TryStreamExt};
use http::request::Parts;
use http::{HeaderMap, Request, StatusCode};
use http_body_util::BodyStream;
use hyper::body::Incoming;
use parking_lot::Mutex;

use crate::client::Client;
use crate::failure::{Failure, Outcome, require};
use crate::forwarding::{self, Sender};
use crate::server::Portal;
use crate::transfer::digests::{self, Digests};

/// It holds the selection of a whole page of the longest names.
const MAX_FORM_BYTES: usize = 96 << 10;
const FORM_TIME: Duration = Duration::from_secs(30);
const MAX_AGENT_BYTES: usize = 200;

pub(crate) struct Call {
    pub portal: Arc<Portal>,
    pub client: Arc<Client>,
    /// The client, to which bans apply. An HTTP proxy may have named it.
    pub peer: Peer,
    has_tls: bool,
    /// The state of this request's login. It becomes the session's, if the request opens one.
    pub connection: Arc<Connection>,
    pub head: Parts,
    pub query: Fields,
    pub cookies: Cookies,
    /// A form that came after its sign-on had ended. The page of the refusal keeps it.
    pub form_of_ended_login: OnceLock<Fields>,
    body: Mutex<Body>,
}

impl Call {
    /// Fails if the client's address has been banned since its last request, or if the query is not UTF-8.
    pub fn new(client: Arc<Client>, request: Request<Incoming>) -> Outcome<Call> {
        let (head, body) = request.into_parts();
        let Sender { peer, has_tls } = forwarding::sender_of(&client, &head.headers)?;

        let refused = |why| Failure::forbidden(why).with_header("connection", "close");
        let connection = peer.admit_again(client.socket.connection().local()).map_err(refused)?;

        let portal = Arc::clone(&client.portal);
        let query = read_fields(head.uri.query().unwrap_or_default().as_bytes())?;
        let cookies = read_cookies(&portal, &head, has_tls, "flotilla-portal");
        let body = Body::new(body).into();
        let form_of_ended_login = OnceLock::new();

        let call = Call { portal, client, peer, has_tls, connection, head, query, cookies, form_of_ended_login, body };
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

    /// Reads a switch in the query. Libraries spell its values in several ways.
    pub fn flag(&self, name: &str) -> Outcome<bool> {
        let Some((_, value)) = self.query.iter().find(|(key, _)| *key == name) else { return Ok(false) };

        match &*value.to_ascii_lowercase() {
            "" | "true" | "1" | "yes" => Ok(true),
            "false" | "0" | "no" => Ok(false),
            _ => Err(Failure::invalid(format_args!("{name} must be true or false"))),
        }
    }

    pub fn wants_page(&self) -> bool {
        wants_page(&self.head.headers, self.head.uri.path())
    }

    /// Returns whether a browser has sent the request. Old ones are recognised only by the header of the page's script.
    pub fn is_from_browser(&self) -> bool {
        ["sec-fetch-site", "flotilla-csrf"].iter().any(|name| self.head.headers.contains_key(*name))
    }

    pub fn cookies_of(&self, site: &str) -> Cookies {
        read_cookies(&self.portal, &self.head, self.has_tls, site)
    }

    /// Returns the address under which people reach the portal, without a final slash.
    pub fn public_url(&self) -> String {
        match self.portal.config.public_url.trim_end_matches('/') {
            "" => format!("{}://{}", if self.has_tls { "https" } else { "http" }, self.header("host")),
            configured => configured.to_owned(),
        }
    }

    pub fn check_origin(&self) -> Outcome<()> {
        let is_own = flotilla_html::is_same_origin(&self.head.headers, self.header("host"));
        let why = "only the portal's own pages may send this, so nothing was changed: a script uploads with PUT";
        is_own.then_some(()).ok_or_else(|| Failure::forbidden(why))
    }

    /// Returns the body. The first read sends `100 Continue`.
    fn body(&self) -> Body {
        std::mem::take(&mut self.body.lock())
    }

    /// Returns the body's content as it arrives. It fails at a digest that follows the content, which comes too late to
    /// be computed.
    pub fn content(&self) -> impl Stream<Item = Outcome<Bytes>> + Send + use<> {
        let frames = BodyStream::new(self.body()).map_err(|_| Failure::invalid("the body is incomplete"));

        frames.try_filter_map(async |frame| {
            let has_digest = frame.trailers_ref().is_some_and(digests::has_any);
            require(!has_digest, digests::IN_TRAILER)?;
            Ok(frame.into_data().ok())
        })
    }

    pub async fn small_body(&self) -> Outcome<Bytes> {
        let too_large = || Failure::new(StatusCode::PAYLOAD_TOO_LARGE, "a form may have at most 96 KiB");
        if self.header("content-length").parse().is_ok_and(|length: u64| length > MAX_FORM_BYTES as u64) {
            return Err(too_large());
        }
        let late = |_| Failure::new(StatusCode::REQUEST_TIMEOUT, "the form did not arrive in time");
        let read = tokio::time::timeout(FORM_TIME, axum::body::to_bytes(self.body(), MAX_FORM_BYTES));
        let body = read.await.map_err(late)?.map_err(|_| too_large())?;

        Digests::check(&self.head.headers, &body)?;
        Ok(body)
    }

    /// Reads a form, if it came from this origin.
    pub async fn form(&self) -> Outcome<Fields> {
        self.check_origin()?;
        read_fields(&self.small_body().await?)
    }
}

/// Returns whether a browser asks for a page. Java and other programs accept `text/html` by default, but only browsers
/// send `Sec-Fetch-Site`. Older ones ask for XHTML, but so do some programs that fetch data.
pub(crate) fn wants_page(headers: &HeaderMap, address: &str) -> bool {
    let header = |name: &str| headers.get(name).map_or("", |value| value.to_str().unwrap_or("?"));
    let accepted = header("accept");

    let is_data = address.starts_with("/files") || address == "/receipts.csv";
    let is_old_browser = accepted.contains("application/xhtml+xml") && header("user-agent").starts_with("Mozilla/");
    let is_browser = !header("sec-fetch-site").is_empty() || is_old_browser && !is_data;
    is_browser && accepted.contains("text/html") && !address.starts_with("/api/")
}

/// Refuses other encodings, because replacing their bytes would give two files the same name.
fn read_fields(encoded: &[u8]) -> Outcome<Fields> {
    let is_text = percent_encoding::percent_decode(encoded).decode_utf8().is_ok();
    require(is_text, "a field is not in UTF-8").map(|()| Fields::decode(encoded))
}

fn read_cookies(portal: &Portal, head: &Parts, has_tls: bool, site: &str) -> Cookies {
    let (state, is_secure) = (portal.core.state(), has_tls || portal.config.public_url.starts_with("https:"));
    Cookies::read(&head.headers, site, state.settings().map_or("", |settings| &settings.cluster_id), is_secure)
}
