//! Starts an FTPS server on loopback, and times lftp against it.

use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use flotilla_jepsen::certificate::Certificate;
use flotilla_jepsen::lab::{Lab, password_of};
use tokio::process::Command;

use crate::peer::Peer;
use crate::usage::cpu_seconds;

const USER: &str = "bench";
/// The first server's port, above the ephemeral range. A server's passive ports follow its own.
const FIRST_PORT: u16 = 61_000;
const PORTS_PER_SERVER: u16 = 900;
/// The time allowed for a run of lftp.
const TIMEOUT: Duration = Duration::from_secs(600);
/// The settings that make lftp use TLS throughout, stop at the first error, and skip optional commands for each file.
const SETTINGS: &str = "set cmd:fail-exit yes; set net:max-retries 1; set xfer:clobber yes; set xfer:log no; \
    set ftp:proxy ''; set ftp:ssl-force yes; set ftp:ssl-protect-data yes; set ftp:use-size no; set ftp:use-mdtm no; \
    set ftp:use-allo no; set ftp:use-site-utime no; set ftp:use-site-utime2 no; set ftp:use-feat no";

/// A running server with one user. Dropping it ends its processes.
pub struct Server {
    pub name: String,
    pub home: PathBuf,
    address: SocketAddr,
    certificate: PathBuf,
    program: Program,
}

enum Program {
    Flotilla(Box<Lab>),
    Peer(Box<Peer>),
}

/// The duration of a run of lftp, and the server's CPU time in it.
pub struct Cost {
    pub seconds: f64,
    pub cpu_seconds: f64,
}

impl Server {
    /// Starts three nodes, of which the first gets the clients. `index` selects the ports.
    pub async fn flotilla(index: usize, durability: &str, certificate: &Certificate) -> Result<Server> {
        let address = free_address(index)?;
        let section = certificate.ftp_section(address, address.port() + 1..=address.port() + 10, false);
        let plan = Lab::plan(3).arguments(&["--durability", durability, "--log-level", "warn"]);
        let lab = plan.configure(1, &section.to_string()).start().await?;
        lab.user(USER, 0, 0, 0).await?;
        let (name, home) = (format!("Flotilla, durability {durability}"), lab.files().join(USER));
        Ok(Server {
            name,
            home,
            address,
            certificate: certificate.file.clone(),
            program: Program::Flotilla(lab.into()),
        })
    }

    /// Unpacks a peer under `folder`, which holds the certificate.
    pub async fn peer(index: usize, name: &str, folder: &Path, certificate: &Certificate) -> Result<Server> {
        let address = free_address(index)?;
        let last_port = address.port() + PORTS_PER_SERVER - 1;
        let variables = [("PASSWORD", password_of(USER)), ("LAST_PASSIVE_PORT", last_port.to_string())];
        let peer = Peer::start(include_str!("peer.sh"), name, address.port(), folder, &variables).await?;
        let (name, home, certificate) = (peer.title.clone(), peer.home.clone(), certificate.file.clone());
        Ok(Server { name, home, address, certificate, program: Program::Peer(peer.into()) })
    }

    pub fn is_peer(&self) -> bool {
        matches!(self.program, Program::Peer(_))
    }

    /// Runs lftp's `commands` over the TLS version `tls`.
    pub async fn time(&self, tls: &str, commands: &str) -> Result<Cost> {
        let script = format!(
            "{SETTINGS}; set ssl:priority NORMAL:-VERS-ALL:+VERS-TLS{tls}:-CIPHER-ALL:+AES-128-GCM; \
             set ssl:ca-file '{}'; open -u {USER},{} ftp://{}; {commands}",
            self.certificate.display(),
            password_of(USER),
            self.address
        );
        // No server shall pay for writing back the files of another.
        rustix::fs::syncfs(std::fs::File::open(&self.certificate)?)?;
        let (cpu_before, started) = (self.cpu_seconds(), Instant::now());
        let lftp = Command::new("lftp").args(["--norc", "-c", &script]).kill_on_drop(true).output();
        let output = tokio::time::timeout(TIMEOUT, lftp).await.with_context(|| self.name.clone())?;
        let output = output.context("lftp is needed: make test-needs installs it")?;
        ensure!(output.status.success(), "{}: {}", self.name, String::from_utf8_lossy(&output.stderr));
        Ok(Cost { seconds: started.elapsed().as_secs_f64(), cpu_seconds: self.cpu_seconds() - cpu_before })
    }

    fn cpu_seconds(&self) -> f64 {
        match &self.program {
            Program::Flotilla(lab) => lab.pids().into_iter().map(cpu_seconds).sum(),
            Program::Peer(peer) => cpu_seconds(peer.pid()),
        }
    }
}

fn free_address(index: usize) -> Result<SocketAddr> {
    let port = FIRST_PORT + PORTS_PER_SERVER * index as u16;
    Ok(TcpListener::bind(("127.0.0.1", port)).with_context(|| format!("port {port}"))?.local_addr()?)
}
