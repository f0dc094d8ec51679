//! The rules of a user or a group. They are stored as a list of those that are set, so a new rule needs no migration.

use std::ops::{Deref, DerefMut};
use std::sync::{Arc, LazyLock};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::change::{Fields, JsonText};
use super::extensible::is_default;
use crate::{AccessTime, FilePatterns, Mount, Retention, TransferQuota};

macro_rules! rules {
    ($($(#[$doc:meta])* $variant:ident, $field:ident: $type:ty = $name:literal;)+) => {
        /// The value of each rule. A default value restricts nothing and grants nothing.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct RuleValues {
            $($(#[$doc])* pub $field: $type),+
        }

        /// The value of one rule.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum Rule {
            $($variant($type)),+
        }

        impl Rule {
            pub fn name(&self) -> &'static str {
                match self {
                    $(Rule::$variant(_) => $name),+
                }
            }

            pub fn is_set(&self) -> bool {
                match self {
                    $(Rule::$variant(value) => !is_default(value)),+
                }
            }
        }

        impl crate::ByField for Rules {
            fn field_names() -> Vec<&'static str> {
                vec![$($name),+]
            }

            fn differing(&self, other: &Self) -> Vec<&'static str> {
                let mut fields = Vec::new();
                $(if self.$field != other.$field {
                    fields.push($name);
                })+
                fields
            }

            fn copy_field(&mut self, field: &str, from: &Self) {
                match field {
                    $($name => self.extend([Rule::$variant(from.$field.clone())]),)+
                    _ => {}
                }
            }
        }

        impl RuleValues {
            pub fn set(&mut self, rule: Rule) {
                match rule {
                    $(Rule::$variant(value) => self.$field = value),+
                }
            }

            /// Returns all rules, including those that are not set.
            pub fn all(&self) -> Vec<Rule> {
                vec![$(Rule::$variant(self.$field.clone())),+]
            }

            pub(crate) fn fields(&self) -> Fields {
                vec![$(($name, self.$field.shown())),+]
            }
        }
    };
}

// The rules in stored order, with the names that the history uses. Append only.
rules! {
    /// A user's virtual folders. A group has its own in `GroupSpec::virtual_folders`.
    Mounts, mounts: Vec<Mount> = "virtual_folders";
    FilePatterns, file_patterns: Vec<FilePatterns> = "file_patterns";
    /// The times at which the user may be logged in. Empty means always.
    AccessTimes, access_times: Vec<AccessTime> = "access_time";
    /// The folder in which a session starts. Empty means `/`.
    StartDirectory, start_directory: String = "start_directory";
    TransferQuota, transfer_quota: TransferQuota = "data_transfer";
    /// KB/s over all connections and nodes; 0 = unlimited.
    TotalUploadBandwidth, total_upload_bandwidth: u64 = "total_upload_bandwidth";
    TotalDownloadBandwidth, total_download_bandwidth: u64 = "total_download_bandwidth";
    Retention, retention: Vec<Retention> = "retention";
    /// The protocols over which a login needs a one-time code.
    TwoFactorProtocols, two_factor_protocols: Vec<String> = "two_factor_protocols";
    /// Whether a certificate of a trusted SSH authority can log the user in.
    AllowCertificates, allow_certificates: bool = "allow_certificates";
    RequireFtpTls, require_ftp_tls: bool = "ftp_security";
    /// The name of the directory that checks the user's logins, or empty. Groups do not have this rule.
    CheckedBy, checked_by: String = "checked_by";
    /// How long a node remembers that a directory accepted a credential.
    ExternalAuthCacheSeconds, external_auth_cache_seconds: u32 = "external_auth_cache_time";
    /// Which end of a data connection completes an upload: one of [`FTP_UPLOAD_ENDS`], or empty for the node's setting.
    FtpUploadEnd, ftp_upload_end: String = "ftp_upload_end";
    /// Whether ASCII mode converts line ends: one of [`FTP_ASCII_MODES`], or empty for `off`.
    FtpAscii, ftp_ascii: String = "ftp_ascii";
    /// The address ranges from which a passive data connection may come, besides the client's own address.
    FtpDataAddresses, ftp_data_addresses: Vec<String> = "ftp_data_addresses";
    /// What the user may do in the portal: some of [`crate::PORTAL_WORDS`]. Empty means no access.
    Portal, portal: Vec<String> = "portal";
    /// SFTPGo's denials, which take from `portal`: some of [`crate::WEB_CLIENT_DENIALS`].
    WebClient, web_client: Vec<String> = "web_client";
    /// The name of an [`crate::UploadMode`], or empty for the node's setting.
    UploadMode, upload_mode: String = "upload_mode";
    /// Whether a data connection must reuse its TLS session: one of [`FTP_TLS_REUSES`], or empty for the node's setting.
    FtpTlsReuse, ftp_tls_reuse: String = "ftp_tls_reuse";
}

pub const FTP_TLS_REUSES: [&str; 2] = ["required", "optional"];
pub const FTP_UPLOAD_ENDS: [&str; 2] = ["careful", "any"];
/// With `on`, a session begins in ASCII mode. With `on-request`, it begins in binary mode.
pub const FTP_ASCII_MODES: [&str; 3] = ["off", "on", "on-request"];

/// Copy-on-write [`RuleValues`]. A user without rules pays for one pointer.
#[derive(Clone, Debug, Default, Eq)]
pub struct Rules(Option<Arc<RuleValues>>);

static UNSET: LazyLock<RuleValues> = LazyLock::new(RuleValues::default);

impl Rules {
    /// Frees the values if none is set.
    pub(crate) fn shrink(&mut self) {
        self.0.take_if(|values| **values == *UNSET);
    }

    pub fn is_empty(&self) -> bool {
        is_default(self)
    }
}

impl Deref for Rules {
    type Target = RuleValues;

    fn deref(&self) -> &RuleValues {
        self.0.as_deref().unwrap_or(&UNSET)
    }
}

impl DerefMut for Rules {
    fn deref_mut(&mut self) -> &mut RuleValues {
        Arc::make_mut(self.0.get_or_insert_default())
    }
}

impl PartialEq for Rules {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(&**self, &**other) || **self == **other
    }
}

impl Extend<Rule> for Rules {
    fn extend<I: IntoIterator<Item = Rule>>(&mut self, rules: I) {
        rules.into_iter().for_each(|rule| self.set(rule));
        self.shrink();
    }
}

impl FromIterator<Rule> for Rules {
    fn from_iter<I: IntoIterator<Item = Rule>>(list: I) -> Self {
        let mut rules = Rules::default();
        rules.extend(list);
        rules
    }
}

impl Serialize for Rules {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.all().into_iter().filter(Rule::is_set).collect::<Vec<_>>().serialize(to)
    }
}

impl<'de> Deserialize<'de> for Rules {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Vec::<Rule>::deserialize(from).map(Rules::from_iter)
    }
}
