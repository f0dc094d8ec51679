//! Tests that hashes are distinguished from passwords.
//!
//! `hashes.tsv` holds one hash of each kind with its password. They were generated for these tests with openssl,
//! mkpasswd, passlib, bcrypt, argon2-cffi and Django.

use flotilla_auth::password::check_hash;
use flotilla_auth::stored::{HashKind, PasswordForm, canonical, read};
use flotilla_auth::{HashError, verify_password};

const HASHES: &str = include_str!("hashes.tsv");

/// Returns the test vectors of `hashes.tsv`, each as `[algorithm, password, hash]`.
fn hashes() -> Vec<[&'static str; 3]> {
    let row = |line: &'static str| {
        let columns: Vec<_> = line.split('\t').collect();
        [columns[1], columns[2], columns[3]]
    };
    HASHES.lines().skip(1).map(row).collect()
}

#[test]
fn each_hash_is_told_by_its_kind_and_its_password_is_none() {
    assert_eq!(hashes().len(), 49);
    for [kind, password, hash] in hashes() {
        let told = match read(hash) {
            PasswordForm::Known(kind) => kind.name(),
            PasswordForm::UnknownHash => "unknown",
            other => panic!("{hash}: {other:?}"),
        };
        assert_eq!(told, kind, "{hash}");
        assert_eq!(read(&format!("\u{feff}{hash}\r\n")), read(hash), "as a file holds it: {hash}");
        assert_eq!(read(&format!("!{hash}")), PasswordForm::Lock, "{hash}");
        assert_eq!(read(password), PasswordForm::Clear);
    }
}

#[test]
fn what_is_verified_lets_the_password_in_and_not_the_hash() {
    let verified = hashes()
        .into_iter()
        .filter(|[_, _, hash]| matches!(read(hash), PasswordForm::Known(kind) if kind.is_verified()));
    let mut seen = 0;
    for [_, password, hash] in verified {
        assert_eq!(verify_password(&canonical(hash), password.as_bytes()), Ok(true), "{hash}");
        assert_eq!(verify_password(&canonical(hash), hash.as_bytes()), Ok(false), "{hash}");
        seen += 1;
    }
    assert_eq!(seen, 43);
}

/// `check_hash` refuses a truncated hash, and neither panics nor accepts an excessive cost when any character is
/// changed. A user import relies on it to report bad hashes before any login.
#[test]
fn a_hash_that_is_cut_or_damaged_anywhere_is_judged_without_a_panic() {
    for [_, _, hash] in hashes() {
        assert!(check_hash(&hash[..hash.len() / 2]).is_err(), "{hash}");
        for at in 0..hash.len() {
            for slip in ["", "$", "z", "0", "ä", "99999999999999999999", "zzzzzzzzzzzzzz"] {
                let cost = check_hash(&format!("{}{slip}{}", &hash[..at], &hash[at + 1..])).unwrap_or_default();
                assert!(cost.time.as_secs() < 5 && cost.memory_bytes <= 256 << 20, "{hash}: {slip} at {at}");
            }
        }
    }
}

#[test]
fn each_kind_has_its_bound() {
    let bounds = [
        ("$2b$05$", "$2b$14$", "$2b$15$"),
        ("$6$rounds=5100$", "$6$rounds=1000000$", "$6$rounds=1000001$"),
        ("$y$j9T$", "$y$jBT$", "$y$jCT$"),
        ("$y$j9T$", "$y$j9T$", "$y$j9T/5$"),
        ("$7$C", "$7$C", "$7$D"),
        ("$scrypt$ln=8,r=8,p=1", "$scrypt$ln=16,r=8,p=16", "$scrypt$ln=16,r=8,p=17"),
        ("scrypt$16384$", "scrypt$65536$", "scrypt$131072$"),
        ("$pbkdf2-sha256$1000$", "$pbkdf2-sha256$2000000$", "$pbkdf2-sha256$2000001$"),
        ("$pbkdf2-sha512$1000$", "$pbkdf2-sha512$1000000$", "$pbkdf2-sha512$1000001$"),
        ("$P$5", "$P$I", "$P$J"),
    ];
    for (head, most, over) in bounds {
        let rest = hashes().into_iter().find_map(|[_, _, hash]| hash.strip_prefix(head)).unwrap();
        assert!(check_hash(&format!("{most}{rest}")).is_ok(), "{most}");
        assert!(matches!(verify_password(&format!("{over}{rest}"), b"x"), Err(HashError::TooCostly(_))), "{over}");
    }
}

#[test]
fn passwords_that_remind_of_hashes_are_passwords() {
    let clear = [
        "correct horse battery staple",
        "maple-otter-lantern-quartz-93",
        "$ecret$auce",
        "$2 for a coffee, $5 for a bagel",
        "{curly} braces are fine",
        "a$b$c",
        "md5isdead",
        "note:this-one-is-long-and-has-a-colon",
        "*starred*",
        "!important",
        "!!!",
        "",
        "пароль-из-многих-букв-и-цифр-42",
    ];
    for password in clear {
        assert_eq!(read(password), PasswordForm::Clear, "{password}");
    }
    for either in ["0123456789abcdef", "5f4dcc3b5aa765d61d8327deb882cf99", "Mypassword123", "_J9..rasmBYk8r9AiWNc"] {
        assert_eq!(read(either), PasswordForm::Ambiguous, "{either}");
    }
    for lock in ["!", "!!", "*", "x", "!*", "*LK*", "*NP*", "*LOCKED*", "!Yb3kfO1sXz0aQp8vLw2rTn5mUe7cHd4gJi6oKs9t"] {
        assert_eq!(read(lock), PasswordForm::Lock, "{lock}");
    }
    assert_eq!(read("$argon2id$v=19$m=19456,t=2"), PasswordForm::Known(HashKind::Argon2id), "cut off, and said to be");
}

#[test]
fn hashes_of_other_grammars_and_cut_ones_are_no_passwords() {
    let unknown = [
        "pbkdf2:sha256:260000$Xy1abcDe$9c11f0e5",
        "scrypt:32768:8:1$Xy1abcDe$9c11f0e5aa",
        "SHA256:1000:c2FsdA==:aGFzaGhhc2hoYXNo",
        "5f4dcc3b5aa765d61d8327deb882cf99:Zq",
        "Zq$5f4dcc3b5aa765d61d8327deb882cf99",
        "$md5,rounds=5000$GUBv0xjJ$$mSwgIswdjlTY0YxV7HBVm0",
        "$2a$10$9clPmOyeII1CTgw",
    ];
    for hash in unknown {
        assert_eq!(read(hash), PasswordForm::UnknownHash, "{hash}");
    }
}
