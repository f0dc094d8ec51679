//! The user fields that a mapping can fill, and their usual column names in other products.

/// The way in which a cell is parsed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Type {
    Name,
    Deleted,
    Password,
    Keys,
    Home,
    Enabled,
    Disabled,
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
}

pub(crate) struct Field {
    pub name: &'static str,
    pub read_as: Type,
    /// Other column names for the field, normalized by [`plain`]. The most likely comes first.
    other_names: &'static str,
}

const fn field(name: &'static str, read_as: Type, other_names: &'static str) -> Field {
    Field { name, read_as, other_names }
}

/// All fields, in the order in which they are read.
pub(crate) static FIELDS: [Field; 28] = [
    field("username", Type::Name, "login loginname user userid account name"),
    field("deleted", Type::Deleted, "deletedat isdeleted"),
    field(
        "password",
        Type::Password,
        "passwordhash passwd pass pwd pw pwhash hash encryptedpassword userpass userpassword",
    ),
    field("public_keys", Type::Keys, "publickey pubkey sshkeys sshkey authorizedkeys keys"),
    field("home_dir", Type::Home, "homedirectory home dir directory folder"),
    field("status", Type::Enabled, "enabled isenabled active isactive loginallowed loginenabled enableflag"),
    field("disabled", Type::Disabled, "isdisabled locked islocked blocked suspended"),
    field("expiration_date", Type::Date, "expiresat expires expiry expirydate expiration validuntil"),
    field("shell", Type::Shell, "loginshell"),
    field("password_expires", Type::Date, ""),
    field("uid", Type::Count, ""),
    field("gid", Type::Count, ""),
    field("max_sessions", Type::Count, "maxconnections maxloginnumber"),
    field("quota_size", Type::Size, "quotabytes quotakb quotamb quotagb quota"),
    field("quota_files", Type::Count, "maxfiles"),
    field("upload_bandwidth", Type::Rate, "ulbandwidth"),
    field("download_bandwidth", Type::Rate, "dlbandwidth"),
    field("permissions", Type::Permissions, ""),
    field("writable", Type::Writable, "writepermission canwrite"),
    field("read_only", Type::ReadOnly, "isreadonly"),
    field("filesystem", Type::Filesystem, ""),
    field("filters", Type::Filters, ""),
    field("allowed_ip", Type::Addresses, "allowedips ipaddress ipaccess"),
    field("denied_ip", Type::Addresses, "deniedips"),
    field("email", Type::Text, "mail emailaddress"),
    field("description", Type::Text, "comment fullname gecos"),
    field("additional_info", Type::Text, "notes"),
    field("role", Type::Text, ""),
];

impl Field {
    /// Returns whether only the operator may map this field. It depends on the old server's settings whether a shell or
    /// an expired password disables an account.
    pub fn is_never_guessed(&self) -> bool {
        matches!(self.name, "shell" | "password_expires")
    }
    /// Returns the column that most likely holds this field.
    pub fn guess<'a>(&self, columns: &'a [String]) -> Option<&'a String> {
        let mut names = [self.name].into_iter().chain(self.other_names.split_whitespace());
        names.find_map(|name| columns.iter().find(|column| plain(column) == plain(name)))
    }
}

/// Normalizes a column name, so that `Home Dir`, `home_dir` and `homeDir` are equal.
pub(crate) fn plain(column: &str) -> String {
    column.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "")
}

/// Returns the size unit at the end of a column's name, if any.
pub(crate) fn unit_in(column: &str) -> Option<&'static str> {
    let units = [("bytes", "B"), ("kb", "KiB"), ("mb", "MiB"), ("gb", "GiB")];
    units.into_iter().find(|(end, _)| plain(column).ends_with(end)).map(|(_, unit)| unit)
}
