//! A session over SFTP, FTPS or HTTPS, with the operations that the protocols share.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use russh_sftp::protocol::FileAttributes;

use super::ssh::{self, Change, ChangeOutcome, ConnectFailure};
use super::{World, ftps, https};
use crate::client::Sftp;
use crate::client::ftps::{Endpoint, Ftps};
use crate::client::https::Request;
use crate::net::Place;

/// A protocol that clients speak.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    Sftp,
    Ftps,
    Https,
}

/// The way that a client takes to a node.
#[derive(Clone, Copy)]
pub struct Route {
    pub node: Place,
    pub protocol: Protocol,
    /// Whether the client connects through the balancer. Data connections never do.
    pub is_balanced: bool,
    /// Whether a session of the portal keeps its slot between requests, as those of other protocols do.
    pub holds_slot: bool,
}

impl Route {
    pub fn address(self, world: &World) -> SocketAddr {
        let direct = match self.protocol {
            Protocol::Sftp => world.fleet.sftp(self.node),
            Protocol::Ftps => world.fleet.ftps[self.node - 1].control,
            Protocol::Https => world.fleet.https[self.node - 1].address,
        };
        if self.is_balanced { world.balancer.toward(direct) } else { direct }
    }

    /// Returns the same route without the balancer.
    pub fn direct(self) -> Route {
        Route { is_balanced: false, ..self }
    }
}

/// A logged-in session. Dropping it ends the connection without a farewell.
pub enum Session {
    Sftp(Sftp),
    Ftps(Ftps),
    Https(https::Portal),
}

impl Session {
    /// Logs in with the password derived from the user's name.
    pub async fn login(world: &World, route: Route, user: &str, limit: Duration) -> Result<Session, ConnectFailure> {
        let address = route.address(world);
        match route.protocol {
            Protocol::Sftp => ssh::login(address, user, limit).await.map(Session::Sftp),
            Protocol::Ftps => {
                let endpoint = Endpoint { control: address, ..world.fleet.ftps[route.node - 1].clone() };
                ftps::login(endpoint, user, limit).await.map(Session::Ftps)
            }
            Protocol::Https => {
                let endpoint = crate::client::https::Endpoint { address, ..world.fleet.https[route.node - 1].clone() };
                https::login(endpoint, user, route.holds_slot, limit).await.map(Session::Https)
            }
        }
    }

    pub fn protocol(&self) -> Protocol {
        match self {
            Session::Sftp(_) => Protocol::Sftp,
            Session::Ftps(_) => Protocol::Ftps,
            Session::Https(_) => Protocol::Https,
        }
    }

    pub fn local_address(&self) -> SocketAddr {
        match self {
            Session::Sftp(sftp) => sftp.valve.local_address(),
            Session::Ftps(ftps) => ftps.local_address,
            Session::Https(portal) => portal.https.valve.local_address(),
        }
    }

    pub fn is_closed(&self) -> bool {
        match self {
            Session::Sftp(sftp) => sftp.ssh.is_closed(),
            Session::Ftps(ftps) => ftps.is_closed(),
            Session::Https(portal) => portal.https.is_closed(),
        }
    }

    /// Asks for the attributes of the root folder, without a timeout. Concurrent calls are pipelined.
    pub async fn stat_root(&self) -> Result<(), String> {
        match self {
            Session::Sftp(sftp) => sftp.raw.stat("/").await.map(drop).map_err(|error| error.to_string()),
            Session::Ftps(ftps) => ftps.command("MLST /", 250).await.map(drop).map_err(|error| error.to_string()),
            Session::Https(portal) => portal.ask().await.map_err(|error| error.to_string()),
        }
    }

    /// Creates a folder, without a timeout.
    pub async fn make_folder(&self, path: &str) -> Result<()> {
        match self {
            Session::Sftp(sftp) => Ok(sftp.raw.mkdir(path, FileAttributes::empty()).await.map(drop)?),
            Session::Ftps(ftps) => ftps.command(&format!("MKD {path}"), 257).await.map(drop),
            Session::Https(portal) => portal
                .https
                .call(Request { method: "PUT", path: &format!("{path}/"), ..Request::default() })
                .await
                .map(drop),
        }
    }

    /// Uploads a file. Stops without completing it after `cut_after` chunks.
    pub async fn upload(&self, path: &str, content: &[u8], cut_after: Option<usize>, limit: Duration) -> ChangeOutcome {
        match self {
            Session::Sftp(sftp) => ssh::upload(sftp, path, content, cut_after, limit).await,
            Session::Ftps(ftps) => ftps::upload(ftps, &format!("STOR {path}"), content, cut_after, limit).await,
            Session::Https(portal) => portal.upload(path, content, cut_after, limit).await,
        }
    }

    /// Changes a file in place.
    pub async fn change(&self, path: &str, change: Change, limit: Duration) -> ChangeOutcome {
        match (self, change) {
            (Session::Sftp(sftp), _) => ssh::change(sftp, path, change, limit).await,
            (Session::Ftps(ftps), Change::Append { bytes }) => {
                ftps::upload(ftps, &format!("APPE {path}"), &vec![2; bytes], None, limit).await
            }
            _ => ChangeOutcome::Failed("the protocol lacks this change".into()),
        }
    }

    pub async fn remove(&self, path: &str, limit: Duration) -> ChangeOutcome {
        match self {
            Session::Sftp(sftp) => ssh::remove(sftp, path, limit).await,
            Session::Ftps(ftps) => ftps::remove(ftps, path, limit).await,
            Session::Https(portal) => portal.change("DELETE", path, limit).await,
        }
    }

    /// Renames a file to an unused name.
    pub async fn rename(&self, from: &str, to: &str, limit: Duration) -> ChangeOutcome {
        match self {
            Session::Sftp(sftp) => ssh::rename(sftp, from, to, limit).await,
            Session::Ftps(ftps) => ftps::rename(ftps, from, to, limit).await,
            Session::Https(portal) => portal.change("POST", &format!("{from}?rename={to}"), limit).await,
        }
    }

    /// Renames a file, replacing any target.
    pub async fn rename_over(&self, from: &str, to: &str, limit: Duration) -> ChangeOutcome {
        match self {
            Session::Sftp(sftp) => ssh::rename_over(sftp, from, to, limit).await,
            Session::Https(_) => ChangeOutcome::Failed("a rename over HTTPS replaces nothing".into()),
            Session::Ftps(ftps) => ftps::rename(ftps, from, to, limit).await,
        }
    }

    /// Reads a whole file. Returns `None` if it does not exist.
    pub async fn read(&self, path: &str, limit: Duration) -> Result<Option<Vec<u8>>, String> {
        match self {
            Session::Sftp(sftp) => ssh::read(sftp, path, limit).await,
            Session::Ftps(ftps) => ftps::read(ftps, path, limit).await,
            Session::Https(portal) => portal.read(path, limit).await,
        }
    }

    /// Ends the connection as a well-behaved client does.
    pub async fn leave(self) {
        match self {
            Session::Sftp(sftp) => sftp.leave().await,
            Session::Ftps(ftps) => ftps.leave().await,
            Session::Https(portal) => portal.leave().await,
        }
    }
}
