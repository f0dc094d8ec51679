//! Calls a directory's program or URL, and reads its answer up to a limit.

use std::process::Stdio;

use anyhow::{Context, Result, anyhow, bail, ensure};
use flotilla_auth::secret_file;
use flotilla_stores::Http;
use flotilla_vfs::VfsError;
use http::{HeaderMap, Request, StatusCode, Uri, header};
use serde_json::Value;
use tokio::io::AsyncReadExt;
use tokio::process::Command;

use super::source::{MAX_ANSWER_BYTES, Outage};
use super::stderr;
use crate::config::directory::{DirectoryKind, DirectorySection};
use crate::hook::program::{ProcessGroup, isolated};

/// The body of a successful call, or `None` if the call's status means a refusal.
pub type Output = Option<Vec<u8>>;

pub enum Hook {
    Program(Program),
    Url(Box<Endpoint>),
}

impl Hook {
    pub fn new(section: &DirectorySection) -> Result<Hook> {
        match section.url() {
            Some(_) => Ok(Hook::Url(Box::new(Endpoint::new(section)?))),
            None => Program::new(section).map(Hook::Program),
        }
    }
}

pub struct Program {
    directory: String,
    path: String,
    args: Vec<String>,
    environment: Vec<(String, String)>,
    failure_is_refusal: bool,
}

impl Program {
    fn new(section: &DirectorySection) -> Result<Program> {
        let text = section.env_file.as_deref().map(|file| secret_file::read("env_file", file)).transpose()?;
        let lines = text.as_deref().unwrap_or_default().lines();
        let pairs = lines.filter(|line| !line.trim().is_empty() && !line.starts_with('#')).map(|line| {
            let (name, value) = line.split_once('=').context("env_file: a line is not `NAME=value`")?;
            Ok((name.trim().to_owned(), value.to_owned()))
        });
        Ok(Program {
            directory: section.name.clone(),
            path: section.hook.clone(),
            args: section.args.clone(),
            environment: pairs.collect::<Result<_>>()?,
            failure_is_refusal: section.failure_is_refusal,
        })
    }

    /// Returns a call of the program with each fact in the variable `PREFIX_NAME`.
    pub fn command(&self, prefix: &str, facts: &[(&str, &str)]) -> Command {
        let mut command = isolated(&self.path);
        command.args(&self.args).envs(self.environment.clone()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.envs(facts.iter().map(|(name, value)| (format!("{prefix}_{}", name.to_uppercase()), value)));
        command
    }

    /// Runs a call from [`Self::command`]. The log never shows `password`.
    pub async fn run(&self, mut command: Command, password: &str) -> Result<Output> {
        let mut group = ProcessGroup(command.spawn().with_context(|| self.path.clone()).context(Outage)?);
        if let Some(pipe) = group.0.stderr.take() {
            tokio::spawn(stderr::log(pipe, self.directory.clone(), password.to_owned()));
        }
        let (stdout, mut body) = (group.0.stdout.take().context("the program has no output")?, Vec::new());
        stdout.take(MAX_ANSWER_BYTES as u64 + 1).read_to_end(&mut body).await?;
        ensure!(body.len() <= MAX_ANSWER_BYTES, "the answer is too long");
        let status = group.0.wait().await?;
        // Some hooks print their refusal and then exit with an error.
        let says_no = || parse(&body).is_ok_and(|user| user.is_some_and(|user| user["username"] == ""));
        match status.code() {
            Some(0) => Ok(Some(body)),
            Some(_) if self.failure_is_refusal || says_no() => Ok(None),
            _ => bail!("{} ended with {status}", self.path),
        }
    }
}

pub struct Endpoint {
    url: Uri,
    http: Http,
    headers: HeaderMap,
    takes_no_content: bool,
    failure_is_refusal: bool,
}

impl Endpoint {
    pub fn new(section: &DirectorySection) -> Result<Endpoint> {
        let url = section.url().context("hook: not a URL")?;
        Ok(Endpoint {
            http: Http::for_hook(section.ca_file.as_deref(), section.use_proxy).map_err(anyhow::Error::msg)?,
            headers: crate::hook::url::headers(&url, "headers_file", section.headers_file.as_deref())?,
            url,
            takes_no_content: section.kind == DirectoryKind::PreLogin,
            failure_is_refusal: section.failure_is_refusal,
        })
    }

    /// Posts `body`, with `query` added to that of the URL. It follows no redirect, which could leak the password.
    pub async fn post(&self, query: Option<&str>, content_type: &str, body: String) -> Result<Output> {
        let separator = if self.url.query().is_some() { '&' } else { '?' };
        let url = query.map_or_else(|| self.url.to_string(), |query| format!("{}{separator}{query}", self.url));
        let mut request = Request::post(url).header(header::CONTENT_TYPE, content_type).body(body.into())?;
        request.headers_mut().extend(self.headers.clone());
        let response = self.http.send(request, MAX_ANSWER_BYTES).await;
        let response = response.map_err(|error| {
            let text = crate::hook::url::described(&error);
            if matches!(error, VfsError::StorageRefused(_)) { text.context(Outage) } else { text }
        })?;
        match response.status() {
            StatusCode::OK => Ok(Some(response.body().to_vec())),
            StatusCode::NO_CONTENT if self.takes_no_content => Ok(Some(Vec::new())),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Ok(None),
            _ if self.failure_is_refusal => Ok(None),
            // A proxy says this for a server that is down.
            status if (502..=504).contains(&status.as_u16()) => {
                Err(anyhow!("the server answered {status}").context(Outage))
            }
            status => bail!("the server answered {status}"),
        }
    }
}

/// Parses a hook's answer as a JSON object. Returns `None` for an empty answer. No error quotes the answer.
pub fn parse(body: &[u8]) -> Result<Option<Value>> {
    if body.trim_ascii().is_empty() {
        return Ok(None);
    }
    let user: Value = serde_json::from_slice(body).context("the answer is not JSON")?;
    ensure!(user.is_object(), "the answer is not a JSON object");
    ensure!(user["username"].is_string() || user["username"].is_null(), "the answer's username is not a string");
    Ok(Some(user))
}
