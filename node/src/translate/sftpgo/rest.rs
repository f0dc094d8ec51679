//! Names SFTPGo's settings that were changed and have no translation.

use crate::translate::Translation;
use crate::translate::settings::Settings;

/// Each line has a key without its list positions, and one default that the key has had in some version.
const DEFAULTS: &str = include_str!("defaults.txt");
/// Each line has a key or a section whose loss opens nothing.
const HARMLESS: &str = include_str!("harmless.txt");

const PER_HOST: &str = "common.max_per_host_connections";
const SYMLINKS: &str = "common.symlink_mode";

pub fn name(settings: Settings, out: &mut Translation) {
    let has_ftp = out.file.has("ftp.listen");

    for (key, value) in settings.into_rest() {
        let general = Vec::from_iter(key.split('.').filter(|part| part.parse::<usize>().is_err())).join(".");
        let value = value.trim();
        let is_default = is_default(&general, value);

        // Two defaults restrict too. They are named, but stop nobody.
        if is_default && ![PER_HOST, SYMLINKS].contains(&key.as_str()) {
            continue;
        }
        let is_harmless = is_default
            || (key == PER_HOST && value == "0")
            || (!has_ftp && key.starts_with("ftpd."))
            || lines(HARMLESS).any(|listed| general == listed || general.starts_with(&format!("{listed}.")));

        match advice(&general) {
            Some(advice) if is_harmless => out.note(&key, advice),
            Some(advice) => out.restriction(&key, advice),
            None => out.left_over(&key, is_harmless),
        }
    }
}

fn lines(list: &str) -> impl Iterator<Item = &str> {
    list.lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}

fn is_default(key: &str, value: &str) -> bool {
    let listed = lines(DEFAULTS).filter_map(|line| line.strip_prefix(key)?.strip_prefix(" ="));
    let defaults = Vec::from_iter(listed.map(str::trim));
    let defaults = if defaults.is_empty() { vec!["", "0", "false"] } else { defaults };

    // A variable may spell a flag in any of Go's ways.
    defaults.into_iter().any(|default| match default {
        "true" => ["1", "t", "T", "true", "True", "TRUE"].contains(&value),
        "false" => ["0", "f", "F", "false", "False", "FALSE"].contains(&value),
        _ => default == value,
    })
}

fn advice(key: &str) -> Option<&'static str> {
    Some(match key {
        PER_HOST => "sessions are limited for each user, by --max-sessions",
        SYMLINKS => "the permission create_symlinks alone decides",
        "common.allowlist_status" | "common.whitelist_file" => "use safe ranges inside a block. See docs/bans.md",
        "common.defender.enabled" => "bans are always on, with the rules of [sftp.penalties]",
        "common.tz" => "name the zone of access times in rules.time_zone",
        "data_provider.track_quota" => "usage is always counted, and quotas always hold",
        "ftpd.bindings.tls_session_reuse" => "ftp.tls.require_reuse applies to all listeners, and is on by default",
        "kms.secrets.master_key" => "save it in a file, and give that to the import with --master-key-file",
        "sftpd.password_authentication" => "deny passwords to the users or to their group. See docs/logins.md",
        "sftpd.host_key_algorithms" | "sftpd.public_key_algorithms" => "sftp.signature_algorithms is one list for both",
        "sftpd.trusted_user_ca_keys" | "sftpd.revoked_user_certs_file" => "use `flotilla authority`",
        "smtp.host" => "automations send through [mail]",
        "telemetry.bind_port" => "admin.listen serves /metrics and /healthz",
        _ if key.starts_with("http.") => "a hook may need it. See headers_file and ca_file in docs/actions.md",
        _ if key.starts_with("sftpd.actions.") => "hooks are called differently. Adapt it to docs/actions.md",
        _ => return None,
    })
}
