//! Builds the gRPC calls for one-time codes, bindings and SSH authorities, and holds the values that REST sends too.

use flotilla_api::access::Verb;
use flotilla_auth::totp;
use flotilla_proto::admin::v1;
use serde_json::{Value, json};

use super::grpc::{done, with};
use super::{LOGIN, SECRET, THERE};
use crate::fixture::{ROOT, Server};

pub const TOTP: &str = "GEZDGNBVGY3TQOJQ";
pub const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJwRXsLPCBr9ZfOTYLRZUcSRjBmhvQSVrJHVAvNwPXVk";

pub fn code() -> String {
    totp::code_of(&totp::decode(TOTP).expect("a secret"), flotilla_api::clock::wall_ms() / 30_000)
}

pub async fn say(server: &Server, verb: Verb, name: &str, once: &str) -> Result<Value, tonic::Status> {
    let mut client = v1::credentials_client::CredentialsClient::new(server.channel.clone());
    let bearer = format!("Bearer {}", if verb == Verb::SetOwnTotp && name == THERE { LOGIN } else { ROOT });
    let (name, secret, request_id) = (name.to_owned(), TOTP.to_owned(), once.to_owned());
    Ok(done(match verb {
        Verb::SetUserTotp => {
            let request = v1::SetUserTotpRequest { username: name, secret, request_id, ..Default::default() };
            client.set_user_totp(with(request, &bearer)).await?.into_inner().result
        }
        Verb::SetUserSetup => {
            let username = super::moving(&name).into();
            let request = v1::SetUserSetupRequest { username, password: true, request_id, ..Default::default() };
            client.set_user_setup(with(request, &bearer)).await?.into_inner().result
        }
        Verb::SetBinding => {
            let request = v1::SetBindingRequest { username: name.clone(), name, request_id, ..Default::default() };
            client.set_binding(with(request, &bearer)).await?.into_inner().result
        }
        Verb::ListBindings => {
            let list = client.list_bindings(with(v1::ListBindingsRequest::default(), &bearer)).await?.into_inner();
            return Ok(list.bindings.iter().map(|row| json!({"username": row.username, "name": row.name})).collect());
        }
        Verb::SetAdminTotp => {
            let request = v1::SetAdminTotpRequest { username: name, secret, request_id, remove: false };
            client.set_admin_totp(with(request, &bearer)).await?.into_inner().result
        }
        Verb::SetOwnTotp => {
            let request = v1::SetOwnTotpRequest { current_password: SECRET.into(), secret, code: code(), request_id };
            client.set_own_totp(with(request, &bearer)).await?.into_inner().result
        }
        Verb::AddAuthority => {
            let request = v1::AddAuthorityRequest { name: "new".into(), public_key: KEY.into(), request_id };
            client.add_authority(with(request, &bearer)).await?.into_inner().result
        }
        Verb::RemoveAuthority => {
            let request = v1::RemoveAuthorityRequest { name, request_id };
            client.remove_authority(with(request, &bearer)).await?.into_inner().result
        }
        Verb::RevokeCertificates => {
            let request = v1::RevokeCertificatesRequest { authority: name, certificates: vec!["7".into()], request_id };
            client.revoke_certificates(with(request, &bearer)).await?.into_inner().result
        }
        _ => {
            let list = client.list_authorities(with(v1::ListAuthoritiesRequest {}, &bearer)).await?.into_inner();
            return Ok(list
                .authorities
                .iter()
                .map(|row| json!({"name": row.name, "fingerprint": row.fingerprint}))
                .collect());
        }
    }))
}
