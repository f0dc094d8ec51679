//! Names whom a configuration keeps out, and refuses the values that ask for a way in which the node does not offer.

use super::check::ProblemCollector;
use super::directory::DirectorySection;
use super::problem::Problem;
use super::{Config, Layers};

const FOR_EVERYBODY: &str = "to admit everybody, add a primary group without member_of as the last item";
const PRINT_USER: &str = "let it print the user for a right password and not for a key, or set empty_answer_accepts";
const ONLY_PASSWORDS: &str = "let the hook accept certificates, or give it scope = \"password\"";

pub(super) fn check(config: &Config, found: &mut ProblemCollector<'_>) {
    if config.admin.revoke_as_sftpgo == Some(false) {
        let what = "cannot be false, because an empty password always removes the stored one";
        found.note("admin.revoke_as_sftpgo", what, "remove the key, and let scripts omit a password that should stay");
    }

    for (number, section) in config.directory.iter().enumerate() {
        if section.checks_certificates == Some(false) && section.has_hook_for_keys() {
            let what = "cannot be false, because a hook that checks keys is always asked about certificates";
            let remedy = format!("remove the key; {ONLY_PASSWORDS}");
            found.note(&format!("directory[{number}].checks_certificates"), what, remedy);
        }

        if require_group(section) == Some(false) && section.has_only_mapped_groups() {
            let what = "cannot be false, because a person who joins no group is always refused";
            let remedy = format!("remove the key; {FOR_EVERYBODY}");
            found.note(&format!("directory[{number}].ldap.require_group"), what, remedy);
        }
    }
}

/// Returns whom the node refuses by default, so that an upgrade locks nobody out in silence.
pub(super) fn notes(config: &Config, layers: &Layers) -> Vec<Problem> {
    let mut found = ProblemCollector::new(layers);
    for (number, section) in config.directory.iter().enumerate() {
        note_directory(&format!("directory[{number}]"), section, &mut found);
    }

    if config.console_sign_on().is_some() {
        let what = "the tokens and API keys that people make after a sign-on end";
        found.note("admin.sign_on", what, "`flotilla sign-on tokens` lists them, and `flotilla token keep` keeps one");
    }
    if config.join.as_ref().is_some_and(|join| join.secret_file.is_some()) {
        let what = "after `cluster remove`, this secret admits no node";
        found.note("join.secret_file", what, "change it then, or pass --keep-join-secret");
    }
    if config.admin.listen.ip().is_loopback() || config.admin.listen.ip().is_unspecified() {
        found.note("admin.listen", "/metrics is refused without a token, also on loopback", "give Prometheus a token");
    }
    found.problems
}

fn note_directory(key: &str, section: &DirectorySection, found: &mut ProblemCollector<'_>) {
    if section.ldap.is_some() {
        let what = "locked entries and entries that show no id are refused";
        found.note(&format!("{key}.ldap"), what, "try a person with `flotilla directory check NAME`");
    }
    if section.has_only_mapped_groups() && section.groups.iter().any(|group| group.primary) {
        found.note(&format!("{key}.groups"), "a person who joins no primary group is refused", FOR_EVERYBODY);
    } else if section.has_only_mapped_groups() && require_group(section).is_none() {
        found.note(&format!("{key}.groups"), "a person whom no member_of matches is refused", FOR_EVERYBODY);
    }
    if section.has_program_for_passwords() && !section.empty_answer_accepts {
        let what = "a password to which the program prints nothing is refused";
        found.note(&format!("{key}.hook"), what, PRINT_USER);
    }
    if section.has_hook_for_keys() && section.checks_certificates.is_none() {
        found.note(&format!("{key}.hook"), "a certificate that the hook does not accept is refused", ONLY_PASSWORDS);
    }
}

fn require_group(section: &DirectorySection) -> Option<bool> {
    section.ldap.as_ref()?.require_group
}
