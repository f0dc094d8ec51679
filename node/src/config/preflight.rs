//! Checks a configuration against this machine, for problems that would prevent a start or lock out callers.

use std::net::TcpListener;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::mpsc;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use flotilla_api::{Tls, TlsMaterial};
use flotilla_auth::secret_file;
use rustix::fs::{Access, access};
use rustix::io::Errno;

use super::check::ProblemCollector;
use super::problem::Problem;
use super::{Config, Layers, PortalSection};
use crate::identity::Identity;
use crate::listener_tls::Section;
use crate::{addresses, admin_tls, pem_files};

/// The timeout for checking a storage. A network share blocks while its server is down.
const STORAGE_TIMEOUT: Duration = Duration::from_secs(5);
/// A certificate that expires within this time causes a warning.
const EXPIRY_WARNING: Duration = Duration::from_secs(14 * 24 * 3_600);

/// Checks the files that a reload reads. Any of these problems makes a reload fail, in whole or in part.
pub fn check_reloadable(config: &Config, layers: &Layers) -> Vec<Problem> {
    let mut found = ProblemCollector::new(layers);
    certificates(config, &mut found);
    listener_certificates(config, &mut found);
    log_file(config, &mut found);
    notifier(config, &mut found);
    found.problems
}

/// Checks the data folder, the addresses, the storages, the certificates, the log file and the hook.
pub fn check_all(config: &Config, layers: &Layers) -> Vec<Problem> {
    let mut found = ProblemCollector::new(layers);
    data(config, &mut found);
    if let Some(join) = &config.join {
        join.check_files(&mut found);
    }
    for (key, address) in addresses::listeners(config) {
        // Use port 0, because the running service may hold the configured port.
        if let Err(error) = TcpListener::bind((address.ip(), 0)) {
            let what = format!("{}: {error}", address.ip());
            found.note(&key, what, "give an address of this machine, or 0.0.0.0 for all of them");
        }
    }
    if let Err(why) = crate::stores::Stores::new(&config.stores).configured(&config.storage) {
        let (key, why) = why.split_once(": ").unwrap_or(("storage", &why));
        let page = if key.ends_with("passphrase_file") { "encryption" } else { "object-storage" };
        found.note(key, why, format!("see docs/{page}.md"));
    }
    for (number, storage) in config.storage.iter().enumerate().filter(|(_, storage)| storage.is_folder()) {
        if let Some(why) = probe_storage(&storage.path) {
            let remedy =
                "make or mount it; its owner must be the service's user, who needs the same uid on all machines";
            found.note(&format!("storage[{number}].path"), why, remedy);
        } else if let Some(why) = mount_problem(storage) {
            found.note(&format!("storage[{number}].path"), why, "see docs/file-systems.md");
        }
    }
    let is_shown = config.admin.tls.as_ref().is_some_and(|tls| tls.certificate_file.is_none());
    // Do not report the node's missing certificate twice.
    if !(is_shown && found.problems.iter().any(|problem| problem.key == "node.data")) {
        certificates(config, &mut found);
    }
    listener_certificates(config, &mut found);
    log_file(config, &mut found);
    hook(config, &mut found);
    notifier(config, &mut found);
    if let Some(Err(error)) = config.served_portal().map(PortalSection::logo) {
        found.note("portal.logo_file", format!("{error:#}"), "see docs/portal.md");
    }
    for section in config.sign_on_sections() {
        if let Err(error) = crate::sign_on::open(section) {
            found.note(section.key, format!("{error:#}"), "see docs/sign-on.md");
        }
    }
    for (number, section) in config.directory.iter().enumerate() {
        if let Err(error) = crate::directory::preflight(section) {
            found.note(&format!("directory[{number}]"), format!("{error:#}"), "see docs/directories.md");
        }
    }
    found.problems
}

/// Returns a warning for each of the operator's certificates that expires soon.
pub fn expiry_warnings(config: &Config, layers: &Layers) -> Vec<Problem> {
    let mut found = ProblemCollector::new(layers);
    let admin = config.admin.tls.as_ref().and_then(|tls| tls.certificate_file.as_deref());
    let [ftp, portal] = Section::ALL.map(|section| section.files(config).map(|(certificate, _)| certificate));
    for (key, file) in [
        ("admin.tls.certificate_file", admin),
        ("ftp.tls.certificate_file", ftp),
        ("portal.tls.certificate_file", portal),
    ] {
        if let Some(pem) = file.and_then(|file| pem_files::read(key, file).ok())
            && let Ok(end) = flotilla_raft::pki::valid_until(&pem)
            && let Ok(left) = end.duration_since(SystemTime::now())
            && left < EXPIRY_WARNING
        {
            let what = format!("the certificate expires in {} days", left.as_secs() / 86_400);
            found.note(key, what, "put a new one there");
        }
    }
    found.problems
}

fn data(config: &Config, found: &mut ProblemCollector<'_>) {
    let data = &config.node.data;
    let identity = match Identity::open(data) {
        Ok(identity) => identity,
        Err(error) => return found.note("node.data", format!("{error:#}"), "make it, or name another"),
    };
    let keyring = identity.keyring();
    if let Some(why) = write_problem(data) {
        found.note("node.data", why, "its owner must be the service's user");
    }
    let Identity { certificate_pem: chain_pem, key_pem, .. } = identity;
    let pair = TlsMaterial { chain_pem, key_pem, client_ca_pem: None, require_client: false };
    if let Err(error) = keyring.and_then(|_| Ok(Tls::new(&pair)?)) {
        found.note("node.data", format!("{error:#}"), "put the files back, or remove the node and join anew");
    }
}

fn certificates(config: &Config, found: &mut ProblemCollector<'_>) {
    let Some(tls) = &config.admin.tls else { return };
    let usable = admin_tls::load_valid(config).and_then(|material| match material {
        Some(material) => Ok(Tls::new(&material).map(|_| ())?),
        None => Ok(()),
    });
    note_unusable("admin.tls", tls.key_file.as_deref(), usable, found);
}

fn listener_certificates(config: &Config, found: &mut ProblemCollector<'_>) {
    for section in Section::ALL {
        note_unusable(
            section.key(),
            section.files(config).map(|(_, key)| key),
            section.load_valid(config).map(drop),
            found,
        );
    }
}

/// Notes why a section's certificate did not load. A problem with the key's file has its own remedy.
fn note_unusable(section: &str, key_file: Option<&Path>, loaded: Result<()>, found: &mut ProblemCollector<'_>) {
    let key = format!("{section}.key_file");
    if let Some(Err(error)) = key_file.map(|file| secret_file::check(&key, file)) {
        found.note(&key, format!("{error:#}"), "make the file readable by the service's user alone");
    } else if let Err(error) = loaded {
        found.note(section, format!("{error:#}"), "give valid PEM files that belong together");
    }
}

fn log_file(config: &Config, found: &mut ProblemCollector<'_>) {
    let Some(file) = &config.log.file else { return };
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    if let Some(why) = write_problem(if file.exists() { file } else { folder }) {
        found.note("log.file", why, "give the service's user access, or name another file");
    }
}

fn program(key: &str, program: &Path, found: &mut ProblemCollector<'_>) {
    if program.is_absolute() && !(program.is_file() && access(program, Access::EXEC_OK).is_ok()) {
        let what = format!("{} is not a program that can be run", program.display());
        found.note(key, what, "put it there, and let the service's user execute it");
    }
}

fn notifier(config: &Config, found: &mut ProblemCollector<'_>) {
    for (number, receiver) in config.receiver.iter().enumerate() {
        program(&format!("receiver[{number}].hook"), Path::new(&receiver.hook), found);
    }
    if let Err(error) = crate::notifier::Loaded::of(config) {
        let text = format!("{error:#}");
        let (key, why) = text.split_once(": ").unwrap_or(("mail", &text));
        found.note(key, why, "see docs/automations.md");
    }
}

fn hook(Config { actions, .. }: &Config, found: &mut ProblemCollector<'_>) {
    if !actions.execute_on.is_empty() {
        program("actions.hook", Path::new(&actions.hook), found);
    }
    let url = actions.url().filter(|_| !actions.execute_on.is_empty());
    if let Some(Err(error)) = url.map(|url| crate::hook::url::Endpoint::new(url, actions)) {
        found.note("actions", format!("{error:#}"), "see docs/actions.md");
    }
}

/// Returns the reason why the storage folder at `path` is not writable, if any. The check runs on its own thread, which
/// is leaked if a network file system hangs.
fn probe_storage(path: &Path) -> Option<String> {
    let (to, answer) = mpsc::channel();
    let path = path.to_owned();
    let probed = path.clone();
    std::thread::spawn(move || to.send(storage_problem(&probed)));
    answer.recv_timeout(STORAGE_TIMEOUT).unwrap_or_else(|_| Some(format!("{} does not answer", path.display())))
}

/// Returns why a node would refuse the options with which a storage is mounted.
fn mount_problem(storage: &super::StorageSection) -> Option<String> {
    let accepted = flotilla_vfs::local::AcceptedOptions::parse(&storage.accept_missing_options).ok()?;
    accepted.objection(&flotilla_vfs::local::missing_mount_options(&storage.path).ok()?)
}

fn storage_problem(path: &Path) -> Option<String> {
    if !path.is_dir() {
        return Some(format!("{} is not a folder", path.display()));
    }
    // The first node to use the storage creates this folder, accessible only to its own user.
    let own = path.join(".flotilla");
    write_problem(path).or_else(|| own.exists().then(|| write_problem(&own)).flatten())
}

/// Returns the reason why this thread's user cannot write to a file or folder, if any.
fn write_problem(path: &Path) -> Option<String> {
    let found = match std::fs::metadata(path) {
        Ok(found) => found,
        Err(error) => return Some(format!("{}: {error}", path.display())),
    };
    let wanted = if found.is_dir() { Access::WRITE_OK | Access::EXEC_OK } else { Access::WRITE_OK };
    match access(path, wanted) {
        Ok(()) => None,
        Err(Errno::ACCESS) => {
            let (own, owner) = (rustix::process::geteuid().as_raw(), found.uid());
            Some(format!("uid {own} cannot write to {}, which belongs to uid {owner}", path.display()))
        }
        Err(error) => Some(format!("{} cannot be written to: {error}", path.display())),
    }
}
