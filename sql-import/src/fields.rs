//! The user fields that a mapping can fill, and their usual column names in other products.

/// The kind of value in a source column, which determines how the column's cells are parsed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CellType {
    Name,
    Deleted,
    Salt,
    Password,
    Keys,
    Home,
    Enabled,
    Disabled,
    DisabledUntil,
    Shell,
    Date,
    Count,
    Size,
    Rate,
    Permissions,
    Writable,
    ReadOnly,
    Filesystem,
    Filters,
    Addresses,
    Text,
    Groups,
    Mounts,
    Created,
    Directory,
}

pub(crate) struct Field {
    pub name: &'static str,
    pub read_as: CellType,
    /// Other column names for the field, normalized by [`normalize`]. The most likely comes first.
    other_names: &'static str,
}

const fn field(name: &'static str, read_as: CellType, other_names: &'static str) -> Field {
    Field { name, read_as, other_names }
}

/// All user fields that an import can fill, in the order in which each row's cells are parsed.
pub(crate) static FIELDS: [Field; 37] = [
    field("username", CellType::Name, "login loginname user userid account name"),
    field("deleted", CellType::Deleted, "deletedat isdeleted"),
    field("password_salt", CellType::Salt, "salt"),
    field(
        "password",
        CellType::Password,
        "passwordhash passwd pass pwd pw pwhash hash encryptedpassword userpass userpassword",
    ),
    field("public_keys", CellType::Keys, "publickey pubkey sshkeys sshkey authorizedkeys keys"),
    field("home_dir", CellType::Home, "homedirectory home dir directory folder"),
    field("status", CellType::Enabled, "enabled isenabled active isactive loginallowed loginenabled enableflag"),
    field("disabled", CellType::Disabled, "isdisabled locked islocked blocked suspended"),
    field("disabled_until", CellType::DisabledUntil, ""),
    field("expiration_date", CellType::Date, "expiresat expires expiry expirydate expiration validuntil"),
    field("shell", CellType::Shell, "loginshell"),
    field("password_expires", CellType::Date, ""),
    field("uid", CellType::Count, ""),
    field("gid", CellType::Count, ""),
    field("max_sessions", CellType::Count, "maxconnections maxloginnumber"),
    field("quota_size", CellType::Size, "quotabytes quotakb quotamb quotagb quota"),
    field("quota_files", CellType::Count, "maxfiles"),
    field("upload_bandwidth", CellType::Rate, "ulbandwidth"),
    field("download_bandwidth", CellType::Rate, "dlbandwidth"),
    field("permissions", CellType::Permissions, ""),
    field("writable", CellType::Writable, "writepermission canwrite"),
    field("read_only", CellType::ReadOnly, "isreadonly"),
    field("filesystem", CellType::Filesystem, ""),
    field("filters", CellType::Filters, ""),
    field("allowed_ip", CellType::Addresses, "allowedips ipaddress ipaccess"),
    field("denied_ip", CellType::Addresses, "deniedips"),
    field("email", CellType::Text, "mail emailaddress"),
    field("description", CellType::Text, "comment fullname gecos"),
    field("additional_info", CellType::Text, "notes"),
    field("role", CellType::Text, ""),
    field("groups", CellType::Groups, ""),
    field("virtual_folders", CellType::Mounts, ""),
    field("upload_data_transfer", CellType::Count, ""),
    field("download_data_transfer", CellType::Count, ""),
    field("total_data_transfer", CellType::Count, ""),
    field("created_at", CellType::Created, ""),
    field("checked_by", CellType::Directory, ""),
];

impl Field {
    /// Returns whether this field is imported only if the operator maps it explicitly. That applies to the shell and
    /// the password expiry, because they disable an account only under some settings of the old server.
    /// It also applies to fields whose names mean something else in other products.
    pub fn is_never_guessed(&self) -> bool {
        matches!(self.name, "shell" | "password_expires" | "password_salt" | "disabled_until")
            || self.name.ends_with("_data_transfer")
            || matches!(self.read_as, CellType::Groups | CellType::Mounts | CellType::Created | CellType::Directory)
    }
    /// Returns the column that most likely holds this field.
    pub fn guess<'a>(&self, columns: &'a [String]) -> Option<&'a String> {
        let mut names = [self.name].into_iter().chain(self.other_names.split_whitespace());
        names.find_map(|name| columns.iter().find(|column| normalize(column) == normalize(name)))
    }
}

/// Normalizes a column name, so that `Home Dir`, `home_dir` and `homeDir` are equal.
pub(crate) fn normalize(column: &str) -> String {
    column.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "")
}

/// Returns the size unit at the end of a column's name, if any.
pub(crate) fn unit_in(column: &str) -> Option<&'static str> {
    let units = [("bytes", "B"), ("kb", "KiB"), ("mb", "MiB"), ("gb", "GiB")];
    units.into_iter().find(|(end, _)| normalize(column).ends_with(end)).map(|(_, unit)| unit)
}
