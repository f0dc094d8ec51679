//! The REST API under `/api/v2`. It uses SFTPGo's paths and field names, so that SFTPGo's clients work.

mod actions;
mod activity;
mod authorities;
mod automations;
mod backups;
mod bindings;
mod cluster;
mod connections;
mod defender;
mod directories;
mod document;
mod dry_runs;
mod dump;
mod events;
mod extract;
mod host_keys;
mod ip_lists;
mod links;
mod logins;
mod membership;
mod moves;
mod named_tokens;
mod own_password;
mod quotas;
mod records;
mod reply;
mod retention;
mod setups;
mod ssh_clients;
mod storages;
mod tokens;
mod totp;
mod transfer_usage;
mod uploads;
mod user_search;
mod users;

use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::extract::{MatchedPath, Request, State};
use axum::http::header;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bytes::Bytes;
use flotilla_model::{AdminSpec, FolderSpec, GroupSpec, RecordKind, RoleSpec};
use tokio_util::sync::CancellationToken;

use crate::access::{RecordAction, Verb};
use crate::authorize::ApiCall;
use crate::error::{ApiError, Code};
use crate::json::shape::{self, JsonRecord};
use crate::service::Service;
use document::{Method, Routes};
pub(crate) use reply::{ChangeHeaders, ErrorResponse, ReadOptions, RequestIdHeader};

/// Lists all authenticated routes, each with the admin operation to authorize and its OpenAPI summary.
fn route_table() -> Routes {
    use Method::{Delete, Get, Post, Put};
    use Verb::*;
    let key = |act| Record(act, RecordKind::ApiKey);
    let routes = Routes::new()
        .route(Get, "/version", Inspect, "The version of the node that answers", cluster::version)
        .route(Get, "/status", GetStatus, "Status of the services and of this node", cluster::status)
        .route(Get, "/cluster", GetStatus, "Nodes, leader and log indices; needs no quorum", cluster::cluster)
        .route(Get, "/token", Login, "Exchanges a password for a token valid on all nodes", tokens::token)
        .route(Get, "/logout", Logout, "Revokes the caller's login token", tokens::logout)
        .route(Put, "/admin/changepwd", ChangePassword, "Changes the caller's own password", own_password::change)
        .route(Get, "/apikeys", key(RecordAction::List), "API keys", tokens::list)
        .route(Post, "/apikeys", key(RecordAction::Create), "Creates an API key and returns it once", tokens::create)
        .route(Get, "/apikeys/{id}", key(RecordAction::Get), "An API key", tokens::get)
        .route(Put, "/apikeys/{id}", key(RecordAction::Update), "Replaces an API key's settings", tokens::replace)
        .route(Delete, "/apikeys/{id}", key(RecordAction::Delete), "Deletes an API key", tokens::delete)
        .route(Get, "/events", ReadEvents, "The history, a page or a stream", events::events)
        .route(Get, "/events/export", ReadEvents, "The history as JSON Lines or CSV", events::export)
        .route(Get, "/events/file", ReadEvents, "The life of one file", events::file)
        .route(Get, "/events/totals", ReadEvents, "Logins and transfers by day and user", events::totals)
        .route(Get, "/events/users/{username}", ReadEvents, "A user as it was at some time", events::user)
        .route(Get, "/dumpdata", Dump, "All records with their passwords' hashes", dump::dump)
        .route(Post, "/loaddata", Load, "Validates a whole dump and then loads it", dump::load)
        .route(Get, "/search/users", ListUsers, "Filters and sorts users", user_search::find)
        .route(Get, "/watchlist", ListUsers, "Users near their quota or expiry", user_search::watchlist)
        .route(Get, "/users", ListUsers, "Users", users::list)
        .route(Post, "/users", CreateUser, "Creates a user", users::create)
        .route(Get, "/users/{username}", GetUser, "A user", users::get)
        .route(Put, "/users/{username}", UpdateUser, "Replaces a user", users::replace)
        .route(Delete, "/users/{username}", DeleteUser, "Deletes a user and ends its sessions", users::delete)
        .route(Put, "/users/{username}/password", ResetPassword, "Replaces a user's password", users::reset_password)
        .route(Delete, "/users/{username}/password", UpdateUser, "Removes a user's password", users::remove_password)
        .route(Post, "/users/{username}/folders", UpdateUser, "Makes its permissions' folders", users::make_folders)
        .route(Delete, "/users/{username}/owner", ResetDirectoryUser, "Takes a user from its source", users::take_over)
        .route(Post, "/users/{username}/preview", UpdateUser, "What a PUT would do", dry_runs::preview)
        .route(
            Post,
            "/groups/{name}/preview",
            Record(RecordAction::Update, flotilla_model::RecordKind::Group),
            "What a PUT would do",
            dry_runs::preview_record::<GroupSpec>,
        )
        .route(
            Post,
            "/folders/{name}/preview",
            Record(RecordAction::Update, flotilla_model::RecordKind::Folder),
            "What a PUT would do",
            dry_runs::preview_record::<FolderSpec>,
        )
        .route(
            Post,
            "/iplists/{type}/{ipornet}/preview",
            PutBan,
            "What this list entry would do",
            dry_runs::preview_list_entry,
        )
        .route(Get, "/users/{username}/access", GetUser, "Checks a login and an operation", dry_runs::access)
        .route(Get, "/connections", ListSessions, "Sessions of all nodes", connections::list)
        .route(Delete, "/connections/{id}", KillSession, "Ends a session", connections::kill)
        .route(
            Get,
            "/logins/refused",
            ListRefusedLogins,
            "Logins of users that were refused, on all nodes",
            logins::refused,
        )
        .route(Get, "/logins/clients", ListSessions, "Each user's latest SSH clients", ssh_clients::list)
        .route(Get, "/logins/held", ListHeldAddresses, "Temporarily banned addresses", logins::held)
        .route(
            Delete,
            "/logins/held/{address}",
            ReleaseAddress,
            "Lifts the ban on an address or a range, on all nodes",
            logins::release,
        )
        .route(Get, "/directories", ListUsers, "The directories that check logins", directories::list)
        .route(
            Delete,
            "/directories/edits/{username}",
            ResetDirectoryUser,
            "Hands a user back to its directory",
            directories::reset,
        )
        .route(
            Get,
            "/directories/names/{username}",
            CheckDirectories,
            "What the directories say about a name",
            directories::check,
        )
        .route(
            Post,
            "/directories/links/{username}",
            ResetDirectoryUser,
            "Ties a user to the LDAP entry that currently has a name",
            directories::link,
        )
        .route(Get, "/moves", ListMoves, "Unfinished and recently ended moves of users' files", moves::list)
        .route(Post, "/moves", StartMove, "Begins to move a user's files to another home", moves::start)
        .route(Get, "/moves/{username}", GetMove, "A user's last move", moves::get)
        .route(Post, "/moves/{username}/pause", PauseMove, "Stops a move until it is resumed", moves::pause)
        .route(Post, "/moves/{username}/resume", ResumeMove, "Resumes a move", moves::resume)
        .route(Post, "/moves/{username}/cancel", CancelMove, "Ends a move and removes its copies", moves::cancel)
        .route(Get, "/actions", ListActions, "Hook calls that are pending or given up", actions::list)
        .route(Post, "/actions/resend", ResendActions, "Queues given-up hook calls again", actions::resend)
        .route(Post, "/actions/dismiss", DismissActions, "Forgets given-up hook calls", actions::dismiss)
        .route(Get, "/uploads", ListUploads, "Interrupted uploads that can be resumed", uploads::list)
        .route(Delete, "/uploads/{username}/{id}", RemoveUpload, "Discards an interrupted upload", uploads::remove)
        .route(Get, "/links", ListLinks, "The links of all users", links::list_all)
        .route(Get, "/links/{username}", ListLinks, "A user's links in the portal", links::list)
        .route(Delete, "/links/{username}/{id}", RevokeLink, "Ends a link and its guests' sessions", links::revoke)
        .route(Get, "/quotas/folders/scans", ListScans, "Waiting and running scans of folders", quotas::folder_scans)
        .route(Post, "/quotas/folders/{name}/scan", ScanQuota, "Requests a scan of a folder", quotas::scan_folder)
        .route(Get, "/quotas/users/scans", ListScans, "Waiting and running scans", quotas::scans)
        .route(Post, "/quotas/users/{username}/scan", ScanQuota, "Requests a scan of a user's quota", quotas::scan)
        .route(Get, "/quotas/users/{username}/usage", GetQuota, "A user's limits, usage and scans", quotas::get)
        .route(Put, "/quotas/users/{username}/usage", UpdateUser, "Not supported: use a scan", quotas::usage)
        .route(Get, "/quotas/users/{username}/transfer-usage", GetUser, "Transfer counters", transfer_usage::get)
        .route(Put, "/quotas/users/{username}/transfer-usage", UpdateUser, "Sets the counters", transfer_usage::set)
        .route(Get, "/users/{username}/retention", GetUser, "The open or last retention run", retention::get)
        .route(Post, "/users/{username}/retention", UpdateUser, "Removes expired files now", retention::start)
        .route(Get, "/users/{username}/retention/preview", UpdateUser, "Lists expired files", retention::preview);
    let routes = operator_routes(routes);
    let routes = credential_routes(routes);
    let routes = ban_routes(routes);
    let routes = automation_routes(routes);
    let routes = records::<AdminSpec>(routes);
    let routes = records::<GroupSpec>(routes);
    let routes = records::<FolderSpec>(routes);
    records::<RoleSpec>(routes)
}

/// Adds the routes for one-time codes, sign-on and SSH authorities.
fn credential_routes(routes: Routes) -> Routes {
    use Method::{Delete, Get, Post, Put};
    use Verb::*;
    routes
        .route(Put, "/users/{username}/totp", SetUserTotp, "Sets a user's secret for one-time codes", totp::set_user)
        .route(Delete, "/users/{username}/totp", SetUserTotp, "Removes a user's secret", totp::remove_user)
        .route(Put, "/users/{username}/setup", SetUserSetup, "Demands a user's setup in the portal", setups::open)
        .route(Delete, "/users/{username}/setup", UpdateUser, "Cancels a user's setup", setups::cancel)
        .route(Get, "/bindings", ListBindings, "The names by which people sign on as users", bindings::list)
        .route(Put, "/users/{username}/binding", SetBinding, "Binds a user to a name for sign-on", bindings::set)
        .route(Delete, "/users/{username}/binding", SetBinding, "Removes a user's binding", bindings::remove)
        .route(Put, "/admins/{username}/totp", SetAdminTotp, "Sets an admin's secret for codes", totp::set_admin)
        .route(Delete, "/admins/{username}/totp", SetAdminTotp, "Removes an admin's secret", totp::remove_admin)
        .route(Put, "/admin/totp", SetOwnTotp, "Turns the caller's one-time codes on or off", totp::set_own)
        .route(Get, "/authorities", ListAuthorities, "Authorities of SSH user certificates", authorities::list)
        .route(Post, "/authorities", AddAuthority, "Trusts an authority", authorities::add)
        .route(Delete, "/authorities/{name}", RemoveAuthority, "Removes an authority", authorities::remove)
        .route(Post, "/authorities/{name}/revoke", RevokeCertificates, "Revokes certificates", authorities::revoke)
}

/// Adds the routes that operate the cluster itself: tokens, host keys, membership, storages and backups.
fn operator_routes(routes: Routes) -> Routes {
    use Method::{Delete, Get, Post};
    use Verb::*;
    routes
        .route(Get, "/tokens", ListTokens, "Tokens, without their secrets", named_tokens::list)
        .route(Post, "/tokens", CreateToken, "Creates a token and returns it once", named_tokens::create)
        .route(Delete, "/tokens/{name}", DeleteToken, "Revokes a token", named_tokens::delete)
        .route(Get, "/hostkeys", ListHostKeys, "The public SSH host keys", host_keys::list)
        .route(Post, "/hostkeys/rotate", RotateHostKeys, "Replaces all host keys by new ones", host_keys::rotate)
        .route(Post, "/hostkeys/import", ImportHostKeys, "Imports another server's host keys", host_keys::import)
        .route(Post, "/hostkeys/add", RotateHostKeys, "Generates and announces host keys", host_keys::add)
        .route(Post, "/hostkeys/retire", RotateHostKeys, "Removes host keys", host_keys::retire)
        .route(Get, "/cluster/activity", GetStatus, "The nodes' health, rates and past traffic", activity::get)
        .route(Post, "/cluster/join-tokens", CreateJoinToken, "Creates a join token", membership::join_token)
        .route(Post, "/cluster/leader", TransferLeadership, "Transfers leadership to a voter", membership::transfer)
        .route(Post, "/cluster/nodes/{id}/drain", DrainNode, "Drains and stops a node", membership::drain)
        .route(Delete, "/cluster/nodes/{id}", RemoveNode, "Removes a node for good", membership::remove)
        .route(
            Post,
            "/cluster/allow-removals",
            AllowRemovals,
            "Allows removals after a restore",
            storages::allow_removals,
        )
        .route(Post, "/storages/{name}/marker", RestoreMarker, "Rewrites a lost marker", storages::restore_marker)
        .route(Get, "/backup", SaveBackup, "An unencrypted backup of the replicated state", backups::save)
        .route(Post, "/backup", SaveBackup, "A backup that is encrypted with the given key", backups::save_sealed)
}

/// Adds SFTPGo's routes for the block and safe lists, and for temporary bans.
fn ban_routes(routes: Routes) -> Routes {
    use Method::{Delete, Get, Post, Put};
    use Verb::*;
    routes
        .route(Get, "/iplists/{type}", ListBans, "The block and safe lists, whose type is 2", ip_lists::list)
        .route(Post, "/iplists/{type}", PutBan, "Blocks a range, or makes it safe", ip_lists::create)
        .route(Get, "/iplists/{type}/{ipornet}", ListBans, "One list entry", ip_lists::get)
        .route(Put, "/iplists/{type}/{ipornet}", PutBan, "Replaces a list entry", ip_lists::replace)
        .route(Delete, "/iplists/{type}/{ipornet}", DeleteBan, "Removes a list entry", ip_lists::delete)
        .route(Get, "/defender/hosts", ListHeldAddresses, "Temporarily banned clients", defender::list)
        .route(Get, "/defender/hosts/{id}", ListHeldAddresses, "One banned client", defender::get)
        .route(Delete, "/defender/hosts/{id}", ReleaseAddress, "Lifts a client's ban", defender::release)
}

fn automation_routes(routes: Routes) -> Routes {
    use Method::{Delete, Get, Post, Put};
    let [list, read, create, change, delete] =
        [RecordAction::List, RecordAction::Get, RecordAction::Create, RecordAction::Update, RecordAction::Delete]
            .map(Verb::of_automation);
    routes
        .route(Get, "/automations", list, "Automations, with their pending jobs", automations::list)
        .route(Post, "/automations", create, "Creates an automation", automations::create)
        .route(Get, "/automations/{name}", read, "An automation, with its last outcomes", automations::get)
        .route(Put, "/automations/{name}", change, "Replaces an automation", automations::replace)
        .route(Delete, "/automations/{name}", delete, "Deletes an automation and its jobs", automations::delete)
        .route(Post, "/automations/{name}/preview", change, "When it would have fired", automations::preview)
        .route(Post, "/automations/{name}/test", read, "Tries a stored automation", automations::test)
        .route(Post, "/automations/{name}/run", change, "Queues the matching files that exist", automations::run)
        .route(Post, "/automations/{name}/resend", change, "Queues given-up jobs again", automations::resend)
        .route(Post, "/automations/{name}/dismiss", change, "Ends waiting or given-up jobs", automations::dismiss)
        .route(Get, "/expected-files", list, "The files that deadlines expect today", automations::expected_files)
}

fn records<S: JsonRecord>(routes: Routes) -> Routes {
    let (path, word) = (shape::path::<S>(), S::KIND.word());
    let (all, one) = (format!("/{path}"), format!("/{path}/{{{}}}", S::KEY));
    let verb = |act| Verb::Record(act, S::KIND);
    routes
        .route(Method::Get, &all, verb(RecordAction::List), &format!("Lists {path}"), records::list::<S>)
        .route(Method::Post, &all, verb(RecordAction::Create), &format!("Creates one {word}"), records::create::<S>)
        .route(Method::Get, &one, verb(RecordAction::Get), &format!("One {word}"), records::get::<S>)
        .route(Method::Put, &one, verb(RecordAction::Update), &format!("Replaces one {word}"), records::replace::<S>)
        .route(Method::Delete, &one, verb(RecordAction::Delete), &format!("Deletes one {word}"), records::delete::<S>)
}

/// The HTTP method, the path relative to `/api/v2`, and the admin operation of each route.
pub static ROUTES: LazyLock<Vec<(&str, String, Verb)>> = LazyLock::new(|| route_table().verbs);

/// Generates the OpenAPI 3.1 document of the REST API.
pub fn openapi() -> serde_json::Value {
    route_table().document(BASE, DOCUMENT)
}

/// The path of the OpenAPI document, relative to [`BASE`]. It needs no authentication.
const DOCUMENT: &str = "/openapi.json";

static OPENAPI_JSON: LazyLock<Bytes> = LazyLock::new(|| openapi().to_string().into());

async fn document(State(service): State<Arc<Service>>) -> Response {
    let index = service.applied_index().to_string();
    let headers = [(header::CONTENT_TYPE, "application/json".to_owned()), (reply::LOG_INDEX, index)];
    (headers, OPENAPI_JSON.clone()).into_response()
}

/// Builds the REST router.
pub(crate) fn routes(service: Arc<Service>, shutdown: CancellationToken) -> Router {
    let api = route_table()
        .router()
        .fallback(async || ErrorResponse(ApiError::not_found("no such route")))
        .method_not_allowed_fallback(async || {
            ErrorResponse(ApiError::new(Code::MethodNotAllowed, "this route does not support that method"))
        })
        .layer(axum::middleware::from_fn_with_state(Arc::clone(&service), authenticate))
        .layer(axum::Extension(shutdown))
        .with_state(Arc::clone(&service));
    let open = Router::new().route(&format!("{BASE}{DOCUMENT}"), get(document)).with_state(service);
    Router::new().nest(BASE, api).merge(open)
}

const BASE: &str = "/api/v2";

/// The middleware that authenticates the caller and checks the permission that the route requires.
async fn authenticate(State(service): State<Arc<Service>>, request: Request, next: Next) -> Response {
    let (method, target) = (request.method().to_string(), request.uri().to_string());
    let call = ApiCall { verb: verb(&request), head: &[method.as_bytes(), target.as_bytes()], timeout: None };
    let served = service.serve(call, request, async |request| Ok(next.run(request).await)).await;
    let mut response = served.unwrap_or_else(|error| ErrorResponse(error).into_response());
    // A response that did not come from the log reflects this node's applied index.
    let index = service.applied_index().into();
    response.headers_mut().entry("flotilla-log-index").or_insert(index);
    response
}

/// Returns the admin operation of the matched route. Returns `None` for an unknown path or method, which the router
/// answers with 404 or 405.
fn verb(request: &Request) -> Option<Verb> {
    verb_of(request.method().as_str(), request.extensions().get::<MatchedPath>()?.as_str().strip_prefix(BASE)?)
}

pub fn verb_of(method: &str, path: &str) -> Option<Verb> {
    let method = if method == "HEAD" { "GET" } else { method };
    ROUTES.iter().find(|(known, route, _)| *known == method && route == path).map(|(_, _, verb)| *verb)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_method_is_left_to_its_fallback() {
        assert_eq!(verb_of("PATCH", "/users"), None);
        assert_eq!(verb_of("HEAD", "/users"), Some(Verb::ListUsers));
    }
}
