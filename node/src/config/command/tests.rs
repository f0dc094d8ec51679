//! Tests of `config check` with broken data folders, certificates and storages.

use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};

use rcgen::{CertificateParams, KeyPair};

use super::*;
use crate::init::{InitialCredentials, create_cluster};
use flotilla_api::FIRST_TOKEN;

/// The uid of the simulated service account. No real user on a test machine has it.
const SERVICE: u32 = 54_321;

struct Machine(tempfile::TempDir);

impl Machine {
    /// Creates a temporary folder with a valid configuration, data folder and storage.
    fn new() -> Machine {
        let machine = Machine(tempfile::tempdir().unwrap());
        mode(machine.0.path(), 0o755);
        std::fs::create_dir(machine.at("files")).unwrap();
        machine.configure("127.0.0.1:0", "");
        let config = ConfigArgs::of(&machine.at("flotilla.toml")).load().unwrap().config;
        let first = InitialCredentials {
            token_name: FIRST_TOKEN.into(),
            token: "t".into(),
            demo: None,
            join_tokens: Vec::new(),
        };
        create_cluster(&config, "6f1ed002-0000-4000-8000-000000000002", first).unwrap();
        machine
    }

    fn at(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn configure(&self, admin: &str, tls: &str) {
        let [data, files] = ["data", "files"].map(|name| self.at(name).display().to_string());
        let text = format!(
            "node.data = {data:?}\npeers.listen = \"127.0.0.1:0\"\nstorage = [{{ name = \"files\", path = {files:?} }}]\n\
             admin.listen = {admin:?}\n[admin.tls]\n{tls}"
        );
        std::fs::write(self.at("flotilla.toml"), text).unwrap();
    }

    /// Gives the admin listener a self-signed certificate, valid from the start of `years.0` to the start of `years.1`.
    /// If `other_key` is true, the configured private key does not match the certificate.
    fn own_certificate(&self, years: (i32, i32), other_key: bool) {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(vec!["admin.test".to_owned()]).unwrap();
        (params.not_before, params.not_after) =
            (rcgen::date_time_ymd(years.0, 1, 1), rcgen::date_time_ymd(years.1, 1, 1));
        std::fs::write(self.at("own.pem"), params.self_signed(&key).unwrap().pem()).unwrap();
        let key = if other_key { KeyPair::generate().unwrap() } else { key };
        std::fs::write(self.at("own.key"), key.serialize_pem()).unwrap();
        mode(&self.at("own.key"), 0o600);
        let [certificate, key] = ["own.pem", "own.key"].map(|name| self.at(name).display().to_string());
        self.configure("127.0.0.1:0", &format!("certificate_file = {certificate:?}\nkey_file = {key:?}\n"));
    }

    /// Runs `flotilla config check` and returns one line per reported problem.
    fn problems(&self, reload: bool) -> Vec<String> {
        let checked = check(&ConfigArgs::of(&self.at("flotilla.toml")), reload);
        checked.err().map(|error| format!("{error:#}").lines().map(str::to_owned).collect()).unwrap_or_default()
    }
}

fn mode(path: &Path, mode: u32) {
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
}

fn chown_all(path: &Path, uid: u32) {
    chown(path, Some(uid), Some(uid)).unwrap();
    for entry in path.is_dir().then(|| std::fs::read_dir(path).unwrap()).into_iter().flatten() {
        chown_all(&entry.unwrap().path(), uid);
    }
}

/// Asserts that there is exactly one problem, and that it contains all `words`.
fn assert_one_problem(problems: &[String], words: &[&str]) {
    assert!(problems.len() == 1 && words.iter().all(|word| problems[0].contains(word)), "{words:?}: {problems:?}");
}

#[test]
fn a_storage_is_looked_at_as_the_services_user_and_not_for_a_reload() {
    let machine = Machine::new();
    assert_eq!(machine.problems(false), [""; 0]);
    let files = machine.at("files");
    let is_root = rustix::process::geteuid().is_root();
    if is_root {
        chown_all(&machine.at("data"), SERVICE);
    } else {
        println!("skipped: only root can check as the service's user");
        mode(&files, 0o555);
    }
    let own = if is_root { SERVICE } else { rustix::process::geteuid().as_raw() };
    let cannot = format!("uid {own} cannot write to {}", files.display());
    assert_one_problem(&machine.problems(false), &["storage[0].path", &cannot, "which belongs to uid"]);
    assert_eq!(machine.problems(true), [""; 0]);
    if is_root {
        chown_all(&files, SERVICE);
        assert_eq!(machine.problems(false), [""; 0]);
        // A file that root has left there.
        chown(machine.at("data/identity/member.json"), Some(0), Some(0)).unwrap();
        assert_one_problem(&machine.problems(false), &["node.data", "member.json"]);
    } else {
        mode(&files, 0o755);
    }
    std::fs::remove_dir(&files).unwrap();
    assert!(machine.problems(false).iter().any(|line| line.contains("is not a folder")));
}

#[test]
fn a_certificate_that_callers_refuse_and_a_key_of_another_one_are_named_also_for_a_reload() {
    let machine = Machine::new();
    for reload in [false, true] {
        machine.own_certificate((2020, 2100), false);
        assert_eq!(machine.problems(reload), [""; 0]);
        machine.own_certificate((2020, 2021), false);
        assert_one_problem(&machine.problems(reload), &["admin.tls", "own.pem", "has expired on 2021-01-01 00:00 UTC"]);
        machine.own_certificate((2099, 2100), false);
        assert_one_problem(&machine.problems(reload), &["admin.tls", "is not valid before 2099-01-01"]);
        machine.own_certificate((2020, 2100), true);
        assert_one_problem(&machine.problems(reload), &["admin.tls", "belong together"]);
        mode(&machine.at("own.key"), 0o644);
        assert_one_problem(&machine.problems(reload), &["admin.tls.key_file", "chmod 0600"]);
    }
}

#[test]
fn an_address_of_another_machine_is_named_and_a_port_in_use_is_none() {
    let machine = Machine::new();
    machine.configure("192.0.2.7:8080", "");
    assert_one_problem(&machine.problems(false), &["admin.listen", "192.0.2.7", "an address of this machine"]);
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    machine.configure(&taken.local_addr().unwrap().to_string(), "");
    assert_eq!(machine.problems(false), [""; 0]);
}

#[test]
fn the_ftp_certificate_is_read_as_people_save_it_and_is_checked_for_a_reload() {
    let machine = Machine::new();
    let [certificate, key] = ["own.pem", "own.key"].map(|name| machine.at(name).display().to_string());
    let files = format!("tls = {{ certificate_file = {certificate:?}, key_file = {key:?} }}");
    let problems = |years, other_key| {
        machine.own_certificate(years, other_key);
        machine.configure("127.0.0.1:0", &format!("[ftp]\nlisten = [{{ address = '127.0.0.1:0' }}]\n{files}"));
        machine.problems(true)
    };
    assert_one_problem(&problems((2020, 2021), false), &["ftp.tls", "own.pem", "has expired"]);
    assert_one_problem(&problems((2020, 2100), true), &["ftp.tls", "belong together"]);
    assert_eq!(problems((2020, 2100), false), [""; 0]);

    let saved =
        |file: &str| format!("\u{feff}{}", std::fs::read_to_string(file).unwrap().trim().replace('\n', " \r\n "));
    std::fs::write(&certificate, saved(&certificate).repeat(2)).unwrap();
    std::fs::write(&key, Vec::from_iter(saved(&key).encode_utf16().flat_map(u16::to_le_bytes))).unwrap();
    assert_eq!(machine.problems(false), [""; 0]);
    std::fs::write(&key, KeyPair::generate().unwrap().serialize_pem().replace("PRIVATE", "ENCRYPTED PRIVATE")).unwrap();
    assert_one_problem(&machine.problems(false), &["own.key", "has a passphrase"]);
}
