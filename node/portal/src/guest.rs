//! Serves the guests of links, below `/link/SECRET` (protocol rules 24.9 and 24.10).

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use axum::response::{IntoResponse, Redirect};
use flotilla_auth::Secret;
use flotilla_auth::secret::random_text;
use flotilla_html::{Cookies, SetCookie};
use flotilla_model::{LinkId, LinkKind, SecretDigest};
use flotilla_session::login::portal::{Guest, PortalRefusal, digest_of};
use flotilla_session::rules::guest::dropped_name;
use flotilla_session::{DirEntry, FileKind, FileStat, Files, VPath};
use http::StatusCode;
use parking_lot::Mutex;
use subtle::ConstantTimeEq;
use tokio::time::Instant;

use crate::call::Call;
use crate::failure::{Failure, Outcome, require};
use crate::sessions::{Key, Turn};
use crate::transfer::upload::Upload;
use crate::transfer::{download, form};
use crate::{listing, pages, path};

/// The time between two requests of one link on one node, and the longest wait for a turn.
const PACE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(3));

/// The time of each busy link's next request.
#[derive(Default)]
pub(crate) struct Pace(Mutex<HashMap<LinkId, Instant>>);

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
}

/// The use of a link that one transfer spends.
pub(crate) struct Use<'a>(&'a Visit<'a>, SecretDigest);

/// Returns the address of the link to which an address belongs.
pub(crate) fn page_of(address: &str) -> String {
    Vec::from_iter(address.split('/').take(3)).join("/")
}

/// Unknown, expired and spent links look alike.
pub(crate) fn ended() -> Failure {
    Failure::new(StatusCode::NOT_FOUND, "this link does not work, or has ended")
}

fn refused(refusal: PortalRefusal) -> Failure {
    if let PortalRefusal::Unknown = refusal { ended() } else { refusal.into() }
}

/// Replaces the texts that tell about the owner's account.
fn for_guest(failure: Failure) -> Failure {
    match failure.status {
        StatusCode::TOO_MANY_REQUESTS => Failure::new(failure.status, "the link is busy: try again in a moment"),
        StatusCode::INSUFFICIENT_STORAGE => Failure::new(failure.status, "the link's owner has reached a limit"),
        StatusCode::SERVICE_UNAVAILABLE => {
            Failure::new(failure.status, "the service is not available: try again in a moment")
        }
        _ => failure,
    }
}

pub(crate) async fn serve(call: &Call, rest: &str) -> Outcome {
    let (secret, name) = rest.split_once('/').unwrap_or((rest, ""));
    let guest = call.core().find_link(&call.connection, secret).await.map_err(refused).map_err(for_guest)?;
    call.portal.pace.wait(guest.link.id()).await?;
    let (path, cookies) =
        (VPath::parse(&guest.link.spec.path)?, call.cookies_of(&format!("flotilla-link-{}", guest.link.id())));
    let id = cookies.token().split('.').next().unwrap_or_default().to_owned();
    let mut visit = Visit { call, guest, address: format!("/link/{secret}"), path, cookies, id };
    let is_known = bool::from(visit.token().as_bytes().ct_eq(visit.cookies.token().as_bytes()));
    if !is_known {
        visit.id = random_text(16);
    }
    // A known guest may still finish the transfer that has spent the last use.
    if visit.guest.link.uses_left() == Some(0) && (!is_known || name.is_empty()) {
        return Err(ended());
    }
    if !is_known && visit.guest.link.spec.password_hash.is_some() {
        match (call.basic()?, call.method(), name) {
            (Some(given), ..) => visit.check_password(&given.password).await?,
            (None, "POST", "") => return visit.unlock().await,
            (None, "GET", "") if call.wants_page() => return Ok(pages::guest::password(&visit, None)),
            _ => return Err(Failure::new(StatusCode::UNAUTHORIZED, "this link needs its password")),
        }
    }
    let served = if name.is_empty() { visit.serve_link().await } else { visit.serve_file(name).await };
    Ok(((!is_known).then(|| visit.set_cookie()), served.map_err(for_guest)?).into_response())
}

impl Visit<'_> {
    /// Returns the cookie's value. Only the server knows the password's hash, so the value proves the password.
    fn token(&self) -> String {
        let spec = &self.guest.link.spec;
        let signed =
            format!("{} {} {}", hex::encode(spec.digest), spec.password_hash.as_deref().unwrap_or_default(), self.id);
        format!("{}.{}", self.id, hex::encode(digest_of(signed.as_bytes())))
    }

    fn set_cookie(&self) -> SetCookie {
        self.cookies.set_token(&self.token(), self.call.portal.config.login_time.as_secs())
    }

    async fn check_password(&self, password: &Secret) -> Outcome<()> {
        let checked = self.call.core().check_link_password(&self.guest.link, password).await;
        checked.map_err(|why| match self.call.refused(why) {
            wrong if wrong.status == StatusCode::UNAUTHORIZED => Failure::new(wrong.status, "the password is wrong"),
            other => other,
        })
    }

    async fn unlock(&self) -> Outcome {
        match self.check_password(&Secret::new(self.call.form().await?.get("password"))).await {
            Ok(()) => Ok((self.set_cookie(), Redirect::to(&self.address)).into_response()),
            Err(failure) => Ok(pages::guest::password(self, Some(&failure))),
        }
    }

    pub async fn enter(&self) -> Outcome<Arc<Turn>> {
        let Call { portal, connection, client, .. } = self.call;
        let open = async { portal.core.open_by_link(connection, &self.guest).await.map_err(refused) };
        let key = Key::Link(self.guest.link.id(), connection.remote().ip());
        portal.sessions.enter(key, &portal.shutdown.drain, open).await.inspect(|turn| client.join(turn))
    }

    /// Serves the link's own address. That spends no use unless a form brings files, because mail scanners open links.
    async fn serve_link(&self) -> Outcome {
        match (self.call.method(), &self.guest.link.spec.kind) {
            ("POST", LinkKind::Drop) => self.take_form().await,
            ("GET", LinkKind::Folder) if !self.call.wants_page() => {
                listing::json(self.enter().await?.session(), &self.path, is_offered).await
            }
            ("GET" | "HEAD", _) => pages::guest::show(self, &[]).await,
            _ => Err(Failure::invalid("the address needs the file's name: end it with a slash, or with /NAME")),
        }
    }

    async fn serve_file(&self, encoded: &str) -> Outcome {
        let (call, name) = (self.call, path::from_url(encoded)?);
        require(name.parent().is_root() && !name.is_root(), "a link has no folders")?;
        match (call.method(), &self.guest.link.spec.kind) {
            ("PUT", LinkKind::Drop) => {
                let (upload, spent) = self.dropping(Upload::of(call, &name)?)?;
                upload.store_body(call, &*self.enter().await?, Some(spent)).await
            }
            ("HEAD", LinkKind::Drop) => {
                self.dropping(Upload::planned(call, &name)?)?.0.plan(self.enter().await?.session()).await
            }
            ("GET" | "HEAD", LinkKind::File { .. }) => {
                let fetched = self.fetch(&self.path.parent().join(name.name())).await;
                fetched.map_err(|failure| if failure.status == StatusCode::NOT_FOUND { ended() } else { failure })
            }
            ("GET" | "HEAD", LinkKind::Folder) => self.fetch(&self.path.join(name.name())).await,
            _ => Err(Failure::forbidden("this link does not allow that")),
        }
    }

    /// Gives an upload this visit's name in the link's folder.
    fn dropping(&self, mut upload: Upload) -> Outcome<(Upload, Use<'_>)> {
        upload.path = self.path.join(&dropped_name(upload.path.name(), &digest_of(self.id.as_bytes())));
        upload.is_exclusive = true;
        let spent = self.use_for(&upload.path, &upload.identity())?;
        Ok((upload, spent))
    }

    async fn take_form(&self) -> Outcome {
        self.call.check_origin()?;
        let (turn, mut files, mut stored) = (self.enter().await?, form::Files::of(self.call)?, Vec::new());
        let all = async {
            while let Some((name, content)) = files.next().await? {
                let (upload, spent) = self.dropping(Upload::new(VPath::root().join(&name)))?;
                stored.push((name, upload.store(&turn, Some(spent), content).await?));
            }
            files.count()
        };
        all.await.map_err(|failure| pages::after_files(for_guest(failure), stored.len()))?;
        pages::guest::show(self, &stored).await
    }

    /// Fails if the link is for another version of the file.
    pub fn check_version(&self, stat: &FileStat) -> Outcome<()> {
        match &self.guest.link.spec.kind {
            LinkKind::File { version } if *version != download::version(stat) => Err(ended()),
            _ => Ok(()),
        }
    }

    async fn fetch(&self, path: &VPath) -> Outcome {
        let turn = self.enter().await?;
        if self.call.method() == "HEAD" {
            let stat = turn.session().stat(&path.absolute()).await?;
            self.check_version(&stat).and(self.use_for(path, download::version(&stat).as_bytes()))?;
            return download::describe(turn.session(), path).await;
        }
        let download = download::open(self.call, &turn, path).await?;
        self.check_version(&download.stat)?;
        self.use_for(path, download::version(&download.stat).as_bytes())?.begin().await?;
        Ok(download.send())
    }

    /// Names the transfer of this content by this visit. Fails if it surely gets no use.
    fn use_for(&self, path: &VPath, content: &[u8]) -> Outcome<Use<'_>> {
        let transfer = digest_of(&[self.id.as_bytes(), path.as_bytes(), content].join(&0));
        self.guest.link.admits(&transfer).then_some(Use(self, transfer)).ok_or_else(ended)
    }
}

/// Returns whether a link to a folder lists this entry.
pub(crate) fn is_offered(entry: &DirEntry) -> bool {
    entry.stat.kind == FileKind::File
}

impl Use<'_> {
    /// Must succeed before the first byte moves.
    pub async fn begin(&self) -> Outcome<()> {
        self.0.call.core().begin_transfer(&self.0.call.connection, &self.0.guest, self.1).await.map_err(refused)
    }

    /// Must succeed before a dropped file is published.
    pub async fn end(&self) -> Outcome<()> {
        self.0.call.core().end_transfer(&self.0.call.connection, &self.0.guest, self.1).await.map_err(refused)
    }
}

impl Pace {
    async fn wait(&self, link: LinkId) -> Outcome<()> {
        let turn = self.reserve(link).ok_or_else(|| for_guest(Failure::new(StatusCode::TOO_MANY_REQUESTS, "")))?;
        tokio::time::sleep_until(turn).await;
        Ok(())
    }

    fn reserve(&self, link: LinkId) -> Option<Instant> {
        let (mut links, now) = (self.0.lock(), Instant::now());
        links.retain(|_, next| *next > now);
        let next = links.entry(link).or_insert(now);
        (*next <= now + PACE.1).then(|| std::mem::replace(next, *next + PACE.0))
    }
}
