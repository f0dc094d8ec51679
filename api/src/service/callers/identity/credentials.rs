//! Finds the caller that a token, an API key or a client certificate stands for.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use flotilla_auth::{Cidr, name};
use flotilla_model::{Admin, AdminSpec, Name, Person, State, Status, Token, TokenKind, WallTime};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use super::caller::{Caller, of_admin};
use super::refused;
use crate::clock::wall_ms;
use crate::error::ApiError;

/// Authenticates a client by the name in its verified TLS certificate. The client acts as the admin of that name or, if
/// there is none, as the token of that name. So deleting or restricting that admin or token also affects the
/// certificate.
pub(super) fn by_certificate(state: &State, name: &str, source: Option<SocketAddr>) -> Result<Caller, ApiError> {
    let admin = name::record_name(name).ok().and_then(|name| state.record::<AdminSpec>(&name));
    if let Some(row) = admin.filter(|row| row.spec.status == Status::Enabled && allows_source(row, source)) {
        return Ok(of_admin(row, None, source));
    }
    let token = state.token(name).filter(|row| row.kind == TokenKind::Standing && admin.is_none());
    let nobody = || refused(format!("the client certificate names {name:?}, which is no active admin or token"));
    let token = token.ok_or_else(nobody)?;
    let caller = caller_of_token(state, token, None, source)?;
    Ok(Caller { name: format!("admin certificate {name}"), ..caller }.naming(token.person.as_ref()))
}

/// Returns the caller that a person becomes by signing on as `admin`.
pub(in crate::service) fn by_sign_on(
    state: &State,
    admin: &Name,
    person: &Person,
    source: Option<SocketAddr>,
) -> Result<Caller, ApiError> {
    let found = usable_admin(state, admin, source)?;
    Ok(Caller { verified: Some(found.revision), ..of_admin(found, None, source) }.naming(Some(person)))
}

pub(in crate::service) fn by_token(state: &State, text: &str, source: Option<SocketAddr>) -> Result<Caller, ApiError> {
    let hash: [u8; 32] = Sha256::digest(text.as_bytes()).into();
    let row = state.token_by_hash(&hash).ok_or_else(|| refused("unknown token"))?;
    caller_of_token(state, row, None, source)
}

/// Authenticates the text after `Bearer`, which is a token or a whole API key.
pub(super) fn by_bearer(state: &State, text: &str, source: Option<SocketAddr>) -> Result<Caller, ApiError> {
    // A client can choose the text of its token, so a dot alone does not make an API key.
    let hash: [u8; 32] = Sha256::digest(text.as_bytes()).into();
    if text.contains('.') && state.token_by_hash(&hash).is_none() {
        return by_api_key(state, text, source);
    }
    by_token(state, text, source)
}

/// Authenticates `ID.KEY`, or `ID.KEY.ADMIN` for a key that is not bound to an admin.
pub(super) fn by_api_key(state: &State, text: &str, source: Option<SocketAddr>) -> Result<Caller, ApiError> {
    let mut parts = text.splitn(3, '.');
    let (id, key, admin) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default(), parts.next());
    let hash: [u8; 32] = Sha256::digest(key.as_bytes()).into();
    let row = name::record_name(id).ok().and_then(|id| state.api_key(&id).cloned());
    let row = row.filter(|row| bool::from(row.hash.ct_eq(&hash))).ok_or_else(|| refused("unknown API key"))?;
    let admin = admin.map(name::record_name).transpose().map_err(|_| refused("unknown API key"))?;
    caller_of_token(state, &row, admin.as_ref(), source)
}

/// Returns the caller that a stored token or API key authenticates. `named` is the admin that the client asks to act
/// as, from the `ADMIN` part of an API key `ID.KEY.ADMIN`.
pub(super) fn caller_of_token(
    state: &State,
    row: &Arc<Token>,
    named: Option<&Name>,
    source: Option<SocketAddr>,
) -> Result<Caller, ApiError> {
    if row.expires_at != 0 && row.expires_at <= wall_ms() {
        return Err(refused(format!("token {} has expired", row.name)));
    }
    if matches!(row.kind, TokenKind::Login { .. }) && state.is_misdated(row.created_at, WallTime(wall_ms())) {
        return Err(refused(format!("token {} was issued while the clock was ahead: log in again", row.name)));
    }
    let admin = match &row.kind {
        TokenKind::Standing => {
            return Ok(Caller {
                name: format!("admin token {}", row.name),
                permissions: row.permissions.clone(),
                role: None,
                admin: None,
                token: Some(Arc::clone(row)),
                verified: None,
                source,
                in_bulk: false,
                without_quorum: false,
            }
            .naming(row.person.as_ref()));
        }
        TokenKind::Join => return Err(refused("a join token only admits a node")),
        TokenKind::Login { admin } => admin,
        TokenKind::ApiKey { admin: Some(admin), .. } if named.is_none_or(|named| named == admin) => admin,
        TokenKind::ApiKey { admin: Some(admin), .. } => {
            return Err(refused(format!("the API key acts for {admin} alone")));
        }
        TokenKind::ApiKey { admin: None, .. } => {
            named.ok_or_else(|| refused("the API key names no admin: send it as ID.KEY.ADMIN"))?
        }
    };
    let found = usable_admin(state, admin, source)?;
    if matches!(row.kind, TokenKind::ApiKey { admin: None, .. }) && !found.spec.allow_api_key_auth {
        return Err(refused(format!("admin {admin} does not allow API keys (filters.allow_api_key_auth)")));
    }
    Ok(of_admin(found, Some(Arc::clone(row)), source).naming(row.person.as_ref()))
}

fn usable_admin<'a>(state: &'a State, admin: &Name, source: Option<SocketAddr>) -> Result<&'a Arc<Admin>, ApiError> {
    let found = state.record::<AdminSpec>(admin).filter(|found| found.spec.status == Status::Enabled);
    let found = found.ok_or_else(|| refused(format!("admin {admin} does not exist or is disabled")))?;
    if !allows_source(found, source) {
        return Err(refused(format!("admin {admin} may not connect from this address (filters.allow_list)")));
    }
    Ok(found)
}

pub(super) fn allows_source(admin: &Admin, source: Option<SocketAddr>) -> bool {
    let within = |ip: IpAddr| {
        let contains = |network: &String| network.parse::<Cidr>().is_ok_and(|network| network.contains(ip));
        admin.spec.allow_list.iter().any(contains)
    };
    admin.spec.allow_list.is_empty() || source.is_some_and(|source| within(source.ip()))
}
