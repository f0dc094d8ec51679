//! Tests the keys whose unsafe value is gone, and the notes on whom a configuration keeps out.

use super::*;

const HOOK: &str = "[[directory]]\nname = 'hook'\nkind = 'external-auth'\nhook = '/bin/check'\n";
const MAPPED: &str = "{ name = 'staff', member_of = 'cn=staff' }";

fn ldap(groups: &str, more: &str) -> String {
    let section = "[[directory]]\nname = 'corp'\nkind = 'ldap'\nhome_below = '/srv/files/corp'\n";
    format!("{section}groups = [{groups}]\nldap = {{ url = 'ldaps://ldap', base_dn = 'o=corp'{more} }}\n")
}

fn noted_keys(settings: &str) -> Vec<String> {
    let LoadedConfig { config, layers } = Folder::with(&format!("{MINIMAL}{settings}")).load(&[], &[]).unwrap();
    crate::config::refusals::notes(&config, &layers)
        .into_iter()
        .map(|note| note.key)
        .filter(|key| key != "admin.listen")
        .collect()
}

#[test]
fn false_is_refused_where_its_behaviour_is_gone() {
    for (settings, key) in [
        ("[admin]\nrevoke_as_sftpgo = false".to_owned(), "admin.revoke_as_sftpgo"),
        (format!("{HOOK}checks_certificates = false"), "checks_certificates"),
        (ldap(MAPPED, ", require_group = false"), "require_group"),
    ] {
        assert!(load_error(&format!("{MINIMAL}{settings}")).contains(&format!("{key}: cannot be false")), "{key}");
        noted_keys(&settings.replace("false", "true"));
    }
}

#[test]
fn false_is_accepted_where_it_still_holds() {
    noted_keys(&format!("{HOOK}scope = 'password'\nchecks_certificates = false"));
    noted_keys(&ldap(&format!("{MAPPED}, {{ name = 'all' }}"), ", require_group = false"));
}

#[test]
fn only_refusals_that_no_key_asks_for_are_noted() {
    assert_eq!(noted_keys(HOOK), ["directory[0].hook"; 2]);
    assert!(noted_keys(&format!("{HOOK}checks_certificates = true\nempty_answer_accepts = true")).is_empty());

    assert_eq!(noted_keys(&ldap(MAPPED, "")), ["directory[0].ldap", "directory[0].groups"]);
    assert_eq!(noted_keys(&ldap(MAPPED, ", require_group = true")), ["directory[0].ldap"]);
}

#[test]
fn the_group_for_everybody_is_advised_as_the_last_primary_one() {
    let error = load_error(&format!("{MINIMAL}{}", ldap(MAPPED, ", require_group = false")));

    assert!(error.contains("add a primary group without member_of as the last item"), "{error}");
}
