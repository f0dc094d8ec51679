//! Renders the events about one-time codes, setups and SSH authorities.

use flotilla_model::command::LoginEvent;

use super::EventText;

pub(super) fn text(event: &LoginEvent) -> EventText {
    let (kind, object_type, name, details) = match event {
        LoginEvent::TotpSet(owner) => ("totp_set", owner.kind().word(), owner.name(), vec![]),
        LoginEvent::TotpRemoved(owner) => ("totp_removed", owner.kind().word(), owner.name(), vec![]),
        LoginEvent::SetupOpened { username, needs_password, needs_codes, expires } => {
            let details = vec![
                ("password", needs_password.to_string()),
                ("codes", needs_codes.to_string()),
                ("expires_at", expires.to_string()),
            ];
            ("setup_opened", "user", username.as_str(), details)
        }
        LoginEvent::SetupEnded { username, is_finished } => {
            (if *is_finished { "setup_finished" } else { "setup_cancelled" }, "user", username.as_str(), vec![])
        }
        LoginEvent::AuthorityAdded { name, public_key } => {
            ("authority_added", "authority", name.as_str(), vec![("public_key", public_key.clone())])
        }
        LoginEvent::AuthorityRemoved { name } => ("authority_removed", "authority", name.as_str(), vec![]),
        LoginEvent::Revoked { authority, certificates } => {
            let list = Vec::from_iter(certificates.iter().map(ToString::to_string)).join(" ");
            ("certificates_revoked", "authority", authority.as_str(), vec![("certificates", list)])
        }
    };
    EventText { kind: kind.to_owned(), object_type, object_name: name.to_owned(), changes: Vec::new(), details }
}
