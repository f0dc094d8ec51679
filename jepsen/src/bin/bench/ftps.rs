//! Compares FTPS with vsftpd, Pure-FTPd and ProFTPD. The client is lftp, because curl 7.88 often idles for a second
//! before a transfer.

mod server;

use std::path::Path;

use anyhow::Result;
use flotilla_jepsen::certificate::Certificate;
use flotilla_jepsen::launch::Site;

use self::server::{Cost, Server};
use crate::files::{ensure_same, random_files};
use crate::{Size, median, turns};

const PEERS: [&str; 3] = ["vsftpd", "pure-ftpd", "proftpd"];
const CONDITIONS: &str = "\
All use AES-128-GCM and one ECDSA P-256 certificate. Flotilla has three nodes, and its CPU time is their sum.
With durability close, Flotilla syncs each upload before its reply. With none it does not, and no peer does.
Flotilla verifies argon2id (19 MiB, two passes), and each peer yescrypt (16 MiB, Debian's default).
A ratio is the fastest peer's median divided by the server's own (over 1: faster than every peer).";

/// The files that one case moves up and down.
struct Files {
    count: usize,
    bytes: u64,
    tls: &'static str,
}

/// Runs the cases that `wants` selects.
pub async fn compare(size: &Size, wants: impl Fn(&str) -> bool) -> Result<()> {
    println!("\n== FTPS, rounds: {}\n{CONDITIONS}", size.rounds);
    let site = Site::claim(None)?;
    let servers = start_servers(site.folder()).await?;
    if wants("ftps-large") {
        let files = Files { count: 1, bytes: size.large_mib << 20, tls: "1.3" };
        transfers(&format!("{} MiB", size.large_mib), &files, &servers, site.folder(), size.rounds).await?;
    }
    if wants("ftps-small") {
        // Over TLS 1.3, each download from a peer takes 40 ms longer, which would hide all else.
        let files = Files { count: size.small_files, bytes: 1024, tls: "1.2" };
        transfers(&format!("{} files of 1 KiB", files.count), &files, &servers, site.folder(), size.rounds).await?;
    }
    if wants("ftps-logins") {
        logins(&servers, size.logins / 4, size.rounds).await?;
    }
    Ok(())
}

async fn start_servers(folder: &Path) -> Result<Vec<Server>> {
    let (certificate, mut servers) = (Certificate::create(folder)?, Vec::new());
    for durability in ["close", "none"] {
        servers.push(Server::flotilla(servers.len(), durability, &certificate).await?);
    }
    for name in PEERS {
        match Server::peer(servers.len(), name, folder, &certificate).await {
            Ok(peer) => servers.push(peer),
            Err(error) => println!("{name} is MISSING: {error:#}"),
        }
    }
    Ok(servers)
}

async fn transfers(what: &str, files: &Files, servers: &[Server], folder: &Path, rounds: usize) -> Result<()> {
    let source = random_files(folder, files.count, files.bytes)?;
    let (mut up, mut down) = (Vec::new(), Vec::new());
    for (index, server) in turns(servers, rounds) {
        let (stored, fetched) = (server.home.join("case"), tempfile::tempdir_in(folder)?);
        let put = format!("mkdir case; cd case; lcd '{}'; mput *", source.path().display());
        up.push((index, server.time(files.tls, &put).await?));
        ensure_same(source.path(), &stored).await?;
        down.push((index, download(server, files, fetched.path()).await?));
        ensure_same(source.path(), fetched.path()).await?;
        std::fs::remove_dir_all(stored)?;
    }
    print(&format!("{what} up, TLS {}", files.tls), servers, &up);
    print(&format!("{what} down, TLS {}", files.tls), servers, &down);
    Ok(())
}

/// Downloads the files into `target`. A single file is then timed once more, without the client's disk.
async fn download(server: &Server, files: &Files, target: &Path) -> Result<Cost> {
    let names = Vec::from_iter((0..files.count).map(|number| number.to_string())).join(" ");
    let cost = server.time(files.tls, &format!("cd case; lcd '{}'; get {names}", target.display())).await?;
    if files.count == 1 { server.time(files.tls, "get case/0 -o /dev/null").await } else { Ok(cost) }
}

async fn logins(servers: &[Server], count: usize, rounds: usize) -> Result<()> {
    let mut costs = Vec::new();
    for (index, server) in turns(servers, rounds) {
        costs.push((index, server.time("1.3", &"quote NOOP; close; ".repeat(count)).await?));
    }
    print(&format!("{count} logins in a row, TLS 1.3"), servers, &costs);
    Ok(())
}

/// Prints a line for each server. Each of the `costs` comes with its server's index.
fn print(what: &str, servers: &[Server], costs: &[(usize, Cost)]) {
    let of = |index: usize| costs.iter().filter(move |(own, _)| *own == index).map(|(_, cost)| cost);
    let times = |index| Vec::from_iter(of(index).map(|cost| cost.seconds));
    let peers = (0..servers.len()).filter(|index| servers[*index].is_peer());
    let best = peers.map(|index| median(times(index))).fold(f64::NAN, f64::min);
    println!("{what}:");
    for (index, Server { name, .. }) in servers.iter().enumerate() {
        let (time, cpu) = (median(times(index)), median(of(index).map(|cost| cost.cpu_seconds).collect()));
        let (ratio, rounds) = (best / time, times(index));
        println!("  {name:<30} {time:6.2} s, ratio {ratio:.2}, server CPU {cpu:.2} s, rounds {rounds:.2?}");
    }
    for name in PEERS.iter().filter(|name| !servers.iter().any(|server| server.name.starts_with(*name))) {
        println!("  {name:<30} MISSING");
    }
}
