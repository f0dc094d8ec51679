//! Converts a session to a gRPC message.

use flotilla_model as model;

use crate::admin::v1;

/// Converts a session to its gRPC message. If the session is being forcibly closed, `cut` is the reason, from
/// `State::session_cut`.
pub fn session(session: &model::Session, cut: Option<model::CutReason>) -> v1::Session {
    v1::Session {
        id: session.id.to_string(),
        username: session.username.to_string(),
        node: session.id.node.0,
        remote_address: session.remote.clone(),
        protocol: session.protocol().name.into(),
        tls: session.protocol().tls,
        login_method: session.login_method().into(),
        opened_at: session.opened_wall.0,
        slots: session.slots,
        cut_reason: cut.map(|reason| format!("{reason:?}")).unwrap_or_default(),
        activity: None,
        ssh: session.handshake.as_deref().map(handshake),
    }
}

pub fn handshake(handshake: &model::Handshake) -> v1::SshHandshake {
    let model::Handshake { software, kex, host_key_algorithm, host_key, cipher, mac, compression, signature } =
        handshake.clone();
    let host_key = host_key.to_string();
    v1::SshHandshake { software, kex, host_key_algorithm, host_key, cipher, mac, compression, signature }
}
