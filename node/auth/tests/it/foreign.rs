//! Tests of other products' hashes.
//!
//! In `foreign.tsv`, Dovecot's hashes were made with `doveadm pw` 2.3.19. Those of ASP.NET Identity are vectors of its
//! `PasswordHasherTest`, and Spring's are vectors of its `PasswordEncoderFactoriesTests`. PHP computed those of
//! WordPress and of Spring 5.8. Python's `hashlib` computed Galaxy's, as its module `security.passwords` defines it.

use flotilla_auth::foreign::is_newer_form;
use flotilla_auth::password::check_hash;
use flotilla_auth::stored::{PasswordForm, canonical, is_known_to_sftpgo, read};
use flotilla_auth::{HashError, verify_password};

/// Returns each vector as `[name, level, password, hash]`.
fn vectors() -> impl Iterator<Item = [&'static str; 4]> {
    include_str!("foreign.tsv").lines().skip(1).map(|line| Vec::from_iter(line.split('\t')).try_into().unwrap())
}

#[test]
fn a_foreign_hash_is_stored_in_the_oldest_form_that_verifies_its_password() {
    for [name, level, password, hash] in vectors() {
        let stored = canonical(hash);

        assert_eq!(verify_password(&stored, password.as_bytes()), Ok(true), "{name}");
        assert_eq!(verify_password(&stored, hash.as_bytes()), Ok(false), "{name}");
        assert_eq!(canonical(&stored), stored, "{name}");
        assert_eq!(is_newer_form(&stored), level == "14", "{name}");
        assert!(level == "13" || !is_known_to_sftpgo(&stored), "{name}");
    }
}

#[test]
fn a_locked_foreign_hash_is_neither_a_hash_nor_a_password() {
    for [name, _, _, hash] in vectors() {
        assert_eq!(read(&format!("!{hash}")), PasswordForm::Lock, "{name}");
        assert_eq!(read(&format!("*{hash}")), PasswordForm::Lock, "{name}");
        assert_eq!(read(&format!("closed {hash}")), PasswordForm::UnknownHash, "{name}");
    }
}

#[test]
fn no_damage_to_a_foreign_hash_exceeds_the_bounds() {
    for [name, _, _, hash] in vectors() {
        for at in 0..hash.len() {
            for slip in ["", "$", "}", "z", "f", "ä", "99999"] {
                let cost = check_hash(&format!("{}{slip}{}", &hash[..at], &hash[at + 1..])).unwrap_or_default();
                assert!(cost.time.as_secs() < 5 && cost.memory_bytes <= 256 << 20, "{name}: {slip} at {at}");
            }
        }
    }
}

#[test]
fn the_newer_forms_have_bounds() {
    let bounds = [
        ("wordpress", "$05$", "$15$"),
        ("spring-sha256", "$1024$", "$1025$"),
        ("identity-3-sha512", "$50$", "$1000001$"),
    ];
    for (name, usual, over) in bounds {
        let [.., hash] = vectors().find(|vector| vector[0] == name).unwrap();
        assert!(matches!(check_hash(&canonical(hash).replace(usual, over)), Err(HashError::TooCostly(_))), "{name}");
    }
}
