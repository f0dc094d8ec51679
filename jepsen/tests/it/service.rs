//! Tests a node as a service: systemd notifications, reloads, and TLS for the admin API.

use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use flotilla_jepsen::lab::{Lab, binary};
use flotilla_jepsen::rest::Rest;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};

const KEEPS_CERTIFICATE: &str = "a listener keeps its old certificate";

/// A node that runs as a child process of the test, with a socket that receives its systemd notifications.
struct Service {
    process: Child,
    told: UnixDatagram,
    config: PathBuf,
}

impl Service {
    /// Kills node 1 of the test cluster, and starts it again with the environment that systemd would give it.
    async fn take_over(lab: &mut Lab) -> Service {
        lab.kill(1).unwrap();
        lab.gone(1).await.unwrap();
        let socket = lab.folder().join("notify.sock");
        let told = UnixDatagram::bind(&socket).unwrap();
        told.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        let config = lab.folder().join("node1/flotilla.toml");
        let journal = std::fs::File::create(lab.folder().join("service.log")).unwrap();
        let stream = journal.metadata().unwrap();
        let process = Command::new(binary().unwrap())
            .args(["serve", "--config"])
            .arg(&config)
            .env("NOTIFY_SOCKET", &socket)
            .env("WATCHDOG_USEC", "3000000")
            .stdin(Stdio::null())
            .env("JOURNAL_STREAM", format!("{}:{}", stream.dev(), stream.ino()))
            .stderr(journal)
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        Service { process, told, config }
    }

    /// Reads notifications until `line` arrives, and returns all lines read.
    fn until(&self, line: &str) -> Vec<String> {
        let mut lines = Vec::new();
        let mut buffer = [0; 4096];
        loop {
            let length = match self.told.recv(&mut buffer) {
                // Another test's child has ended. The kernel restarts no call that has a timeout.
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => continue,
                received => received.unwrap_or_else(|error| panic!("{line}: {error}; {lines:?}")),
            };
            let text = String::from_utf8_lossy(&buffer[..length]).into_owned();
            lines.extend(text.lines().map(str::to_owned));
            if lines.iter().any(|told| told == line) {
                return lines;
            }
        }
    }

    fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(self.process.id().unwrap() as i32).unwrap();
        kill_process(pid, signal).unwrap();
    }

    fn change(&self, from: &str, to: &str) {
        let text = std::fs::read_to_string(&self.config).unwrap();
        assert!(text.contains(from), "{from} in {text}");
        std::fs::write(&self.config, text.replace(from, to)).unwrap();
    }
}

/// Returns the last JSON line of a node's log whose `sender` field has the given value.
fn last_line(lab: &Lab, log: &Path, sender: &str) -> serde_json::Value {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let mut lines = text.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
    let found = lines.rfind(|line| line["sender"] == sender);
    found.unwrap_or_else(|| panic!("no line of {sender}\n{}", lab.log_tails()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn systemd_hears_of_start_life_reload_and_stop_and_a_reload_names_what_it_cannot_do() {
    let mut lab = Lab::start(1).await.unwrap();
    let mut service = Service::take_over(&mut lab).await;
    service.until("READY=1");
    service.until("WATCHDOG=1");
    service.until("WATCHDOG=1");
    let (_, cluster) = lab.rest(1).unwrap().get("/api/v2/cluster").await.unwrap();
    assert_eq!(cluster["notes"], serde_json::json!([]), "a node that is the only voter waits for nobody");

    let log = lab.folder().join("node1/node.log");
    let rotated = lab.folder().join("node1/node.log.1");
    std::fs::rename(&log, &rotated).unwrap();
    service.change("max_connections = 10000", "max_connections = 77");
    service.change("durability = \"close\"", "durability = \"none\"");
    service.signal(Signal::HUP);
    let told = [service.until("RELOADING=1"), service.until("READY=1")].concat();
    assert!(told.iter().any(|line| line.starts_with("MONOTONIC_USEC=")), "{told:?}");
    let line = last_line(&lab, &log, "config");
    assert_eq!(line["message"], "reloaded", "{line}");
    assert_eq!(line["applied"], "sftp.max_connections", "{line}");
    assert_eq!(line["needs_restart"], "sftp.durability", "{line}");

    // `log.compat` stays off until a restart, and every reload says so.
    let file = format!("file = \"{}\"", log.display());
    service.change(&file, &format!("{file}\ncompat = 'sftpgo-0.9'"));
    for _ in 0..2 {
        service.signal(Signal::HUP);
        service.until("RELOADING=1");
        service.until("READY=1");
        assert_eq!(last_line(&lab, &log, "config")["needs_restart"], "log.compat, sftp.durability");
        lab.rest(1).unwrap().get("/api/v2/cluster").await.unwrap();
    }
    assert!(lab.logged(1, "sender", "httpd").unwrap().is_empty());

    // A mistake changes nothing and is named, and the log is reopened all the same.
    std::fs::rename(&log, &rotated).unwrap();
    service.change("max_connections = 77", "max_connections = 0");
    service.signal(Signal::HUP);
    service.until("RELOADING=1");
    service.until("READY=1");
    let line = last_line(&lab, &log, "config");
    assert!(line["error"].as_str().unwrap().contains("sftp.max_connections: 0 admits nobody"), "{line}");

    // Without a file the journal gets the lines, and finds them by their level.
    service.change("max_connections = 0", "max_connections = 77");
    service.change(&file, "");
    service.signal(Signal::HUP);
    service.until("READY=1");
    let journal = std::fs::read_to_string(lab.folder().join("service.log")).unwrap();
    assert!(journal.lines().any(|line| line.starts_with("<6>{") && line.contains("log.file")), "{journal}");
    let ready = Rest::new(lab.admin_port(1), None).get("/readyz").await.unwrap();
    assert_eq!(ready.0, 200, "{ready:?}");

    service.signal(Signal::TERM);
    let told = service.until("STOPPING=1");
    // The demonstration's 4 s for transfers, and 30 for the rest.
    assert!(told.iter().any(|line| line == "EXTEND_TIMEOUT_USEC=34000000"), "{told:?}");
    let status = tokio::time::timeout(Duration::from_secs(60), service.process.wait()).await.unwrap().unwrap();
    assert!(status.success(), "{status}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_is_over_when_the_node_serves_and_says_until_then_what_it_waits_for() {
    let mut lab = Lab::start(3).await.unwrap();
    lab.kill(2).unwrap();
    lab.kill(3).unwrap();
    let service = Service::take_over(&mut lab).await;
    let told = service.until("STATUS=waiting for a quorum of the cluster's nodes, or catching up with it");
    // Log rotation may send SIGHUP at any time. Finishing that reload must not signal that startup is complete.
    service.signal(Signal::HUP);
    lab.restart(2).await.unwrap();
    let told = [told, service.until("READY=1")].concat();
    assert_eq!(told.iter().filter(|line| *line == "READY=1" || *line == "RELOADING=1").count(), 1, "{told:?}");
    let ready = Rest::new(lab.admin_port(1), None).get("/readyz").await.unwrap();
    assert_eq!(ready.0, 200, "{ready:?}");
    service.until("STATUS=serving");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reloaded_limits_and_proxies_hold_for_the_next_connection() {
    let mut lab = Lab::start(1).await.unwrap();
    lab.user("reload", 0, 0, 0).await.unwrap();
    let service = Service::take_over(&mut lab).await;
    service.until("READY=1");
    let held = flotilla_jepsen::client::Sftp::login(lab.sftp_port(1), "reload").await.unwrap().unwrap();
    service.change("max_connections = 10000", "max_connections = 1");
    service.signal(Signal::HUP);
    service.until("RELOADING=1");
    service.until("READY=1");
    let refused = flotilla_jepsen::client::Sftp::login(lab.sftp_port(1), "reload").await.unwrap();
    assert!(refused.is_err(), "a second connection is over the new bound");
    held.raw.stat("/").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn admin_over_tls_is_reached_with_the_clusters_ca_and_by_nothing_else() {
    let mut lab = Lab::start(1).await.unwrap();
    let extra = lab.folder().join("node1/conf.d");
    std::fs::create_dir_all(&extra).unwrap();
    std::fs::write(extra.join("tls.toml"), "[admin.tls]\n").unwrap();
    let service = Service::take_over(&mut lab).await;
    service.until("READY=1");
    let ask = async |arguments: &[&str]| {
        let output = Command::new(binary().unwrap())
            .env("FLOTILLA_ENDPOINT", format!("https://127.0.0.1:{}", lab.admin_port(1)))
            .arg("--token-file")
            .arg(lab.folder().join("admin.token"))
            .args(arguments)
            .output()
            .await
            .unwrap();
        (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    };
    let ca = lab.folder().join("node1/data/identity/ca.pem");
    let (ok, text) = ask(&["--ca-file", ca.to_str().unwrap(), "user", "list"]).await;
    assert!(ok && text.contains("demo"), "{text}");
    let (ok, text) = ask(&["user", "list"]).await;
    assert!(!ok && text.contains("--ca-file"), "{text}");
    let (ok, text) = ask(&["--ca-file", "/etc/ssl/certs/ca-certificates.crt", "user", "list"]).await;
    assert!(!ok, "another CA: {text}");
    let plain = Rest::new(lab.admin_port(1), None).get("/livez").await;
    assert!(plain.is_err(), "{plain:?}");

    // Other clients check the address in the certificate. This node's lacks it, so the node issues a new one.
    let strict = "import ssl, sys, urllib.request as u\n\
                  print(u.urlopen(sys.argv[1], context=ssl.create_default_context(cafile=sys.argv[2]), timeout=5).read())";
    lab.until(Duration::from_secs(10), "a strict client accepts the node's certificate", async || {
        let url = format!("https://127.0.0.1:{}/livez", lab.admin_port(1));
        Ok(Command::new("python3").args(["-c", strict, &url]).arg(&ca).output().await?.status.success())
    })
    .await
    .unwrap();

    // The node rejects a certificate that clients would refuse, and keeps the valid one.
    let text = format!("[admin.tls]\n{}", certificate(&lab, "own", 2021));
    std::fs::write(extra.join("tls.toml"), text).unwrap();
    service.signal(Signal::HUP);
    service.until("RELOADING=1");
    service.until("READY=1");
    let line = lab.logged(1, "message", KEEPS_CERTIFICATE).unwrap().pop().unwrap();
    assert!(line["error"].as_str().unwrap().contains("has expired on 2021-01-01"), "{line}");
    let (ok, text) = ask(&["--ca-file", ca.to_str().unwrap(), "user", "list"]).await;
    assert!(ok, "{text}");
}

/// Writes a certificate that expires when `year` begins. Returns the settings that name its files.
fn certificate(lab: &Lab, name: &str, year: i32) -> String {
    let key = rcgen::KeyPair::generate().unwrap();
    let mut params = rcgen::CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
    params.not_after = rcgen::date_time_ymd(year, 1, 1);

    let [certificate, key_file] = ["pem", "key"].map(|end| lab.folder().join(name).with_extension(end));
    std::fs::write(&certificate, params.self_signed(&key).unwrap().pem()).unwrap();
    std::fs::write(&key_file, key.serialize_pem()).unwrap();
    std::fs::set_permissions(&key_file, std::fs::Permissions::from_mode(0o600)).unwrap();
    format!("certificate_file = {certificate:?}\nkey_file = {key_file:?}\n")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expired_certificates_are_shown_and_stop_no_other_part_of_a_reload() {
    let mut lab = Lab::start(1).await.unwrap();
    let node = lab.folder().join("node1");
    let port = lab.sftp_port(1);
    let configure = |admin: &str, ftp: &str, portal: &str| {
        let text = format!(
            "[admin.tls]\n{admin}\n[ftp]\nlisten = [{{ address = '127.0.0.2:{port}' }}]\n\
             passive_ports = '{passive}-{passive}'\n[ftp.tls]\n{ftp}\
             [portal]\nlisten = [{{ address = '127.0.0.3:{port}' }}]\n[portal.tls]\n{portal}",
            passive = port + 1
        );
        std::fs::create_dir_all(node.join("conf.d")).unwrap();
        std::fs::write(node.join("conf.d/tls.toml"), text).unwrap();
    };
    let show = async |what: &str| {
        let endpoint = format!("--endpoint=unix:{}/data/admin.sock", node.display());
        let output = Command::new(binary().unwrap()).args(["cluster", what, &endpoint]).output().await.unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let expired = certificate(&lab, "expired", 2021);
    configure(&expired, &expired, &expired);
    let service = Service::take_over(&mut lab).await;
    service.until("READY=1");

    let log = node.join("node.log");
    std::fs::rename(&log, node.join("node.log.1")).unwrap();
    let admin = format!("{expired}client_ca_file = {:?}", node.join("data/identity/ca.pem"));
    configure(&admin, &certificate(&lab, "also-expired", 2022), &certificate(&lab, "renewed", 2099));
    service.change("max_connections = 10000", "max_connections = 77");
    service.signal(Signal::HUP);
    service.until("RELOADING=1");
    service.until("READY=1");

    let applied = "admin.tls.client_ca_file, portal.tls.certificate_file, portal.tls.key_file, sftp.max_connections";
    assert_eq!(last_line(&lab, &log, "config")["applied"], applied);
    assert_eq!(lab.logged(1, "message", KEEPS_CERTIFICATE).unwrap().len(), 1);
    let status = show("status").await;
    assert!(status.contains("its ftp certificate expired on 2021-01-01") && !status.contains("portal"), "{status}");
    let activity = show("activity").await;
    assert!(activity.contains("ftp") && !activity.contains("portal"), "{activity}");
}
