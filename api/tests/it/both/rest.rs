//! Builds the REST request for each admin operation, for comparison with gRPC.

use axum::http::Method;
use flotilla_api::access::{RecordAction, Verb};
use flotilla_model::RecordKind;
use serde_json::{Value, json};

use super::credentials::{KEY, TOTP, code};
use super::{AFTER, LOGIN, SECRET};

/// A REST request. Paths are relative to `/api/v2`, and the credential defaults to the root token.
pub struct Call {
    pub method: Method,
    pub route: &'static str,
    pub path: String,
    pub body: Value,
    pub credential: Option<String>,
}

pub fn call(method: Method, route: &'static str, name: &str, body: Value) -> Option<Call> {
    let hole = route.find('{').map(|from| &route[from..=from + route[from..].find('}').expect("a whole hole")]);
    let path = hole.map_or(route.to_owned(), |hole| route.replace(hole, name));
    Some(Call { method, route, path, body, credential: None })
}

pub fn of(verb: Verb, name: &str, session: &str) -> Option<Call> {
    use Verb::*;
    let (get, none) = (Method::GET, Value::Null);
    let user =
        json!({"status": 1, "username": name, "permissions": {"/": ["*"]}, "description": AFTER, "password": SECRET});
    match verb {
        Record(act, kind) => record(act, kind, name),
        CreateUser => call(Method::POST, "/users", name, user),
        GetUser => call(get, "/users/{username}", name, none),
        ListUsers => call(get, "/users", name, none),
        UpdateUser => call(Method::PUT, "/users/{username}", name, user),
        ResetPassword => call(Method::PUT, "/users/{username}/password", name, json!({"password": SECRET})),
        DeleteUser => call(Method::DELETE, "/users/{username}", name, none),
        ResetDirectoryUser => {
            call(Method::DELETE, "/directories/edits/{username}", super::accounts::outside(name), none)
        }
        CheckDirectories => call(get, "/directories/names/{username}", name, none),
        ListSessions => call(get, "/connections", name, none),
        KillSession => call(Method::DELETE, "/connections/{id}", session, none),
        ListRefusedLogins => call(get, "/logins/refused", name, none),
        ListHeldAddresses => call(get, "/logins/held", name, none),
        ListBans => call(get, "/iplists/{type}", "2", none),
        PutBan => call(Method::POST, "/iplists/{type}", "2", json!({"ipornet": "203.0.113.0/24", "mode": 1})),
        DeleteBan => call(Method::DELETE, "/iplists/{type}/{ipornet}", "2", none)
            .map(|call| Call { path: call.path.replace("{ipornet}", super::listed(name)), ..call }),
        ReleaseAddress => call(Method::DELETE, "/logins/held/{address}", super::address(name), none),
        ScanQuota => call(Method::POST, "/quotas/users/{username}/scan", name, none),
        ListScans => call(get, "/quotas/users/scans", name, none),
        StartMove => call(Method::POST, "/moves", name, json!({"username": name, "home_dir": super::new_home(name)})),
        GetMove => call(get, "/moves/{username}", super::moving(name), none),
        ListMoves => call(get, "/moves", name, none),
        PauseMove => call(Method::POST, "/moves/{username}/pause", super::moving(name), none),
        ResumeMove => call(Method::POST, "/moves/{username}/resume", super::moving(name), none),
        CancelMove => call(Method::POST, "/moves/{username}/cancel", super::moving(name), none),
        ListActions => call(get, "/actions", name, none),
        ResendActions => call(Method::POST, "/actions/resend", name, json!({"all": name == super::THERE})),
        DismissActions => call(Method::POST, "/actions/dismiss", name, json!({"all": name == super::THERE})),
        SetUserSetup => call(Method::PUT, "/users/{username}/setup", super::moving(name), json!({"password": true})),
        ListBindings => call(get, "/bindings", name, none),
        SetBinding => call(Method::PUT, "/users/{username}/binding", name, json!({"name": name})),
        SetUserTotp => call(Method::PUT, "/users/{username}/totp", name, json!({"secret": TOTP})),
        SetAdminTotp => call(Method::PUT, "/admins/{username}/totp", name, json!({"secret": TOTP})),
        SetOwnTotp => {
            let body = json!({"current_password": SECRET, "secret": TOTP, "code": code()});
            let credential = (name == super::THERE).then(|| format!("Bearer {LOGIN}"));
            call(Method::PUT, "/admin/totp", name, body).map(|call| Call { credential, ..call })
        }
        ListAuthorities => call(get, "/authorities", name, none),
        AddAuthority => call(Method::POST, "/authorities", name, json!({"name": "new", "public_key": KEY})),
        RemoveAuthority => call(Method::DELETE, "/authorities/{name}", name, none),
        RevokeCertificates => call(Method::POST, "/authorities/{name}/revoke", name, json!({"certificates": ["7"]})),
        ListUploads => call(get, "/uploads", name, none),
        RemoveUpload => call(Method::DELETE, "/uploads/{username}/{id}", name, none)
            .map(|call| Call { path: format!("/uploads/{name}/part"), ..call }),
        ListLinks => call(get, "/links/{username}", super::moving(name), none),
        RevokeLink => call(Method::DELETE, "/links/{username}/{id}", name, none)
            .map(|call| Call { path: format!("/links/{}/{}", super::moving(name), crate::links::ID), ..call }),
        GetStatus => call(get, "/cluster", name, none),
        Login => {
            let basic = super::basic(name);
            call(get, "/token", name, none).map(|call| Call { credential: Some(basic), ..call })
        }
        Logout if name == super::THERE => {
            let bearer = format!("Bearer {LOGIN}");
            call(get, "/logout", name, none).map(|call| Call { credential: Some(bearer), ..call })
        }
        Logout => call(get, "/logout", name, none),
        ChangePassword => {
            let body = json!({"current_password": SECRET, "new_password": "another text"});
            let credential = (name == super::THERE).then(|| format!("Bearer {LOGIN}"));
            call(Method::PUT, "/admin/changepwd", name, body).map(|call| Call { credential, ..call })
        }
        ReadEvents => call(get, "/events", name, none),
        Inspect => call(get, "/version", name, none),
        Dump => call(get, "/dumpdata", name, none).map(|call| Call { path: "/dumpdata?output-data=1".into(), ..call }),
        Load => {
            let roles = json!({"roles": [{"name": name, "description": AFTER}]});
            call(Method::POST, "/loaddata", name, roles)
        }
        GetQuota => call(get, "/quotas/users/{username}/usage", name, none),
        CreateToken => call(Method::POST, "/tokens", name, json!({"name": name, "permissions": ["view_users"]})),
        ListTokens => call(get, "/tokens", name, none),
        DeleteToken => call(Method::DELETE, "/tokens/{name}", name, none),
        SaveBackup => call(get, "/backup", name, none),
        CreateJoinToken => call(Method::POST, "/cluster/join-tokens", name, json!({"life_seconds": 60})),
        TransferLeadership => call(Method::POST, "/cluster/leader", name, json!({})),
        DrainNode => call(Method::POST, "/cluster/nodes/{id}/drain", "1", none),
        RemoveNode => call(Method::DELETE, "/cluster/nodes/{id}", "2", none),
        ListHostKeys => call(get, "/hostkeys", name, none),
        RotateHostKeys => call(Method::POST, "/hostkeys/rotate", name, none),
        ImportHostKeys => call(Method::POST, "/hostkeys/import", name, json!({"private_keys": []})),
        AllowRemovals => call(Method::POST, "/cluster/allow-removals", name, none),
        RestoreMarker => call(Method::POST, "/storages/{name}/marker", "files", none),
        Import => None,
    }
}

fn record(act: RecordAction, kind: RecordKind, name: &str) -> Option<Call> {
    use RecordKind::*;
    let (all, one, mut body) = match kind {
        Admin => {
            ("/admins", "/admins/{username}", json!({"status": 1, "username": name, "permissions": ["view_users"]}))
        }
        Group => ("/groups", "/groups/{name}", json!({"name": name})),
        Folder => ("/folders", "/folders/{name}", json!({"name": name})),
        Role => ("/roles", "/roles/{name}", json!({"name": name})),
        ApiKey => ("/apikeys", "/apikeys/{id}", json!({"name": "a key", "scope": 1, "admin": "there"})),
        Automation => (
            "/automations",
            "/automations/{name}",
            json!({"name": name, "on": "arrival", "names": [AFTER], "move_to": "/done"}),
        ),
        User | Token | IpListEntry => return None,
    };
    if kind != Automation {
        body["description"] = AFTER.into();
    }
    match act {
        RecordAction::Create => call(Method::POST, all, name, body),
        RecordAction::Get => call(Method::GET, one, name, Value::Null),
        RecordAction::List => call(Method::GET, all, name, Value::Null),
        RecordAction::Update => call(Method::PUT, one, name, body),
        RecordAction::Delete => call(Method::DELETE, one, name, Value::Null),
    }
}
