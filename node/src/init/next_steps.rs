//! Tells the operator what to do after `flotilla init`.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::unistd::User;

use crate::config::{Config, ConfigArgs, DEFAULT_CONFIG_PATH, preflight};
use crate::owner;
use crate::translate::Translation;

pub fn print(config: &Config, file: &Path, translation: &Translation) {
    eprintln!("settings:    {}", file.display());
    if config.admin.console {
        eprintln!("console:     {} (it asks for that token, and creates the first admin)", console_url(config));
    }

    for (key, remark) in &translation.notes {
        eprintln!("not carried over: {key}: {remark}");
    }
    for (key, remark) in &translation.restrictions {
        eprintln!("accepted loss: {key}: {remark}");
    }
    warn_of_obstacles(config, file);

    // The admin commands find the node by themselves only through the default file.
    let socket = format!("unix:{}", config.node.data.join("admin.sock").display());
    let endpoint = if file == Path::new(DEFAULT_CONFIG_PATH) { vec![] } else { vec!["--endpoint", &socket] };

    eprintln!("start it:    {}", how_to_start(file));
    for command in &translation.commands {
        eprintln!("then:        {}", command_line(endpoint.iter().copied().chain(command.iter().map(String::as_str))));
    }
    if translation.commands.is_empty() {
        eprintln!("then:        {}", command_line(endpoint.into_iter().chain(["user", "add", "NAME"])));
    }
}

/// Prints what `config check` finds, such as a storage that is not mounted.
pub fn warn_of_obstacles(config: &Config, file: &Path) {
    if is_read_by_unit(file) && data_owner(file).is_some_and(|user| user.uid.is_root()) {
        let data = config.node.data.display();
        eprintln!(
            "warning: the service cannot open {data}. Run `chown -R flotilla:` on it, then `flotilla config check`"
        );
    }

    let check = || {
        let loaded = ConfigArgs::of(file).load()?;
        Ok(preflight::check_all(&loaded.config, &loaded.layers))
    };
    match owner::run(&config.node.data, check) {
        Ok(problems) => {
            for problem in problems {
                eprintln!("warning: {problem}");
            }
        }
        Err(error) => eprintln!("warning: as the service's user: {error:#}"),
    }
}

/// Returns the command that starts a node with this configuration on this machine.
pub fn how_to_start(file: &Path) -> String {
    if is_read_by_unit(file) && Path::new("/run/systemd/system").exists() {
        return "systemctl enable --now flotilla  # `systemctl status flotilla` says what it waits for".to_owned();
    }

    let serve = if file == Path::new(DEFAULT_CONFIG_PATH) {
        command_line(["serve"])
    } else {
        command_line(["serve", "--config", &file.to_string_lossy()])
    };
    // A node that root runs leaves files that the service's user cannot open.
    match data_owner(file) {
        Some(user) if rustix::process::geteuid().is_root() && !user.uid.is_root() => {
            format!("runuser -u {} -- {serve}", user.name)
        }
        _ => serve,
    }
}

fn is_read_by_unit(file: &Path) -> bool {
    let tops = ["/lib", "/etc", "/usr/local/lib"];
    let has_unit = tops.iter().any(|top| Path::new(top).join("systemd/system/flotilla.service").exists());
    has_unit && file == Path::new(DEFAULT_CONFIG_PATH)
}

fn data_owner(file: &Path) -> Option<User> {
    let data = ConfigArgs::of(file).load().ok()?.config.node.data;
    User::from_uid(owner::of(&data).ok()?.uid().into()).ok()?
}

/// Quotes a command's arguments for a shell.
fn command_line<'a>(arguments: impl IntoIterator<Item = &'a str>) -> String {
    let quoted = shlex::Quoter::new().allow_nul(true).join(arguments).expect("only a NUL could be refused");
    format!("flotilla {quoted}")
}

/// Returns the console's URL. A listener on all addresses is named by the host that the other nodes use.
fn console_url(config: &Config) -> String {
    let (listen, peers) = (config.admin.listen, config.peers.address());
    let scheme = if config.admin.tls.is_some() { "https" } else { "http" };
    match peers.rsplit_once(':').filter(|_| listen.ip().is_unspecified()) {
        Some((host, _)) => format!("{scheme}://{host}:{}/web/admin", listen.port()),
        None => format!("{scheme}://{listen}/web/admin"),
    }
}
