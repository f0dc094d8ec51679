//! Renders the events about one-time codes and SSH authorities.

use flotilla_model::command::LoginEvent;

use super::EventText;

pub(super) fn text(event: &LoginEvent) -> EventText {
    let (kind, object_type, name, details) = match event {
        LoginEvent::TotpSet(owner) => ("totp_set", owner.kind().word(), owner.name(), vec![]),
        LoginEvent::TotpRemoved(owner) => ("totp_removed", owner.kind().word(), owner.name(), vec![]),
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
