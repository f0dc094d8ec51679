//! Tests the refusals of `[admin.sign_on]` and `[portal.sign_on]`.

use super::{Folder, MINIMAL, load_error};

const BOTH: &str = r#"
[admin]
public_url = "https://admin.example.com"
[admin.sign_on]
issuer = "https://id.example.com"
client_id = "console"
client_secret_file = "/secret"
name_claim = "email"
admins = [{ claim = "groups", value = "desk", admin = "helpdesk" }]

[portal]
listen = [{ address = "127.0.0.1:8443" }]
public_url = "https://files.example.com"
[portal.sign_on]
issuer = "https://partners.example.com"
client_id = "portal"
client_secret_file = "/secret"
name_claim = "email"
"#;

#[test]
fn each_unsafe_or_useless_setting_is_refused_by_its_key() {
    let good = [MINIMAL, BOTH].concat();
    Folder::with(&good).load(&[], &[]).unwrap();

    for (old, new, key) in [
        ("https://id.", "http://id.", "admin.sign_on.issuer"),
        ("id.example.com", "id.example.com/.well-known/openid-configuration", "admin.sign_on.issuer"),
        ("https://files.", "http://files.", "portal.public_url"),
        ("public_url = \"https://admin.example.com\"", "", "admin.public_url"),
        ("admin.example.com", "FILES.example.com/", "admin.public_url"),
        ("\"desk\"", "\"\"", "admin.sign_on.admins[0]"),
        ("\"console\"", "\"console \"", "admin.sign_on.client_id"),
        ("\"portal\"", "\"portal\"\nlogin_seconds = 0", "portal.sign_on.login_seconds"),
        ("\"portal\"", "\"portal\"\nadmins = [{ claim = 'a', value = 'b', admin = 'c' }]", "portal.sign_on.admins"),
    ] {
        let error = load_error(&good.replace(old, new));
        assert!(error.contains(key), "{new}: {error}");
    }
}
