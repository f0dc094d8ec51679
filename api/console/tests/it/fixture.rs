//! A console over an in-memory cluster, and a browser without JavaScript.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::ConnectInfo;
use axum::response::Response;
use flotilla_api::Service;
use flotilla_cluster::Cluster;
use flotilla_console::{BASE, Config, FtpsListener};
use flotilla_model::command::{CreateUser, IssueToken, Put, WriteCondition};
use flotilla_model::{
    AdminSpec, Command, CommandOutput, Name, RoleSpec, Root, SessionId, Spec, Status, StorageName, User, UserSpec,
    Username,
};
use http::{HeaderMap, Request};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tower::ServiceExt;

use crate::switched::Switched;

/// A text with markup, quotes, a control character and a direction character.
pub const HOSTILE: &str = "<img src=x>\"'\u{7}\u{202e}";
/// [`HOSTILE`] as [`Answer::text`] must show it.
pub const HOSTILE_SHOWN: &str = r#"<img src=x>"'\u{7}\u{202e}"#;

pub struct Site {
    pub cluster: Arc<Switched>,
    pub service: Arc<Service>,
    router: Router,
}

impl Site {
    pub fn start() -> Site {
        Site::start_with(|service| service)
    }

    /// Starts a console whose service `prepare` completes, for example with an archive.
    pub fn start_with(prepare: impl FnOnce(Service) -> Service) -> Site {
        let cluster = Switched::start();
        let storages = vec![(StorageName::parse("files").expect("a name"), "/srv/files".into())];
        let service = Arc::new(prepare(Service::new(cluster.clone(), storages)));
        let ftps = Some(FtpsListener { address: ([127, 0, 0, 1], 2121).into(), is_implicit: false });
        let router = flotilla_console::routes(
            service.clone(),
            Config {
                login_lifetime: Duration::from_secs(7_200),
                sign_on: None,
                ftps,
                sftp_address: flotilla_console::PublicAddress::parse("files.example.com:22"),
                portal_url: None,
                ftp_address: None,
            },
        );
        Site { cluster, service, router }
    }

    pub fn apply(&self, command: Command) -> CommandOutput {
        self.cluster.local.apply(command).reply.expect("applied")
    }

    /// Creates a role unless it exists.
    pub fn role(&self, name: &str) -> Name {
        let name = Name::parse(name).expect("a name");
        if self.cluster.state().record::<RoleSpec>(&name).is_none() {
            let spec = RoleSpec::default();
            self.apply(RoleSpec::put(Put { name: name.clone(), expected: WriteCondition::Absent, spec }));
        }
        name
    }

    /// Creates a user with all permissions and no credential, after `edit` has changed the settings.
    pub fn add_user(&self, name: &str, edit: impl FnOnce(&mut UserSpec)) {
        let mut spec = UserSpec::new(Root::new(StorageName::parse("files").expect("a name"), name).expect("a home"));
        edit(&mut spec);
        self.apply(Command::CreateUser(CreateUser { username: Username::parse(name).expect("a name"), spec }));
    }

    pub fn user(&self, name: &str) -> Option<Arc<User>> {
        self.cluster.state().user(&Username::parse(name).expect("a name")).cloned()
    }

    /// Opens a session from 192.0.2.7 in the replicated state.
    pub fn open_session(&self, name: &str) -> SessionId {
        self.cluster.open_session(name)
    }

    /// Returns a browser without a cookie.
    pub fn stranger(&self) -> Browser {
        Browser { router: self.router.clone(), cookies: Mutex::default() }
    }

    /// Creates the admin `root` with full access, and returns its browser.
    pub fn root(&self) -> Browser {
        self.admin("root", &["*"], None)
    }

    /// Creates an admin of this name and role with all permissions that a tenant can use.
    pub fn tenant(&self, role: &str) -> Browser {
        self.admin(role, &flotilla_api::access::PERMISSIONS[1..], Some(role))
    }

    /// Creates an admin with the password [`PASSWORD`], and returns a browser that is logged in.
    pub fn admin(&self, name: &str, permissions: &[&str], role: Option<&str>) -> Browser {
        let spec = AdminSpec {
            status: Status::Enabled,
            password_hash: Some(PASSWORD_HASH.clone()),
            permissions: permissions.iter().map(ToString::to_string).collect(),
            email: String::new(),
            description: String::new(),
            additional_info: String::new(),
            role: role.map(|role| self.role(role)),
            allow_list: Vec::new(),
            allow_api_key_auth: false,
        };
        let (admin, token) = (Name::parse(name).expect("a name"), flotilla_api::service::callers::tokens::new_secret());
        self.apply(AdminSpec::put(Put { name: admin.clone(), expected: WriteCondition::Absent, spec }));
        let revision = self.cluster.state().record::<AdminSpec>(&admin).expect("the admin").revision;
        let (hash, expires_at) = (Sha256::digest(&token).into(), flotilla_api::clock::wall_ms() + 7_200_000);
        self.apply(Command::IssueToken(IssueToken { admin, revision, hash, expires_at }));
        self.with_cookie(&token)
    }

    pub fn with_cookie(&self, token: &str) -> Browser {
        let cluster: String = self.service.cluster_id().chars().filter(char::is_ascii_alphanumeric).take(8).collect();
        let browser = self.stranger();
        browser.cookies.lock().insert(format!("flotilla-{cluster}"), token.to_owned());
        browser
    }
}

pub const PASSWORD: &str = "a long test password";
static PASSWORD_HASH: std::sync::LazyLock<String> =
    std::sync::LazyLock::new(|| flotilla_auth::hash_password(PASSWORD.as_bytes()).expect("a hash"));

/// A browser. Its paths are relative to [`BASE`], unless they start with it.
pub struct Browser {
    router: Router,
    pub cookies: Mutex<BTreeMap<String, String>>,
}

impl Browser {
    /// Sends one request with the cookies, and stores the cookies of the response.
    pub async fn request(&self, method: &str, path: &str, headers: &[(&str, &str)], body: impl Into<Body>) -> Response {
        let path = path.trim_start_matches(BASE).replacen("/?", "?", 1);
        let cookies = Vec::from_iter(self.cookies.lock().iter().map(|(name, value)| format!("{name}={value}")));
        let request = Request::builder()
            .method(method)
            .uri(format!("{BASE}{}", if path == "/" { "" } else { &path }))
            .header("host", "localhost:8080")
            .header("cookie", cookies.join("; "))
            .extension(ConnectInfo(SocketAddr::from(([192, 0, 2, 50], 40_000))));
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let Ok(response) = self.router.clone().oneshot(request.body(body.into()).expect("a request")).await;
        for cookie in response.headers().get_all("set-cookie") {
            let (name, rest) = cookie.to_str().expect("ASCII").split_once('=').expect("a cookie");
            self.cookies.lock().insert(name.to_owned(), between(rest, "", ";").to_owned());
        }
        response
    }

    /// Reads a response, after following its redirects. It fails the test if [`HOSTILE`] became markup.
    pub async fn follow(&self, mut response: Response) -> Answer {
        let mut location = String::new();
        while let Some(next) = response.headers().get("location") {
            location = next.to_str().expect("ASCII").trim_start_matches(BASE).to_owned();
            response = self.request("GET", &location, &[], ()).await;
        }
        let (head, body) = response.into_parts();
        let bytes = axum::body::to_bytes(body, usize::MAX).await.expect("the whole body");
        let html = String::from_utf8_lossy(&bytes).into_owned();
        assert!(!head.headers.contains_key("flotilla-page") || !html.contains("<img"), "text became markup: {html}");
        Answer { status: head.status.as_u16(), location, headers: head.headers, html, bytes }
    }

    pub async fn get(&self, path: &str) -> Answer {
        self.follow(self.request("GET", path, &[], ()).await).await
    }

    pub async fn submit(&self, form: &Form) -> Answer {
        self.follow(self.request("POST", &form.action, &[("sec-fetch-site", "same-origin")], form.encode()).await).await
    }

    /// Submits a form, expects a question with `warning`, and confirms it.
    pub async fn confirm(&self, form: &Form, warning: &str) -> Answer {
        let question = self.submit(form).await.shows(warning).form(between(&form.action, BASE, "?"));
        self.submit(&question).await
    }

    /// Builds a form that no page has to offer, with valid tokens.
    pub async fn form(&self, action: &str, fields: &[(&str, &str)]) -> Form {
        let form = Form { action: action.to_owned(), ..self.get("/account").await.form("/logout") };
        fields.iter().fold(form, |form, (name, value)| form.add(name, value))
    }

    pub async fn post(&self, action: &str, fields: &[(&str, &str)]) -> Answer {
        self.submit(&self.form(action, fields).await).await
    }
}

pub struct Answer {
    pub status: u16,
    /// The target of the last redirect, or "".
    pub location: String,
    pub headers: HeaderMap,
    pub html: String,
    pub bytes: Bytes,
}

impl Answer {
    /// Returns the page's text without tags.
    pub fn text(&self) -> String {
        unescape(&String::from_iter(self.html.split('<').filter_map(|tag| Some(tag.split_once('>')?.1))))
    }

    #[track_caller]
    pub fn shows(&self, text: &str) -> &Answer {
        assert!(self.text().contains(text), "{text:?} is missing: {}", self.text());
        self
    }

    /// Asserts that neither the text nor an attribute holds `text`.
    #[track_caller]
    pub fn lacks(&self, text: &str) -> &Answer {
        assert!(!self.text().contains(text) && !self.html.contains(text), "{text:?} is there: {}", self.text());
        self
    }

    /// Returns the first form that posts to `path`, with the values that a browser would send.
    #[track_caller]
    pub fn form(&self, path: &str) -> Form {
        let forms = self.html.split("<form").skip(1).map(|html| between(html, "", "</form>"));
        let mut forms = forms.filter(|html| attribute(html, "method") == "post").map(Form::parse);
        let found = forms.find(|form| between(&form.action, BASE, "?") == path);
        found.unwrap_or_else(|| panic!("no form for {path}: {}", self.text()))
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Form {
    pub action: String,
    pub fields: Vec<(String, String)>,
}

impl Form {
    fn parse(html: &str) -> Form {
        let field = |(start, _)| {
            let element: &str = &html[start..];
            let tag = between(element, "<", ">");
            let is_box = ["checkbox", "radio"].contains(&attribute(tag, "type").as_str());
            let value = match between(tag, "", " ") {
                "input" if !is_box || tag.contains(" checked") => attribute(tag, "value"),
                "textarea" => unescape(between(element, ">\n", "<")),
                "select" => {
                    let options = between(element, "<option", "</select>");
                    attribute(
                        options.split("<option").find(|tag| tag.contains(" selected")).unwrap_or(options),
                        "value",
                    )
                }
                _ => return None,
            };
            Some((attribute(tag, "name"), value))
        };
        Form { action: attribute(html, "action"), fields: html.match_indices('<').filter_map(field).collect() }
    }

    pub fn get(&self, name: &str) -> &str {
        self.fields.iter().find(|(known, _)| known == name).map_or("", |(_, value)| value)
    }

    pub fn add(mut self, name: &str, value: &str) -> Form {
        self.fields.push((name.to_owned(), value.to_owned()));
        self
    }

    pub fn remove(mut self, name: &str) -> Form {
        self.fields.retain(|(known, _)| known != name);
        self
    }

    pub fn set(self, name: &str, value: &str) -> Form {
        self.remove(name).add(name, value)
    }

    pub fn encode(&self) -> String {
        form_urlencoded::Serializer::new(String::new()).extend_pairs(&self.fields).finish()
    }
}

/// Returns the text after the first `start`, up to the next `end` or to the end of `text`.
pub fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    text.split_once(start).and_then(|(_, rest)| rest.split(end).next()).unwrap_or_default()
}

/// Returns an attribute of the first tag in `html`.
fn attribute(html: &str, name: &str) -> String {
    unescape(between(between(html, "", ">"), &format!(" {name}=\""), "\""))
}

fn unescape(html: &str) -> String {
    html.replace("&lt;", "<").replace("&gt;", ">").replace("&quot;", "\"").replace("&amp;", "&")
}
