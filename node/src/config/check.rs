//! Validates configuration values beyond their types.

use std::collections::BTreeSet;

use super::problem::Problem;
use super::{AdminTlsSection, Config, Layers};
use crate::{addresses, admin_tls};

/// The upper limit of `sftp.drain_seconds`. A stopping node asks systemd once to extend its stop timeout, and one such
/// request covers only a little more than this.
const MAX_DRAIN_SECONDS: u32 = 3_600;
/// The DNS suffix reserved for the nodes' internal names.
const NODE_DNS_SUFFIX: &str = ".flotilla.invalid";

/// Collects configuration errors, each with the file, variable or flag that set the faulty key.
pub(super) struct ProblemCollector<'a> {
    layers: &'a Layers,
    pub problems: Vec<Problem>,
}

impl<'a> ProblemCollector<'a> {
    pub fn new(layers: &'a Layers) -> ProblemCollector<'a> {
        ProblemCollector { layers, problems: Vec::new() }
    }

    pub fn note(&mut self, key: &str, what: impl Into<String>, remedy: impl Into<String>) {
        let (what, remedy) = (what.into(), remedy.into());
        self.problems.push(Problem { origin: self.layers.origin(key), key: key.to_owned(), what, remedy });
    }
}

/// Validates the configuration's values and returns all errors. Does not open the files that the values point to.
pub fn values(config: &Config, layers: &Layers) -> Vec<Problem> {
    let mut found = ProblemCollector::new(layers);
    peers(config, &mut found);
    if let Some(join) = &config.join {
        join.check(&mut found);
    }
    storages(config, &mut found);
    super::directory::check(config, &mut found);
    super::refusals::check(config, &mut found);
    super::notifier::check(config, &mut found);
    address_ranges(config, &mut found);
    sftp(config, &mut found);
    admin(config, &mut found);
    super::sign_on::check(config, &mut found);
    listeners(config, &mut found);
    if let Some(ftp) = config.served_ftp() {
        ftp.check(config, &mut found);
    }
    if let Some(portal) = config.served_portal() {
        portal.check(&mut found);
    }
    for (key, value) in [("entries", config.raft.snapshot_entries), ("bytes", config.raft.snapshot_bytes)] {
        if value == 0 {
            found.note(&format!("raft.snapshot_{key}"), "0 would take snapshots continuously", "give at least 1");
        }
    }
    let level = &config.log.level;
    if let Err(error) = tracing_subscriber::EnvFilter::try_new(level) {
        found.note("log.level", format!("{level:?}: {error}"), "give error, warn, info, debug, or a tracing filter");
    }
    found.problems
}

fn peers(config: &Config, found: &mut ProblemCollector<'_>) {
    if config.node.id == Some(0) {
        found.note("node.id", "0 is not a node id", "leave it out, or give the number that the data folder has");
    }
    let peers = &config.peers;
    if peers.advertise.is_none() && peers.listen.ip().is_unspecified() {
        let what = format!("{} is not an address that other nodes can reach", peers.listen);
        found.note("peers.listen", what, "set peers.advertise = \"host:port\"");
    }
    if peers.certificate_hours == 0 {
        found.note("peers.certificate_hours", "0 leaves no time to use it", "give some hours; 720 is usual");
    }
    for id in peers.routes.keys() {
        if !id.parse::<u64>().is_ok_and(|id| id > 0) {
            found.note(&format!("peers.routes.{id}"), "not a node id", "number nodes from 1");
        }
    }
}

fn storages(config: &Config, found: &mut ProblemCollector<'_>) {
    if config.storage.is_empty() {
        found.note("storage", "no [[storage]]", "name at least one folder for files");
    }
    for error in config.stores.allowed_addresses.iter().filter_map(|text| text.parse::<flotilla_auth::Cidr>().err()) {
        found.note("stores.allowed_addresses", error.to_string(), "give networks like 10.0.0.0/8");
    }
    let mut names = BTreeSet::new();
    for (number, storage) in config.storage.iter().enumerate() {
        let key = |name: &str| format!("storage[{number}].{name}");
        if let Err(error) = flotilla_model::StorageName::parse(&storage.name) {
            found.note(&key("name"), error.to_string(), "use lower-case letters, digits, - and _");
        }
        if !names.insert(&storage.name) {
            found.note(
                &key("name"),
                format!("{:?} is configured twice", storage.name),
                "give each storage its own name",
            );
        }
        if storage.is_folder() && (storage.key_prefix.is_some() || storage.secret_file.is_some()) {
            found.note(
                &key("name"),
                "a folder has no key_prefix or secret_file",
                "add a table s3, azure, swift or tahoe",
            );
        }
        if let Err(error) = flotilla_vfs::local::AcceptedOptions::parse(&storage.accept_missing_options) {
            found.note(&key("accept_missing_options"), error, "give the names that the node's refusal shows");
        }
        if !storage.path.is_absolute() {
            let path = storage.path.display();
            found.note(&key("path"), format!("{path} is not absolute"), "begin it with /");
        }
    }
}

fn address_ranges(config: &Config, found: &mut ProblemCollector<'_>) {
    let of_portal = config.portal.as_ref().map(|portal| portal.trusted_proxies.clone()).unwrap_or_default();
    let ranges = [
        ("portal.trusted_proxies", &of_portal),
        ("sftp.trusted_proxies", &config.sftp.trusted_proxies),
        ("sftp.penalties.exempt", &config.sftp.penalties.exempt),
        ("admin.trusted_proxies", &config.admin.trusted_proxies),
    ];
    for (key, texts) in ranges {
        for (number, text) in texts.iter().enumerate() {
            if let Err(error) = text.parse::<flotilla_auth::Cidr>() {
                let remedy = "give an address or a network like 192.0.2.0/24";
                found.note(&format!("{key}[{number}]"), format!("{text:?}: {error}"), remedy);
            }
        }
    }
}

fn sftp(config: &Config, found: &mut ProblemCollector<'_>) {
    if config.sftp.trusted_proxies.is_empty()
        && let Some(listener) = addresses::first_behind_proxy(config)
    {
        found.note(
            &format!("{listener}.proxy_protocol"),
            "\"required\", but no proxy is trusted: every connection would be refused",
            "name the balancers in sftp.trusted_proxies",
        );
    }
    if let Some(flaw) = super::identification_flaw(&config.sftp.identification) {
        found.note("sftp.identification", flaw, "give a name such as \"Files_1.0\"");
    }
    if config.sftp.login_banner.len() > 4_096 {
        found.note("sftp.login_banner", "some clients refuse so long a text", "give at most 4096 bytes");
    }
    if config.sftp.login_grace_seconds == 0 {
        found.note("sftp.login_grace_seconds", "0 leaves no time to log in", "give some seconds; 120 is usual");
    }
    if config.sftp.drain_seconds > MAX_DRAIN_SECONDS {
        let what = format!("{} is over an hour: a stop would seem to hang", config.sftp.drain_seconds);
        found.note("sftp.drain_seconds", what, "give at most 3600; 30 is usual");
    }
    for (key, mode) in [("sftp.upload_mode", config.sftp.upload_mode), ("sftp.setstat_mode", config.sftp.setstat_mode)]
    {
        if mode > 2 {
            found.note(key, format!("{mode} is not a mode"), "give 0, 1 or 2");
        }
    }
    if config.sftp.umask.is_some() && config.sftp.umask().is_none() {
        found.note("sftp.umask", "is not octal, or takes rights from the owner", "give a text from \"000\" to \"077\"");
    }
    config.rules.check(found);
    if config.rules.time_zone().is_err() {
        found.note("rules.time_zone", "is not known here", "give a name such as \"Europe/Berlin\", and install tzdata");
    }
    let ftp_address = config.ftp.as_ref().map_or("", |ftp| &ftp.public_address);
    for (key, text) in [("sftp.public_address", &*config.sftp.public_address), ("ftp.public_address", ftp_address)] {
        if !text.is_empty() && flotilla_console::PublicAddress::parse(text).is_none() {
            found.note(key, format!("{text:?} is no address"), "give HOST or HOST:PORT, such as \"files.example.com\"");
        }
    }
    config.sftp.check_algorithms(found);
    config.actions.check(found);
    config.history.check(config.sftp.file_events, found);
    if config.sftp.max_connections == 0 {
        found.note("sftp.max_connections", "0 admits nobody", "give a number; 10000 is usual");
    }
}

fn admin(config: &Config, found: &mut ProblemCollector<'_>) {
    if !(1..=720).contains(&config.admin.console_hours) {
        let what = format!("{} is out of range", config.admin.console_hours);
        found.note("admin.console_hours", what, "give 1 to 720; 12 is usual");
    }
    let Some(tls) = &config.admin.tls else {
        if !config.admin.listen.ip().is_loopback() {
            found.note(
                "admin.listen",
                format!("{} is not loopback, and there is no TLS", config.admin.listen),
                "add [admin.tls] (an empty one serves this node's certificate of the cluster's CA), or listen on 127.0.0.1",
            );
        }
        return;
    };
    let AdminTlsSection { certificate_file, key_file, names, client_ca_file, require_client_certificate } = tls;
    match (certificate_file, key_file) {
        (Some(_), None) => {
            found.note("admin.tls.key_file", "required with certificate_file", "name the certificate's key");
        }
        (None, Some(_)) => {
            found.note("admin.tls.certificate_file", "required with key_file", "name the key's certificate chain");
        }
        _ => {}
    }
    for (number, name) in names.iter().enumerate() {
        if !admin_tls::is_name(name) || name.ends_with(NODE_DNS_SUFFIX) {
            let remedy = "give an IP address or a DNS name, without port";
            found.note(
                &format!("admin.tls.names[{number}]"),
                format!("{name:?} is not a valid name for a certificate"),
                remedy,
            );
        }
    }
    if *require_client_certificate && client_ca_file.is_none() {
        found.note("admin.tls.client_ca_file", "missing, so no client certificate can be verified", "name the CAs");
    }
}

/// Reports listeners that share an address and port.
fn listeners(config: &Config, found: &mut ProblemCollector<'_>) {
    let all = addresses::listeners(config);
    for (number, (key, address)) in all.iter().enumerate().filter(|(_, (_, address))| address.port() != 0) {
        let mut same_port = all[..number].iter().filter(|(_, other)| other.port() == address.port());
        if let Some((other, _)) = same_port.rfind(|(_, other)| addresses::overlap(other.ip(), address.ip())) {
            found.note(key, format!("{address} is also used by {other}"), "give each listener its own port");
        }
    }
}

/// Returns warnings about values that are valid but probably unintended.
pub fn warnings(config: &Config, layers: &Layers) -> Vec<Problem> {
    let mut found = ProblemCollector::new(layers);
    if let Some(ftp) = &config.ftp {
        ftp.warn(&mut found);
    }
    config.sftp.warn_of_weak_algorithms(&mut found);
    super::sign_on::warn(config, &mut found);
    found.problems.extend(misread_values(config, layers));
    if cover_all_addresses(&config.sftp.trusted_proxies) {
        let what = "every address is trusted as a proxy: any client can forge its source address";
        found.note("sftp.trusted_proxies", what, "list only the balancers");
    }
    if config.portal.as_ref().is_some_and(|portal| cover_all_addresses(&portal.trusted_proxies)) {
        let what = "every address is trusted as a proxy: any client can forge its source address";
        found.note("portal.trusted_proxies", what, "list only the proxies");
    }
    if cover_all_addresses(&config.admin.trusted_proxies) {
        let what = "every address is trusted as a proxy: any client can forge its source address";
        found.note("admin.trusted_proxies", what, "list only the proxies");
    }
    if cover_all_addresses(&config.sftp.penalties.exempt) {
        let what = "every address is exempt: password guessing is not slowed down";
        found.note("sftp.penalties.exempt", what, "list only trusted addresses");
    }
    found.problems
}

/// Returns the warnings about values that do not do what they seem to. A node logs these when it starts.
pub fn misread_values(config: &Config, layers: &Layers) -> Vec<Problem> {
    let mut found = ProblemCollector::new(layers);
    config.rules.warn(&mut found);
    config.actions.warn(&mut found);
    super::literal_values::warn(config, &mut found);
    found.problems
}

/// Estimates from sample addresses whether the ranges cover all of IPv4 or all of IPv6.
fn cover_all_addresses(ranges: &[String]) -> bool {
    const FOUR: [&str; 4] = ["9.9.9.9", "100.64.0.1", "169.254.0.1", "203.0.113.1"];
    const SIX: [&str; 4] = ["64:ff9b::1", "2001:db8::1", "4000::1", "fe80::1"];
    let ranges: Vec<flotilla_auth::Cidr> = ranges.iter().filter_map(|text| text.parse().ok()).collect();
    let is_in = |text: &str| text.parse().is_ok_and(|address| ranges.iter().any(|range| range.contains(address)));
    [FOUR, SIX].iter().any(|samples| samples.iter().all(|address| is_in(address)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_of_everybody_are_noticed_however_they_are_written() {
        let are_all =
            |ranges: &[&str]| cover_all_addresses(&ranges.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>());
        assert!(are_all(&["0.0.0.0/0"]) && are_all(&["::/0"]) && are_all(&["10.0.0.0/8", "0.0.0.0/1", "128.0.0.0/1"]));
        assert!(!are_all(&[]) && !are_all(&["10.0.0.0/8", "192.0.2.1", "fd00::/8"]));
    }
}
