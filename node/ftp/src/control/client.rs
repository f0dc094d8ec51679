//! The state of a logged-in client, and the dispatch of its commands.

use std::sync::Arc;

use flotilla_session::{Session, VPath};
use tokio::time::Instant;

use super::Control;
use super::transfer::Announced;
use super::upload::Store;
use crate::command::{Command, argument};
use crate::data::{DataConnection, Endpoint};
use crate::listing::Format;
use crate::reply::{Outcome, Reply, require};
use flotilla_net::stream::Meter;

pub(super) struct Client<'a, 'c> {
    pub control: &'c mut Control<'a>,
    pub session: &'c Session,
    pub meter: Arc<Meter>,
    /// The current folder.
    pub folder: VPath,
    pub endpoint: Option<Endpoint>,
    /// Whether the client has sent EPSV ALL.
    pub only_epsv: bool,
    pub announced: Announced,
    /// The name that the last command has given, if that was RNFR.
    pub rename_from: Option<VPath>,
    /// The last file whose size the client asked for, and the answer. An APPE may rest on it.
    pub shown_size: Option<(VPath, u64)>,
    /// The data connection of an upload that has just been refused. It is closed after the reply.
    pub refused_data: Option<DataConnection>,
}

impl<'a, 'c> Client<'a, 'c> {
    pub fn new(control: &'c mut Control<'a>, session: &'c Arc<Session>) -> Self {
        Client {
            control,
            session,
            meter: Meter::new(Arc::clone(session)),
            folder: session.start_folder().clone(),
            endpoint: None,
            only_epsv: false,
            announced: Announced::default(),
            rename_from: None,
            shown_size: None,
            refused_data: None,
        }
    }

    /// Runs commands until a reply ends the connection, and returns that reply.
    pub async fn run(mut self) -> Reply {
        loop {
            let (next, rename_from) = (self.control.next_command().await, self.rename_from.take());
            let reply = match next {
                Ok(command) => self.execute(&command, rename_from).await,
                Err(reply) => reply,
            };
            if reply.is_last {
                return reply;
            }
            self.control.channel.queue(&reply);
            if let Some(data) = self.refused_data.take() {
                super::beside(async { _ = self.control.channel.flush().await }, data.discard()).await;
            }
        }
    }

    async fn execute(&mut self, command: &Command, rename_from: Option<VPath>) -> Reply {
        // The box keeps the state of a transfer out of idle connections.
        let (Ok(reply) | Err(reply)) = Box::pin(self.dispatch(command, rename_from)).await;
        tracing::debug!(sender = "ftp", command = command.verb, reply = reply.code, "FTP command");
        // NOOP does not keep an idle session open.
        if command.verb != "NOOP" {
            self.control.active = Instant::now();
        }
        reply
    }

    async fn dispatch(&mut self, command: &Command, rename_from: Option<VPath>) -> Outcome {
        let text = &command.argument[..];
        match command.verb.as_str() {
            "USER" | "PASS" | "AUTH" => Err(Reply::new(503, "already logged in")),
            "PWD" | "XPWD" => Ok(Reply::folder(&self.folder.absolute(), "is the current folder")),
            "CWD" | "XCWD" => self.change_folder(text).await,
            "CDUP" | "XCUP" => self.change_folder(b"..").await,
            "MKD" | "XMKD" => self.make_folder(text).await,
            "RMD" | "XRMD" => self.remove_folder(text).await,
            "DELE" => self.remove(text).await,
            "RNFR" => self.begin_rename(text).await,
            "RNTO" => self.rename(rename_from, text).await,
            "SIZE" => self.size(text).await,
            "MDTM" => self.modified(text).await,
            "MFMT" => self.set_modified(text).await,
            "MLST" => self.describe(text).await,
            "SITE" => self.site(text).await,
            "PASV" => self.passive().await,
            "EPSV" => self.extended_passive(text).await,
            "PORT" => self.active(argument::port_address(text)),
            "EPRT" if matches!(text.get(1), Some(b'3'..=b'9')) => {
                Err(Reply::new(522, "network protocol not supported, use (1,2)"))
            }
            "EPRT" => self.active(argument::extended_address(text)),
            "REST" => self.announced.restart(text),
            "ALLO" => self.announced.allocate(text),
            "RETR" => self.download(text).await,
            "STOR" => self.upload(text, Store::Replace).await,
            "APPE" => self.upload(text, Store::Append).await,
            "STOU" => self.upload_unique(text).await,
            "LIST" => self.list(text, Format::Long).await,
            "NLST" => self.list(text, Format::Names).await,
            "MLSD" => self.list(text, Format::Facts(self.control.facts)).await,
            "ABOR" => {
                (self.endpoint, self.announced) = (None, Announced::default());
                Ok(Reply::new(226, "no transfer is running now"))
            }
            "STAT" if text.is_empty() => Ok(Reply::new(211, format!("logged in as {}", self.session.username()))),
            "STAT" => self.status(text).await,
            "TYPE" => match self.control.option(command)? {
                Reply { code: 200, .. } if self.converts_line_ends() => Ok(Reply::new(200, "line ends are converted")),
                other => Ok(other),
            },
            _ => self.control.option(command),
        }
    }

    /// Resolves a name against the current folder. An empty name is that folder.
    pub fn path_or_folder(&self, name: &[u8]) -> Outcome<VPath> {
        Ok(VPath::parse_from(&self.folder, name)?)
    }

    /// Resolves a name that must not be empty.
    pub fn path(&self, name: &[u8]) -> Outcome<VPath> {
        require(!name.is_empty(), 501, "a name is missing")?;
        self.path_or_folder(name)
    }
}
