//! `[[storage]]` and `[stores]`: where files are kept.

use std::path::PathBuf;

use flotilla_stores::{S3Settings, SwiftSettings, TahoeSettings};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A folder, or with one of `s3`, `swift` and `tahoe` a store.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StorageSection {
    pub name: String,
    /// Each `home_dir` on this storage begins with it. That of a store need not exist on the machine.
    pub path: PathBuf,
    pub s3: Option<S3Settings>,
    pub swift: Option<SwiftSettings>,
    pub tahoe: Option<TahoeSettings>,
    /// Holds S3's secret key, Swift's password or Tahoe's root capability.
    pub secret_file: Option<PathBuf>,
    /// The store's certificate or its CA, in PEM. Left out: the system's CA certificates.
    pub ca_file: Option<PathBuf>,
    /// All homes lie below it. On Swift it begins with a container.
    pub key_prefix: Option<String>,
    /// MiB, 5 to 2000. Left out: 8.
    pub upload_part_size: Option<u64>,
    /// Files are stored encrypted with the text in it. It is given before the storage's first use, and never changes.
    pub passphrase_file: Option<PathBuf>,
}

impl StorageSection {
    pub fn folder(name: &str, path: impl Into<PathBuf>) -> Self {
        StorageSection { name: name.to_owned(), path: path.into(), ..StorageSection::default() }
    }

    pub fn is_folder(&self) -> bool {
        self.s3.is_none() && self.swift.is_none() && self.tahoe.is_none()
    }
}

/// What holds for all stores of a node.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct StoresSection {
    /// For parts and reading ahead.
    pub memory_mib: u32,
    /// Networks that users' own storages may reach, beside public addresses.
    pub allowed_addresses: Vec<String>,
    /// A folder that is not empty is renamed file by file, instead of being refused.
    pub rename_folders: bool,
    /// How long a scan waits for late requests and listings. Left out: 60, and 600 on Swift.
    pub late_seconds: Option<u32>,
    /// Transfers that begin no further apart form a series, for which the store is asked ahead. 0: none do.
    /// A series can serve a file that another program or user has just replaced.
    pub series_gap_ms: u16,
    /// A store without a passphrase serves files in Flotilla's encrypted format, instead of refusing them.
    pub serve_ciphertext: bool,
    /// With this section Swift's service checks the passwords of users whom the cluster does not know.
    pub pass_through: Option<PassThrough>,
}

impl Default for StoresSection {
    fn default() -> Self {
        StoresSection {
            memory_mib: 1024,
            allowed_addresses: Vec::new(),
            rename_folders: false,
            late_seconds: None,
            series_gap_ms: 0,
            serve_ciphertext: false,
            pass_through: None,
        }
    }
}

/// The limits are those of each new record. 0: none.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct PassThrough {
    pub swift: SwiftSettings,
    pub upload_part_size: Option<u64>,
    pub max_sessions: u32,
    pub quota_size: u64,
    pub quota_files: u64,
}
