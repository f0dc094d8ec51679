//! Admits the guests of links, below `/link/SECRET` (protocol rules 24.9 and 24.10).

mod archive;
mod drop;
mod fetch;
mod pace;
mod repeats;
mod uses;

use std::sync::Arc;

use axum::Json;
use axum::response::{IntoResponse, Redirect};
use flotilla_auth::Secret;
use flotilla_auth::secret::random_text;
use flotilla_html::{Cookies, SetCookie};
use flotilla_model::LinkKind;
use flotilla_session::VPath;
use flotilla_session::login::portal::{Guest, PortalRefusal, digest_of};
use flotilla_session::rules::wall_time;
use http::StatusCode;
use serde_json::json;
use subtle::ConstantTimeEq;

pub(crate) use self::pace::Pace;
pub(crate) use self::uses::Use;
use crate::call::Call;
use crate::failure::{Failure, Outcome};
use crate::sessions::{Key, Turn};
use crate::{links, pages, path};

/// A guest's request, with a valid link.
pub(crate) struct Visit<'a> {
    pub call: &'a Call,
    pub guest: Guest,
    /// The link's own address.
    pub address: String,
    pub path: VPath,
    cookies: Cookies,
    /// A random text that stays the same for one browser.
    id: String,
    /// Whether the request has brought its id in a cookie.
    is_known: bool,
}

/// Returns the address of the link to which an address belongs.
pub(crate) fn page_of(address: &str) -> String {
    Vec::from_iter(address.split('/').take(3)).join("/")
}

/// Unknown, expired and spent links look alike.
fn ended() -> Failure {
    Failure::new(StatusCode::NOT_FOUND, "this link does not work, or has ended")
}

fn busy() -> Failure {
    Failure::new(StatusCode::TOO_MANY_REQUESTS, "the link is busy: try again in a moment")
}

fn refused(refusal: PortalRefusal) -> Failure {
    if let PortalRefusal::Unknown = refusal { ended() } else { refusal.into() }
}

/// Replaces the texts that tell about the owner's account.
fn for_guest(failure: Failure) -> Failure {
    match failure.status {
        StatusCode::TOO_MANY_REQUESTS => busy(),
        StatusCode::INSUFFICIENT_STORAGE => Failure::new(failure.status, "the link's owner has reached a limit"),
        StatusCode::SERVICE_UNAVAILABLE => {
            Failure::new(failure.status, "the service is not available: try again in a moment")
        }
        _ => failure,
    }
}

pub(crate) async fn serve(call: &Call, rest: &str) -> Outcome {
    let (secret, below) = rest.split_once('/').unwrap_or((rest, ""));
    let guest = call.core().find_link(&call.connection, secret).await.map_err(refused).map_err(for_guest)?;
    call.portal.pace.wait(guest.link.id()).await?;

    let visit = Visit::new(call, guest, secret)?;
    let link = &visit.guest.link;
    let wants_archive = call.flag("zip")?;
    let names_file = !below.is_empty() && !below.ends_with('/');

    // A guest may still finish the transfer that has spent the last use.
    let may_hold_old_transfer = visit.is_known && !link.spec.options.tracks_transfers;
    let may_hold_file = may_hold_old_transfer || visit.address_holder().has_any(link);
    let may_go_on = visit.holder().has_any(link) || (names_file || wants_archive) && may_hold_file;
    if link.uses_left() == Some(0) && !may_go_on && !visit.has_sent_any() {
        return Err(visit.spent());
    }

    if !visit.is_known && link.spec.password_hash.is_some() {
        match (call.basic()?, call.method(), below) {
            (Some(given), ..) => visit.check_password(&given.password).await?,
            (None, "POST", "") => return visit.unlock().await,
            (None, "GET", "") if call.wants_page() => return Ok(pages::guest::password(&visit, None)),
            _ => return Err(Failure::new(StatusCode::UNAUTHORIZED, "this link needs its password")),
        }
    }

    let sent = path::from_url(below)?;
    let served = match link.spec.kind {
        _ if wants_archive => visit.serve_archive(&sent).await,
        _ if sent.is_root() => visit.serve_link().await,
        LinkKind::Drop => visit.serve_drop(&sent, !names_file).await,
        LinkKind::File { .. } | LinkKind::Folder => visit.serve_fetch(&sent, !names_file).await,
    };
    Ok(((!visit.is_known).then(|| visit.set_cookie()), served.map_err(for_guest)?).into_response())
}

impl<'a> Visit<'a> {
    fn new(call: &'a Call, guest: Guest, secret: &str) -> Outcome<Visit<'a>> {
        let path = VPath::parse(&guest.link.spec.path)?;
        let cookies = call.cookies_of(&format!("flotilla-link-{}", guest.link.id()));
        let id = cookies.token().split('.').next().unwrap_or_default().to_owned();

        let mut visit = Visit { call, guest, address: format!("/link/{secret}"), path, cookies, id, is_known: false };
        visit.is_known = visit.token().as_bytes().ct_eq(visit.cookies.token().as_bytes()).into();
        if !visit.is_known {
            visit.id = random_text(16);
        }
        Ok(visit)
    }

    /// Returns the cookie's value. Only the server knows the password's hash, so the value proves the password.
    fn token(&self) -> String {
        let spec = &self.guest.link.spec;
        let signed =
            format!("{} {} {}", hex::encode(spec.digest), spec.password_hash.as_deref().unwrap_or_default(), self.id);
        format!("{}.{}", self.id, hex::encode(digest_of(signed.as_bytes())))
    }

    /// The cookie proves which downloads have spent a use, so it lasts as long as a link that limits them. Other visits
    /// end sooner, because one that sends files can use each name only once.
    fn set_cookie(&self) -> SetCookie {
        let link = &self.guest.link;
        let seconds = if link.limits_downloads() {
            link.spec.expires.0.saturating_sub(wall_time().0).div_ceil(1_000)
        } else {
            self.call.portal.config.login_time.as_secs()
        };
        self.cookies.set_token(&self.token(), seconds)
    }

    fn record_refusal(&self, reason: &str) {
        self.call.core().record_link_refusal(&self.call.connection, &self.guest.owner, self.guest.link.id(), reason);
    }

    /// Returns the answer of a link that has ended. Only the history gets the reason.
    fn refuse(&self, reason: &str) -> Failure {
        self.record_refusal(reason);
        ended()
    }

    async fn check_password(&self, password: &Secret) -> Outcome<()> {
        let checked = self.call.core().check_link_password(&self.guest.link, password).await;
        checked.map_err(|why| match self.call.refused(why) {
            wrong if wrong.status == StatusCode::UNAUTHORIZED => {
                self.record_refusal("the password was wrong");
                Failure::new(wrong.status, "the password is wrong")
            }
            other => other,
        })
    }

    async fn unlock(&self) -> Outcome {
        match self.check_password(&Secret::new(self.call.form().await?.get("password"))).await {
            Ok(()) => Ok((self.set_cookie(), Redirect::to(&self.address)).into_response()),
            Err(failure) => Ok(pages::guest::password(self, Some(&failure))),
        }
    }

    /// Enters the link's session. Fails if another folder has taken the name of the link's own.
    pub async fn enter(&self) -> Outcome<Arc<Turn>> {
        let Call { portal, connection, client, .. } = self.call;
        let link = &self.guest.link;

        let open = async { portal.core.open_by_link(connection, &self.guest).await.map_err(refused) };
        let key = Key::Link(link.id(), connection.remote().ip());
        let turn = portal.sessions.enter(key, &portal.shutdown.drain, open).await?;
        client.join(&turn);

        if !link.spec.options.folder.is_empty() && links::has_lost_folder(turn.session(), link).await? {
            return Err(self.refuse("its folder was removed or replaced"));
        }
        Ok(turn)
    }

    /// Serves the link's own address. That spends no use unless a form brings files, because mail scanners open links.
    async fn serve_link(&self) -> Outcome {
        let link = &self.guest.link;

        // Only a session can tell that the folder is gone. A busy link still shows its page.
        if link.spec.kind == LinkKind::Drop
            && !link.spec.options.folder.is_empty()
            && self.enter().await.is_err_and(|failure| failure.status == StatusCode::NOT_FOUND)
        {
            return Err(ended());
        }

        match (self.call.method(), &link.spec.kind) {
            ("POST", LinkKind::Drop) => self.take_form().await,
            ("GET" | "HEAD", _) if self.call.wants_page() => pages::guest::show(self, &VPath::root(), &[]).await,
            ("GET" | "HEAD", LinkKind::Folder) => self.list(&VPath::root()).await,
            ("GET" | "HEAD", LinkKind::File { .. }) => self.point_to_file().await,
            ("GET" | "HEAD", LinkKind::Drop) => {
                let message = "this link takes files: send each with PUT, below its address";
                let about =
                    json!({ "message": message, "uses_left": link.uses_left(), "max_size": link.spec.max_size });
                Ok(Json(about).into_response())
            }
            _ => Err(Failure::invalid("the address needs the file's name: end it with a slash, or with /NAME")),
        }
    }
}
