//! Defines the admin operations ([`Verb`]), the permission that each requires, and the operation of each gRPC call.
//! `rest.rs` maps the REST routes to operations.
//!
//! A gRPC call that is not listed here is refused.

use flotilla_model::RecordKind;

/// An operation on a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordAction {
    Create,
    Get,
    List,
    Update,
    Delete,
}

/// An admin operation, whether requested over gRPC or REST. It determines the permission that the caller needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// An operation on admins, groups, folders, roles, automations or API keys.
    Record(RecordAction, RecordKind),
    CreateUser,
    GetUser,
    ListUsers,
    UpdateUser,
    /// Replaces a user's password, and nothing else.
    ResetPassword,
    DeleteUser,
    /// Hands a user that admins have edited back to its directory, or links it to another entry there. Taking a user
    /// from its import needs the same rights.
    ResetDirectoryUser,
    /// Asks the directories about a name.
    CheckDirectories,
    ListSessions,
    KillSession,
    ListRefusedLogins,
    /// Lists the temporarily banned addresses.
    ListHeldAddresses,
    ReleaseAddress,
    /// Reads the block and safe lists.
    ListBans,
    PutBan,
    DeleteBan,
    GetQuota,
    ScanQuota,
    ListScans,
    StartMove,
    GetMove,
    ListMoves,
    PauseMove,
    ResumeMove,
    CancelMove,
    ListActions,
    ResendActions,
    DismissActions,
    ListUploads,
    RemoveUpload,
    ListLinks,
    RevokeLink,
    ListBindings,
    /// Sets or removes the name by which a person signs on as a user. An admin with a role may only remove it.
    SetBinding,
    GetStatus,
    CreateToken,
    ListTokens,
    DeleteToken,
    SaveBackup,
    /// Exchanges an admin's password for a token.
    Login,
    /// Revokes a login token.
    Logout,
    /// Changes the caller's own password, given the current one.
    ChangePassword,
    /// Sets or removes a user's secret for one-time codes.
    SetUserTotp,
    /// Demands or renews a user's setup in the portal. Cancelling one is [`Verb::UpdateUser`].
    SetUserSetup,
    SetAdminTotp,
    SetOwnTotp,
    ListAuthorities,
    AddAuthority,
    RemoveAuthority,
    RevokeCertificates,
    /// Reads the cluster's event history, as a page, a stream, a report or an export.
    ReadEvents,
    /// Exports all records with their password hashes.
    Dump,
    Load,
    CreateJoinToken,
    TransferLeadership,
    DrainNode,
    RestoreMarker,
    /// Lets a restored cluster remove files by itself.
    AllowRemovals,
    RemoveNode,
    ListHostKeys,
    RotateHostKeys,
    ImportHostKeys,
    /// Plans, runs or undoes an import.
    Import,
    /// Reads the version, pings the node or uses gRPC reflection. Any valid token is enough.
    Inspect,
}

impl Verb {
    pub const fn of_automation(act: RecordAction) -> Verb {
        Verb::Record(act, RecordKind::Automation)
    }

    /// Returns the admin permission that this operation requires, or `None` if any valid token is enough. The names are
    /// SFTPGo's, and `*` means full access.
    pub fn permission(self) -> Option<&'static str> {
        match self {
            Verb::CreateUser => Some("add_users"),
            Verb::GetUser | Verb::ListUsers | Verb::GetQuota => Some("view_users"),
            Verb::CheckDirectories => Some("view_users"),
            Verb::UpdateUser | Verb::ResetDirectoryUser => Some("edit_users"),
            Verb::StartMove | Verb::PauseMove | Verb::ResumeMove | Verb::CancelMove => Some("edit_users"),
            Verb::GetMove | Verb::ListMoves => Some("view_users"),
            Verb::ListActions => Some("view_events"),
            Verb::ResendActions | Verb::DismissActions => Some("*"),
            Verb::ListUploads | Verb::ListLinks => Some("view_users"),
            Verb::RemoveUpload | Verb::ListBindings | Verb::SetBinding => Some("edit_users"),
            Verb::RevokeLink => Some("revoke_links"),
            Verb::ResetPassword => Some("reset_passwords"),
            Verb::DeleteUser => Some("del_users"),
            Verb::SetUserTotp => Some("edit_users"),
            Verb::SetUserSetup => Some("demand_setups"),
            Verb::SetAdminTotp => Some("*"),
            Verb::SetOwnTotp => None,
            Verb::ListAuthorities | Verb::AddAuthority | Verb::RemoveAuthority | Verb::RevokeCertificates => Some("*"),
            Verb::ListSessions | Verb::ListRefusedLogins => Some("view_conns"),
            Verb::KillSession => Some("close_conns"),
            Verb::ListHeldAddresses | Verb::ListBans => Some("view_defender"),
            // One entry can shut out every user.
            Verb::PutBan | Verb::DeleteBan => Some("*"),
            Verb::ReleaseAddress => Some("manage_defender"),
            Verb::ScanQuota | Verb::ListScans => Some("quota_scans"),
            Verb::GetStatus => Some("view_status"),
            Verb::Record(RecordAction::Get | RecordAction::List, RecordKind::Automation) => Some("view_events"),
            Verb::Record(_, RecordKind::Automation) => Some("manage_automations"),
            Verb::Record(_, RecordKind::Group) => Some("manage_groups"),
            Verb::Record(_, RecordKind::Folder) => Some("manage_folders"),
            Verb::Record(..) | Verb::CreateToken | Verb::ListTokens | Verb::DeleteToken => Some("*"),
            Verb::ReadEvents => Some("view_events"),
            Verb::Dump | Verb::Load | Verb::Import | Verb::ImportHostKeys | Verb::SaveBackup => Some("*"),
            Verb::Login | Verb::Logout | Verb::ChangePassword | Verb::Inspect => None,
            Verb::ListHostKeys => Some("view_status"),
            Verb::CreateJoinToken
            | Verb::TransferLeadership
            | Verb::DrainNode
            | Verb::RestoreMarker
            | Verb::AllowRemovals
            | Verb::RemoveNode
            | Verb::RotateHostKeys => Some("*"),
        }
    }

    /// Returns whether this operation has a permission of its own, which `edit_users` includes.
    pub fn is_part_of_editing(self) -> bool {
        matches!(self, Verb::ResetPassword | Verb::SetUserSetup | Verb::RevokeLink)
    }

    /// Returns whether the permission `held` is enough for this operation. `has_role` describes its holder.
    pub fn is_allowed_by(self, held: &str, has_role: bool) -> bool {
        match (self, held) {
            (_, "*") => true,
            (_, "edit_users") if self.is_part_of_editing() => true,
            // Such an admin sees no role but its own.
            (Verb::Record(RecordAction::Get, RecordKind::Role), "view_users") => has_role,
            _ => self.permission().is_none_or(|needed| needed == held),
        }
    }

    /// Returns whether this operation affects users of all roles. It is then forbidden to admins who are restricted to
    /// the users of one role.
    pub fn concerns_all_users(self) -> bool {
        match self {
            Verb::ListHeldAddresses | Verb::ReleaseAddress => true,
            Verb::ListBans | Verb::PutBan | Verb::DeleteBan => true,
            // A move can target any home, and uses the nodes' time and keys.
            Verb::StartMove | Verb::PauseMove | Verb::ResumeMove | Verb::CancelMove => true,
            Verb::GetMove | Verb::ListMoves => true,
            // A directory may give homes and groups that a tenant's admin cannot.
            Verb::ResetDirectoryUser | Verb::CheckDirectories => true,
            // One hook serves all roles.
            Verb::ListActions | Verb::ResendActions | Verb::DismissActions => true,
            Verb::Record(act, RecordKind::Group | RecordKind::Folder) => {
                !matches!(act, RecordAction::Get | RecordAction::List)
            }
            _ => false,
        }
    }

    /// Returns whether this operation is served without a quorum, so that operators can inspect a failing cluster. The
    /// caller is then authenticated against this node's possibly stale state.
    pub fn works_without_quorum(self) -> bool {
        matches!(self, Verb::GetStatus | Verb::Inspect) || self.reads_records()
    }

    /// Returns whether this operation is served below the floor of feature levels. An operator needs these to get the
    /// cluster past it.
    pub fn works_below_floor(self) -> bool {
        matches!(self, Verb::GetStatus | Verb::Inspect | Verb::SaveBackup | Verb::RemoveNode)
    }

    /// Returns whether this operation is a read that may use stale state, if the request's `consistency` option allows
    /// it.
    pub fn reads_records(self) -> bool {
        match self {
            Verb::GetUser | Verb::ListUsers | Verb::ListSessions | Verb::GetQuota => true,
            Verb::ReadEvents | Verb::ListRefusedLogins | Verb::ListHeldAddresses | Verb::ListBans => true,
            Verb::Record(_, RecordKind::Automation) => false,
            Verb::Record(act, _) => matches!(act, RecordAction::Get | RecordAction::List),
            _ => false,
        }
    }
}

/// All valid admin permissions, named as in SFTPGo where it has them. Some control nothing here, and exist only so that SFTPGo's admins
/// can be imported.
pub const PERMISSIONS: [&str; 19] = [
    "*",
    "add_users",
    "edit_users",
    "del_users",
    "view_users",
    "view_conns",
    "close_conns",
    "view_status",
    "manage_folders",
    "manage_groups",
    "quota_scans",
    "manage_defender",
    "view_defender",
    "view_events",
    "disable_mfa",
    "manage_automations",
    "reset_passwords",
    "demand_setups",
    "revoke_links",
];

/// Maps each gRPC method path to the admin operation that it performs.
pub const CALLS: &[(&str, Verb)] = &[
    ("/flotilla.admin.v1.Users/CreateUser", Verb::CreateUser),
    ("/flotilla.admin.v1.Users/GetUser", Verb::GetUser),
    ("/flotilla.admin.v1.Users/ListUsers", Verb::ListUsers),
    ("/flotilla.admin.v1.Users/FindUsers", Verb::ListUsers),
    ("/flotilla.admin.v1.Users/GetWatchlist", Verb::ListUsers),
    ("/flotilla.admin.v1.Users/UpdateUser", Verb::UpdateUser),
    ("/flotilla.admin.v1.Users/ResetPassword", Verb::ResetPassword),
    ("/flotilla.admin.v1.Users/DeleteUser", Verb::DeleteUser),
    ("/flotilla.admin.v1.Users/TakeOverUser", Verb::ResetDirectoryUser),
    ("/flotilla.admin.v1.Users/MakeFolders", Verb::UpdateUser),
    ("/flotilla.admin.v1.Users/PreviewUpdate", Verb::UpdateUser),
    ("/flotilla.admin.v1.Previews/CreateUser", Verb::CreateUser),
    ("/flotilla.admin.v1.Previews/DeleteUser", Verb::DeleteUser),
    ("/flotilla.admin.v1.Previews/CreateGroup", Verb::Record(RecordAction::Create, RecordKind::Group)),
    ("/flotilla.admin.v1.Previews/UpdateGroup", Verb::Record(RecordAction::Update, RecordKind::Group)),
    ("/flotilla.admin.v1.Previews/DeleteGroup", Verb::Record(RecordAction::Delete, RecordKind::Group)),
    ("/flotilla.admin.v1.Previews/CreateFolder", Verb::Record(RecordAction::Create, RecordKind::Folder)),
    ("/flotilla.admin.v1.Previews/UpdateFolder", Verb::Record(RecordAction::Update, RecordKind::Folder)),
    ("/flotilla.admin.v1.Previews/DeleteFolder", Verb::Record(RecordAction::Delete, RecordKind::Folder)),
    ("/flotilla.admin.v1.Previews/PutBan", Verb::PutBan),
    ("/flotilla.admin.v1.Previews/DeleteBan", Verb::DeleteBan),
    ("/flotilla.admin.v1.Users/CheckAccess", Verb::GetUser),
    ("/flotilla.admin.v1.Sessions/ListSessions", Verb::ListSessions),
    ("/flotilla.admin.v1.Sessions/KillSession", Verb::KillSession),
    ("/flotilla.admin.v1.Logins/ListRefusedLogins", Verb::ListRefusedLogins),
    ("/flotilla.admin.v1.Logins/ListHeldAddresses", Verb::ListHeldAddresses),
    ("/flotilla.admin.v1.Logins/ReleaseAddress", Verb::ReleaseAddress),
    ("/flotilla.admin.v1.Logins/ListBans", Verb::ListBans),
    ("/flotilla.admin.v1.Logins/PutBan", Verb::PutBan),
    ("/flotilla.admin.v1.Logins/DeleteBan", Verb::DeleteBan),
    ("/flotilla.admin.v1.Quotas/GetQuota", Verb::GetQuota),
    ("/flotilla.admin.v1.Quotas/ScanQuota", Verb::ScanQuota),
    ("/flotilla.admin.v1.Quotas/ListScans", Verb::ListScans),
    ("/flotilla.admin.v1.Quotas/WatchScan", Verb::ListScans),
    ("/flotilla.admin.v1.Moves/StartMove", Verb::StartMove),
    ("/flotilla.admin.v1.Moves/GetMove", Verb::GetMove),
    ("/flotilla.admin.v1.Moves/WatchMove", Verb::GetMove),
    ("/flotilla.admin.v1.Moves/ListMoves", Verb::ListMoves),
    ("/flotilla.admin.v1.Moves/PauseMove", Verb::PauseMove),
    ("/flotilla.admin.v1.Moves/ResumeMove", Verb::ResumeMove),
    ("/flotilla.admin.v1.Moves/CancelMove", Verb::CancelMove),
    ("/flotilla.admin.v1.Actions/ListActions", Verb::ListActions),
    ("/flotilla.admin.v1.Actions/ResendActions", Verb::ResendActions),
    ("/flotilla.admin.v1.Actions/DismissActions", Verb::DismissActions),
    ("/flotilla.admin.v1.Automations/CreateAutomation", Verb::of_automation(RecordAction::Create)),
    ("/flotilla.admin.v1.Automations/UpdateAutomation", Verb::of_automation(RecordAction::Update)),
    ("/flotilla.admin.v1.Automations/DeleteAutomation", Verb::of_automation(RecordAction::Delete)),
    ("/flotilla.admin.v1.Automations/GetAutomation", Verb::of_automation(RecordAction::Get)),
    ("/flotilla.admin.v1.Automations/ListAutomations", Verb::of_automation(RecordAction::List)),
    ("/flotilla.admin.v1.Automations/PreviewAutomation", Verb::of_automation(RecordAction::Update)),
    ("/flotilla.admin.v1.Automations/TestAutomation", Verb::of_automation(RecordAction::Get)),
    ("/flotilla.admin.v1.Automations/RunAutomation", Verb::of_automation(RecordAction::Update)),
    ("/flotilla.admin.v1.Automations/ResendAutomationJobs", Verb::of_automation(RecordAction::Update)),
    ("/flotilla.admin.v1.Automations/DismissAutomationJobs", Verb::of_automation(RecordAction::Update)),
    ("/flotilla.admin.v1.Automations/ListExpectedFiles", Verb::of_automation(RecordAction::List)),
    ("/flotilla.admin.v1.Credentials/SetUserTotp", Verb::SetUserTotp),
    ("/flotilla.admin.v1.Credentials/SetUserSetup", Verb::SetUserSetup),
    ("/flotilla.admin.v1.Credentials/ListBindings", Verb::ListBindings),
    ("/flotilla.admin.v1.Credentials/SetBinding", Verb::SetBinding),
    ("/flotilla.admin.v1.Credentials/SetAdminTotp", Verb::SetAdminTotp),
    ("/flotilla.admin.v1.Credentials/SetOwnTotp", Verb::SetOwnTotp),
    ("/flotilla.admin.v1.Credentials/ListAuthorities", Verb::ListAuthorities),
    ("/flotilla.admin.v1.Credentials/AddAuthority", Verb::AddAuthority),
    ("/flotilla.admin.v1.Credentials/RemoveAuthority", Verb::RemoveAuthority),
    ("/flotilla.admin.v1.Credentials/RevokeCertificates", Verb::RevokeCertificates),
    ("/flotilla.admin.v1.Uploads/ListUploads", Verb::ListUploads),
    ("/flotilla.admin.v1.Uploads/RemoveUpload", Verb::RemoveUpload),
    ("/flotilla.admin.v1.Links/ListLinks", Verb::ListLinks),
    ("/flotilla.admin.v1.Links/RevokeLink", Verb::RevokeLink),
    ("/flotilla.admin.v1.TransferQuotas/GetTransferUsage", Verb::GetUser),
    ("/flotilla.admin.v1.TransferQuotas/SetTransferUsage", Verb::UpdateUser),
    ("/flotilla.admin.v1.RetentionRuns/GetRetentionRun", Verb::GetUser),
    ("/flotilla.admin.v1.RetentionRuns/StartRetentionRun", Verb::UpdateUser),
    ("/flotilla.admin.v1.RetentionRuns/PreviewRetentionRun", Verb::UpdateUser),
    ("/flotilla.admin.v1.Directories/ListDirectories", Verb::ListUsers),
    ("/flotilla.admin.v1.Directories/ResetDirectoryUser", Verb::ResetDirectoryUser),
    ("/flotilla.admin.v1.Directories/CheckDirectories", Verb::CheckDirectories),
    ("/flotilla.admin.v1.Directories/LinkDirectoryUser", Verb::ResetDirectoryUser),
    ("/flotilla.admin.v1.Cluster/GetStatus", Verb::GetStatus),
    ("/flotilla.admin.v1.Cluster/GetActivity", Verb::GetStatus),
    ("/flotilla.admin.v1.Cluster/WatchNode", Verb::GetStatus),
    ("/flotilla.admin.v1.Cluster/RestoreMarker", Verb::RestoreMarker),
    ("/flotilla.admin.v1.Cluster/AllowRemovals", Verb::AllowRemovals),
    ("/flotilla.admin.v1.Cluster/Ping", Verb::Inspect),
    ("/flotilla.admin.v1.Sessions/WatchSessions", Verb::ListSessions),
    ("/flotilla.admin.v1.Sessions/ListSshClients", Verb::ListSessions),
    ("/flotilla.admin.v1.Events/ListEvents", Verb::ReadEvents),
    ("/flotilla.admin.v1.Events/WatchEvents", Verb::ReadEvents),
    ("/flotilla.admin.v1.Events/GetFileLife", Verb::ReadEvents),
    ("/flotilla.admin.v1.Events/ListTotals", Verb::ReadEvents),
    ("/flotilla.admin.v1.Events/GetPastUser", Verb::ReadEvents),
    ("/flotilla.admin.v1.Events/ExportEvents", Verb::ReadEvents),
    ("/flotilla.admin.v1.Admins/CreateAdmin", Verb::Record(RecordAction::Create, RecordKind::Admin)),
    ("/flotilla.admin.v1.Admins/GetAdmin", Verb::Record(RecordAction::Get, RecordKind::Admin)),
    ("/flotilla.admin.v1.Admins/ListAdmins", Verb::Record(RecordAction::List, RecordKind::Admin)),
    ("/flotilla.admin.v1.Admins/UpdateAdmin", Verb::Record(RecordAction::Update, RecordKind::Admin)),
    ("/flotilla.admin.v1.Admins/DeleteAdmin", Verb::Record(RecordAction::Delete, RecordKind::Admin)),
    ("/flotilla.admin.v1.Groups/CreateGroup", Verb::Record(RecordAction::Create, RecordKind::Group)),
    ("/flotilla.admin.v1.Groups/GetGroup", Verb::Record(RecordAction::Get, RecordKind::Group)),
    ("/flotilla.admin.v1.Groups/ListGroups", Verb::Record(RecordAction::List, RecordKind::Group)),
    ("/flotilla.admin.v1.Groups/UpdateGroup", Verb::Record(RecordAction::Update, RecordKind::Group)),
    ("/flotilla.admin.v1.Groups/DeleteGroup", Verb::Record(RecordAction::Delete, RecordKind::Group)),
    ("/flotilla.admin.v1.Folders/CreateFolder", Verb::Record(RecordAction::Create, RecordKind::Folder)),
    ("/flotilla.admin.v1.Folders/GetFolder", Verb::Record(RecordAction::Get, RecordKind::Folder)),
    ("/flotilla.admin.v1.Folders/ListFolders", Verb::Record(RecordAction::List, RecordKind::Folder)),
    ("/flotilla.admin.v1.Folders/UpdateFolder", Verb::Record(RecordAction::Update, RecordKind::Folder)),
    ("/flotilla.admin.v1.Folders/DeleteFolder", Verb::Record(RecordAction::Delete, RecordKind::Folder)),
    ("/flotilla.admin.v1.Folders/ScanFolder", Verb::ScanQuota),
    ("/flotilla.admin.v1.Folders/ListFolderScans", Verb::ListScans),
    ("/flotilla.admin.v1.Roles/CreateRole", Verb::Record(RecordAction::Create, RecordKind::Role)),
    ("/flotilla.admin.v1.Roles/GetRole", Verb::Record(RecordAction::Get, RecordKind::Role)),
    ("/flotilla.admin.v1.Roles/ListRoles", Verb::Record(RecordAction::List, RecordKind::Role)),
    ("/flotilla.admin.v1.Roles/UpdateRole", Verb::Record(RecordAction::Update, RecordKind::Role)),
    ("/flotilla.admin.v1.Roles/DeleteRole", Verb::Record(RecordAction::Delete, RecordKind::Role)),
    ("/flotilla.admin.v1.Roles/ListOverlaps", Verb::Record(RecordAction::List, RecordKind::Role)),
    ("/flotilla.admin.v1.Tokens/CreateApiKey", Verb::Record(RecordAction::Create, RecordKind::ApiKey)),
    ("/flotilla.admin.v1.Tokens/GetApiKey", Verb::Record(RecordAction::Get, RecordKind::ApiKey)),
    ("/flotilla.admin.v1.Tokens/ListApiKeys", Verb::Record(RecordAction::List, RecordKind::ApiKey)),
    ("/flotilla.admin.v1.Tokens/UpdateApiKey", Verb::Record(RecordAction::Update, RecordKind::ApiKey)),
    ("/flotilla.admin.v1.Tokens/DeleteApiKey", Verb::Record(RecordAction::Delete, RecordKind::ApiKey)),
    ("/flotilla.admin.v1.Tokens/Login", Verb::Login),
    ("/flotilla.admin.v1.Tokens/Logout", Verb::Logout),
    ("/flotilla.admin.v1.Tokens/ChangePassword", Verb::ChangePassword),
    ("/flotilla.admin.v1.Tokens/CreateToken", Verb::CreateToken),
    ("/flotilla.admin.v1.Tokens/KeepToken", Verb::CreateToken),
    ("/flotilla.admin.v1.Tokens/ListTokens", Verb::ListTokens),
    ("/flotilla.admin.v1.Tokens/DeleteToken", Verb::DeleteToken),
    ("/flotilla.admin.v1.Backups/SaveBackup", Verb::SaveBackup),
    ("/flotilla.admin.v1.Backups/WatchLoad", Verb::Load),
    ("/flotilla.admin.v1.Membership/CreateJoinToken", Verb::CreateJoinToken),
    ("/flotilla.admin.v1.Membership/TransferLeadership", Verb::TransferLeadership),
    ("/flotilla.admin.v1.Membership/DrainNode", Verb::DrainNode),
    ("/flotilla.admin.v1.Membership/RemoveNode", Verb::RemoveNode),
    ("/flotilla.admin.v1.Membership/ListHostKeys", Verb::ListHostKeys),
    ("/flotilla.admin.v1.Membership/RotateHostKeys", Verb::RotateHostKeys),
    ("/flotilla.admin.v1.Membership/ImportHostKeys", Verb::ImportHostKeys),
    ("/flotilla.admin.v1.Membership/AddHostKeys", Verb::RotateHostKeys),
    ("/flotilla.admin.v1.Membership/RetireHostKeys", Verb::RotateHostKeys),
    ("/flotilla.admin.v1.Imports/ListSources", Verb::Import),
    ("/flotilla.admin.v1.Imports/PreparePlan", Verb::Import),
    ("/flotilla.admin.v1.Imports/JudgeRows", Verb::Import),
    ("/flotilla.admin.v1.Imports/ListImported", Verb::Import),
    ("/flotilla.admin.v1.Imports/FindFolders", Verb::Import),
    ("/flotilla.admin.v1.Imports/BeginRun", Verb::Import),
    ("/flotilla.admin.v1.Imports/AdvanceRun", Verb::Import),
    ("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", Verb::Inspect),
    ("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", Verb::Inspect),
];

/// Returns the admin operation of a gRPC method path, or `None` for an unknown path.
pub fn verb_of_call(path: &str) -> Option<Verb> {
    CALLS.iter().find(|(known, _)| *known == path).map(|(_, verb)| *verb)
}

/// A credential from the request headers.
pub(crate) enum Credential<'a> {
    Bearer(&'a str),
    /// The base64-encoded `NAME:PASSWORD` of HTTP Basic authentication (RFC 7617).
    Basic(&'a str),
    /// SFTPGo's `X-SFTPGO-API-KEY: ID.KEY[.ADMIN]`.
    ApiKey(&'a str),
}

/// Extracts a request's credential. The scheme is case-insensitive (RFC 9110, 11.1).
pub(crate) fn credential(headers: &http::HeaderMap) -> Option<Credential<'_>> {
    if let Some(key) = headers.get("x-sftpgo-api-key") {
        return key.to_str().ok().map(Credential::ApiKey);
    }
    let (scheme, text) = headers.get(http::header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    match (scheme.to_ascii_lowercase().as_str(), text.trim()) {
        (_, "") => None,
        ("bearer", token) => Some(Credential::Bearer(token)),
        ("basic", pair) => Some(Credential::Basic(pair)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_permission_of_the_table_is_one_that_a_token_can_hold() {
        let verbs = CALLS.iter().map(|(_, verb)| *verb).chain(crate::rest::ROUTES.iter().map(|(_, _, verb)| *verb));
        for permission in verbs.filter_map(Verb::permission) {
            assert!(PERMISSIONS.contains(&permission), "{permission}");
        }
    }
}
