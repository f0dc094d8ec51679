//! Built-in import settings for the user tables of products such as SFTPGo and ProFTPD. The import recognizes most
//! columns by name, so a preset holds only the settings that cannot be guessed.

use anyhow::{Context, Result};
use clap::ValueEnum;

use super::database::{Database, Table};
use crate::fields::FIELDS;
use crate::mapping::Mapping;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Preset {
    /// All schemas from version 0.9 on
    Sftpgo,
    /// mod_sql, with the tables of mod_sftp_sql and mod_quotatab_sql
    Proftpd,
    PureFtpd,
    /// Through pam_mysql
    VsftpdPam,
    Django,
    Laravel,
    Froxlor,
    Ispconfig,
}

impl Preset {
    pub(crate) fn mapping(self) -> Mapping {
        let mapping = Mapping::built_in(match self {
            Preset::Sftpgo => {
                r#"harmless = [
                    "id", "role_id", "updated_at", "last_login", "last_password_change", "last_quota_update",
                    "first_download", "first_upload", "used_quota_size", "used_quota_files",
                    "used_upload_data_transfer", "used_download_data_transfer",
                ]
                [fields]
                quota_size.unit = "B"
                expiration_date.unit = "ms"
                groups = {}
                virtual_folders = {}
                upload_data_transfer = {}
                download_data_transfer = {}
                total_data_transfer = {}
                created_at = {}"#
            }
            Preset::Proftpd => {
                r#"harmless = ["id", "count", "login_count", "accessed", "last_login", "modified", "created"]
                unserved = ["transfer_limits", "shared_limits"]"#
            }
            Preset::PureFtpd => {
                r#"harmless = ["ULRatio", "DLRatio"]
                fields.upload_bandwidth.unit = "KiB"
                fields.download_bandwidth.unit = "KiB"
                fields.quota_size.unit = "MiB""#
            }
            // `email_verified_at` is not listed, because an application may keep unverified people out.
            Preset::Laravel => {
                r#"harmless = ["remember_token", "created_at", "updated_at"]
                fields = { username = "email", email = "email", description = "name" }"#
            }
            Preset::Django => {
                r#"harmless = ["is_staff", "is_superuser", "first_name", "last_name", "last_login", "date_joined"]"#
            }
            // Its shells are for SSH logins. `login_enabled` closes an account.
            Preset::Froxlor => {
                r#"harmless = [
                    "shell", "customerid", "login_count", "last_login", "up_count", "up_bytes", "down_count", "down_bytes",
                ]
                fields.status = { column = "login_enabled", yes = ["Y"] }"#
            }
            // Its `uid` and `gid` are names, and the `sys_` columns are the panel's own rights.
            Preset::Ispconfig => {
                r#"harmless = [
                    "ftp_user_id", "sys_userid", "sys_groupid", "sys_perm_user", "sys_perm_group", "sys_perm_other",
                    "server_id", "parent_domain_id", "username_prefix", "ul_ratio", "dl_ratio",
                ]
                without = ["uid", "gid"]
                fields = { status = "active", quota_size.unit = "MiB" }"#
            }
            Preset::VsftpdPam => "",
        });
        Mapping { ftp_ascii: self.ftp_ascii().map(Into::into), ..mapping }
    }

    /// Returns what the product's FTP server does in ASCII mode, if it converts by default.
    fn ftp_ascii(self) -> Option<&'static str> {
        match self {
            Preset::Sftpgo => Some(flotilla_sftpgo::FTP_ASCII),
            Preset::Proftpd | Preset::PureFtpd | Preset::Froxlor | Preset::Ispconfig => Some("on"),
            Preset::VsftpdPam | Preset::Django | Preset::Laravel => None,
        }
    }

    /// Returns the fields in which an empty cell keeps a user out of the product. A table need not have their columns.
    pub(super) fn required_fields(self) -> &'static [&'static str] {
        match self {
            Preset::Proftpd | Preset::PureFtpd => &["allowed_ip", "home_dir"],
            _ => &[],
        }
    }

    pub(super) fn note(self) -> Option<&'static str> {
        match self {
            Preset::Proftpd => Some(
                "proftpd.conf is not read: if SQLUserWhereClause, <Limit> or /etc/ftpusers keep users out, name a view without them",
            ),
            Preset::Ispconfig => Some("the users of all servers are read: a --query can choose a server_id"),
            Preset::Sftpgo => Some(
                "admins, API keys, shares, automatic bans and configs are not imported: POST /api/v2/loaddata takes admins from a dump",
            ),
            _ => None,
        }
    }

    fn tables(self) -> &'static [&'static str] {
        match self {
            Preset::Sftpgo | Preset::Laravel => &["users"],
            Preset::Proftpd => &["ftpuser", "ftpusers", "users"],
            Preset::PureFtpd => &["users", "ftpd"],
            Preset::VsftpdPam => &["accounts", "users"],
            Preset::Django => &["auth_user"],
            Preset::Froxlor => &["ftp_users"],
            Preset::Ispconfig => &["ftp_user"],
        }
    }

    /// Builds the SELECT for this preset's user table. Related tables, such as those of keys or quotas, are joined if
    /// the database has them.
    pub(super) async fn query(self, database: &mut Database, table: Option<&str>) -> Result<String> {
        let users = database.require_table(table.as_ref().map_or(self.tables(), std::slice::from_ref)).await?;
        // The other tables have the same schema, and SFTPGo's the same prefix.
        let table = table.unwrap_or_default();
        let schema = table.rfind('.').map_or("", |dot| &table[..=dot]);
        let joins = match self {
            Preset::Proftpd => proftpd_joins(database, &users, schema).await?,
            Preset::Froxlor => Vec::from_iter(froxlor_join(database, schema).await?),
            Preset::Sftpgo => sftpgo_joins(database, &users, super::sftpgo::prefix(table)).await?,
            _ => Vec::new(),
        };
        let (columns, tables): (String, String) = joins
            .into_iter()
            .map(|join| (format!(", {}", join.columns), format!("\nLEFT JOIN {}", join.table)))
            .unzip();
        Ok(format!("SELECT u.*{columns} FROM {} u{tables}", users.quoted))
    }
}

struct Join {
    columns: String,
    table: String,
}

async fn proftpd_joins(database: &mut Database, users: &Table, schema: &str) -> Result<Vec<Join>> {
    let dialect = database.dialect;
    let unknown = |table: &Table| format!("the columns of {} are not the usual ones: give a --query", table.quoted);
    let name_in = |table: &Table| {
        FIELDS[0].guess(&table.columns).map(|name| dialect.quoted(name)).with_context(|| unknown(table))
    };
    let mut joins = Vec::new();
    if let Some(keys) = database.find(&["sftpuserkeys", "ftpuserkeys"].map(|name| [schema, name].concat())).await? {
        let key = keys
            .columns
            .iter()
            .find(|column| column.to_lowercase().ends_with("key"))
            .with_context(|| unknown(&keys))?;
        let (name, lines, user) = (name_in(&keys)?, dialect.lines_of(key), name_in(users)?);
        let table = format!(
            "(SELECT {name}, {lines} AS public_keys FROM {} GROUP BY {name}) k ON k.{name} = u.{user}",
            keys.quoted
        );
        joins.push(Join { columns: "k.public_keys".into(), table });
    }
    if let Some(limits) = database.find(&["ftpquotalimits", "quotalimits"].map(|name| [schema, name].concat())).await? {
        // ProFTPD's upload limit acts as a disk quota, unless it is per session.
        let lasts = "LOWER(CAST(per_session AS CHAR(5))) IN ('false', 'f', '0')";
        let table = format!(
            "(SELECT name,\n  MIN(CASE WHEN {lasts} AND bytes_in_avail > 0 THEN bytes_in_avail END) AS quota_bytes,\n  \
             MIN(CASE WHEN {lasts} AND files_in_avail > 0 THEN files_in_avail END) AS quota_files,\n  \
             MAX(CASE WHEN NOT ({lasts}) OR bytes_out_avail > 0 OR bytes_xfer_avail > 0 OR files_out_avail > 0 OR files_xfer_avail > 0 \
             THEN 1 END) AS transfer_limits\n  FROM {} WHERE quota_type = 'user' GROUP BY name) q ON q.name = u.{}",
            limits.quoted,
            name_in(users)?
        );
        joins.push(Join { columns: "q.quota_bytes, q.quota_files, q.transfer_limits".into(), table });
        // ProFTPD falls back on these for a user without a row. Classes and system groups are not in the database.
        let table = format!(
            "(SELECT COUNT(*) AS n FROM {} WHERE quota_type <> 'user' AND (bytes_in_avail > 0 OR bytes_out_avail > 0 \
             OR bytes_xfer_avail > 0 OR files_in_avail > 0 OR files_out_avail > 0 OR files_xfer_avail > 0)) s ON q.name IS NULL",
            limits.quoted
        );
        joins.push(Join { columns: "s.n AS shared_limits".into(), table });
    }
    Ok(joins)
}

/// Builds the join with Froxlor's customer table, if that exists. Each FTP account gets the owning customer's disk
/// quota (in KiB) and deactivation flag.
async fn froxlor_join(database: &mut Database, schema: &str) -> Result<Option<Join>> {
    Ok(database.find(&[[schema, "panel_customers"].concat()]).await?.map(|customers| Join {
        columns: "CASE WHEN c.diskspace > 0 THEN c.diskspace END AS quota_kb, COALESCE(c.deactivated, 1) AS disabled"
            .into(),
        table: format!("{} c ON c.customerid = u.customerid", customers.quoted),
    }))
}

/// Joins each user's role, and the numbers of its groups and folders. A user is refused unless `Links::fill` replaces
/// those numbers, so a copy of this query loses no restriction.
async fn sftpgo_joins(database: &mut Database, users: &Table, prefix: &str) -> Result<Vec<Join>> {
    let mut joins = Vec::new();
    if users.columns.iter().any(|column| column == "role_id") {
        let roles = database.require_table(&[&[prefix, "roles"].concat()]).await?;
        joins.push(Join { columns: "r.name AS role".into(), table: format!("{} r ON r.id = u.role_id", roles.quoted) });
    }
    let mappings = [
        ("g", "groups", &["users_groups_mapping"][..]),
        ("f", "virtual_folders", &["users_folders_mapping", "folders_mapping"]),
    ];
    for (short, column, names) in mappings {
        let Some(found) = database.find(&Vec::from_iter(names.iter().map(|name| [prefix, name].concat()))).await?
        else {
            continue;
        };
        joins.push(Join {
            columns: format!("{short}.n AS {}", database.dialect.quoted(column)),
            table: format!(
                "(SELECT user_id, COUNT(*) AS n FROM {} GROUP BY user_id) {short} ON {short}.user_id = u.id",
                found.quoted
            ),
        });
    }
    Ok(joins)
}
