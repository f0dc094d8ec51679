//! Answers a repeated request for `ssh-userauth`, as OpenSSH does. paramiko sends one before each login attempt.
//!
//! The login's state stays, so attempts still count. The byte budget of a login bounds the repeats.
//!
//! This edit can go once russh answers SERVICE_REQUEST in the state `WaitingAuthRequest`, and keeps the login's state.
//! Test in `jepsen/clients/test_keys.py`: `test_paramiko_gets_a_second_try_on_one_connection`.

use crate::Edit;

pub const EDITS: &[Edit] = &[Edit {
    file: "server/encrypted.rs",
    find: "(EncryptedState::WaitingAuthRequest(_), Some((&msg::USERAUTH_REQUEST, r))) => {",
    with: r#"(EncryptedState::WaitingAuthRequest(_), Some((&msg::SERVICE_REQUEST, r))) => {
                let mut r = map_err!(Decoder::new(r))?;
                let request = map_err!(String::decode(&mut r))?;
                map_err!(ensure_end(&r))?;
                if request == "ssh-userauth" {
                    server_accept_service(MethodSet::empty(), &mut enc.write)?;
                }
                Ok(())
            }
            $0"#,
}];
