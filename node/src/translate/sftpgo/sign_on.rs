//! Translates the `oidc` settings of SFTPGo's first web listener that has any.

use std::path::Path;

use anyhow::Result;
use flotilla_sign_on::is_secure_url;
use toml::Table;

use crate::config::is_site_address;
use crate::translate::Translation;
use crate::translate::settings::Settings;

/// `secret_file` is the place for a secret that stands in SFTPGo's file itself.
pub fn translate(settings: &mut Settings, secret_file: &Path, out: &mut Translation) -> Result<()> {
    for binding in settings.items("httpd.bindings") {
        if let Some(issuer) = settings.text(&format!("{binding}.oidc.config_url")) {
            return translate_binding(settings, &binding, issuer.trim(), secret_file, out);
        }
    }
    Ok(())
}

fn translate_binding(
    settings: &mut Settings,
    binding: &str,
    issuer: &str,
    secret_file: &Path,
    out: &mut Translation,
) -> Result<()> {
    let key = |name: &str| format!("{binding}.oidc.{name}");
    let public_url = settings.text(&key("redirect_base_url")).unwrap_or_default();
    let Some(mut section) = client(settings, &key, secret_file, out) else {
        out.restriction(&key("config_url"), "sign-on needs client_id, its secret and username_field");
        return Ok(());
    };
    if !is_secure_url(issuer) || !is_secure_url(&public_url) || !is_site_address(&public_url) {
        out.restriction(&key("config_url"), "sign-on needs HTTPS, and a redirect_base_url without a path");
        out.private_files.clear();
        return Ok(());
    }
    section.insert("issuer".into(), issuer.into());

    let has_console = settings.flag(&format!("{binding}.enable_web_admin"))? != Some(false);
    let has_portal = settings.flag(&format!("{binding}.enable_web_client"))? != Some(false);
    let has_roles = name_losses(settings, &key, out)?;
    if has_portal {
        out.file.set("portal.public_url", public_url.as_str());
        out.file.set("portal.sign_on", section.clone());
        out.note(&key("username_field"), "an equal name grants nothing. Bind each user with `flotilla sign-on bind`");
    }
    if has_console && (has_roles || !has_portal) {
        out.file.set("admin.public_url", public_url.as_str());
        out.file.set("admin.sign_on", section);
        out.note(&key("config_url"), "no admin signs on until admin.sign_on.admins has a line. See docs/sign-on.md");
    }

    if out.file.has("admin.sign_on") && has_portal {
        out.note(
            &key("redirect_base_url"),
            "the console and the portal need an address each, so change one public_url",
        );
    }
    Ok(())
}

/// Returns the settings of the client, or `None` if one is missing. A caller that drops them must clear
/// `out.private_files` too, or the secret is written for nothing.
fn client(
    settings: &mut Settings,
    key: &dyn Fn(&str) -> String,
    secret_file: &Path,
    out: &mut Translation,
) -> Option<Table> {
    let client_id = settings.text(&key("client_id"));
    let name_claim = settings.text(&key("username_field"));
    let secret = settings.text(&key("client_secret"));
    let own_file = settings.path(&key("client_secret_file"));
    let scopes = settings.list(&key("scopes"));

    let mut section = Table::new();
    section.insert("client_id".into(), client_id?.trim().into());
    section.insert("name_claim".into(), name_claim?.trim().into());
    if !scopes.is_empty() {
        section.insert("scopes".into(), scopes.into());
    }

    // SFTPGo prefers the file too.
    let file = match own_file {
        Some(file) => file,
        None => {
            let file = std::path::absolute(secret_file).ok()?;
            out.private_files.push((file.clone(), secret?));
            file.display().to_string()
        }
    };
    section.insert("client_secret_file".into(), file.into());
    Some(section)
}

/// Names the settings whose loss lets nobody in, and returns whether admins could sign on.
fn name_losses(settings: &mut Settings, key: &dyn Fn(&str) -> String, out: &mut Translation) -> Result<bool> {
    let has_role_field = settings.text(&key("role_field")).is_some();
    let has_implicit_roles = settings.flag(&key("implicit_roles"))? == Some(true);
    let has_custom_fields = !settings.list(&key("custom_fields")).is_empty();
    let skips_signature = settings.flag(&key("insecure_skip_signature_check"))? == Some(true);
    let has_debug = settings.flag(&key("debug"))? == Some(true);

    let losses = [
        ("role_field", has_role_field, "the lines of admin.sign_on.admins choose the admin"),
        ("implicit_roles", has_implicit_roles, "the lines of admin.sign_on.admins choose the admin"),
        ("custom_fields", has_custom_fields, "no hook gets a person's claims"),
        ("insecure_skip_signature_check", skips_signature, "each ID token's signature is checked"),
        ("debug", has_debug, "a refusal logs the names of the claims"),
    ];
    for (name, is_set, remark) in losses {
        if is_set {
            out.note(&key(name), remark);
        }
    }
    Ok(has_role_field || has_implicit_roles)
}
